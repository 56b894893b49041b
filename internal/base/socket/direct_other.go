//go:build !linux || !(amd64 || arm64)

package socket

import "net"

// Direct returns nc. The system calls are known for Linux on two kinds of processors.
func Direct(nc net.Conn) net.Conn { return nc }
