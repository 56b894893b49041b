package httpserver

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// socketArrivals implements [Arrivals] for a TCP socket. It finds no close if the socket cannot be examined, and leaves
// the detection to the next read.
func socketArrivals(nc net.Conn) (closedAt, dataAt time.Time) {
	socket, ok := nc.(syscall.Conn)
	if !ok {
		return closedAt, dataAt
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return closedAt, dataAt
	}
	var info *unix.TCPInfo
	if raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) }) != nil ||
		err != nil || info.State == unix.BPF_TCP_ESTABLISHED {
		return closedAt, dataAt
	}
	now := time.Now()
	if closedAt = now; info.State == unix.BPF_TCP_CLOSE_WAIT { // A FIN counts as an acknowledgement, but a reset leaves no time.
		closedAt = now.Add(-time.Duration(info.Last_ack_recv) * time.Millisecond)
	}
	return closedAt, now.Add(-time.Duration(info.Last_data_recv) * time.Millisecond)
}
