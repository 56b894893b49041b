package socket

import (
	"context"
	"net"
)

// Direct wraps a TCP connection so that reads and writes cost less CPU time, and returns any other
// connection unchanged. The wrapper has all methods of *net.TCPConn, but is not of that type.
//
// The Go runtime assumes that every system call may block. It wakes a monitor thread, which hands
// the processor to another thread if the call takes 20 µs. Go's sockets are non-blocking, so the
// wrapper can avoid that work by using raw system calls.
//
// With the race detector, Direct returns nc. The detector sees neither the memory accesses of a raw
// system call nor that a write to a socket happens before the matching read.
func Direct(nc net.Conn) net.Conn {
	if raceEnabled {
		return nc
	}
	return wrapTCP(nc)
}

// Dial connects with a default [net.Dialer], and passes the connection to [Direct].
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	nc, err := new(net.Dialer).DialContext(ctx, network, address)
	return Direct(nc), err
}
