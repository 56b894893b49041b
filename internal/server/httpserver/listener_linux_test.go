package httpserver

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

// Socket buffers count toward the memory limit of a node's container.
func TestSocketBuffersAreBounded(t *testing.T) {
	const bound = 12 << 10
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	l := NewListener(tcp, 0)
	l.SocketBuffer = bound
	client, err := net.Dial("tcp", tcp.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	nc, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	raw, err := unwrapConn(nc).Conn.(syscall.Conn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	for _, option := range []int{syscall.SO_RCVBUF, syscall.SO_SNDBUF} {
		var size int
		var refused error
		err := raw.Control(func(fd uintptr) { size, refused = syscall.GetsockoptInt(int(fd), syscall.SOL_SOCKET, option) })
		if err = errors.Join(err, refused); err != nil || size != 2*bound { // The kernel doubles the size.
			t.Errorf("option %d is %d: %v", option, size, err)
		}
	}
}
