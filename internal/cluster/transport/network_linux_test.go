package transport

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

// Go's listeners use Multipath TCP by default, which would hide a client's close.
func TestListenerDoesNotUseMultipathTCP(t *testing.T) {
	l, err := TCP().Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	raw, err := l.(*net.TCPListener).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}

	var protocol int
	controlErr := raw.Control(func(fd uintptr) {
		protocol, err = syscall.GetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_PROTOCOL)
	})
	if err = errors.Join(err, controlErr); err != nil || protocol != syscall.IPPROTO_TCP {
		t.Errorf("the listener has the protocol %d (%v), want TCP", protocol, err)
	}
}
