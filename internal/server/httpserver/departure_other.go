//go:build !linux

package httpserver

import "net"

// inspectTCPSocket finds no close, so on these systems only a read detects that a client has left.
func inspectTCPSocket(net.Conn) socketState { return socketState{} }
