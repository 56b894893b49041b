//go:build !linux

package httpserver

import (
	"net"
	"time"
)

// inspectTCPSocket finds no close, so on these systems only a read detects that a client has left.
func inspectTCPSocket(net.Conn) socketState { return socketState{} }

// tcpOpeningTime returns zero, so on these systems every connection counts as older than a recent interruption.
func tcpOpeningTime(*net.TCPConn) time.Time { return time.Time{} }

func hasUnreadBytes(net.Conn) bool { return false }

func peekSocket(net.Conn) []byte { return nil }
