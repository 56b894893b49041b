//go:build !linux || !(amd64 || arm64)

package socket

import "net"

// wrapTCP returns nc, because the raw system calls are implemented only for Linux on amd64 and arm64.
func wrapTCP(nc net.Conn) net.Conn { return nc }
