package synchttp

import (
	"fmt"
	"net"
	"os"
	"syscall"
)

// socket is a connection whose reads can be kept from waiting. A deadline in the past cannot do that, because a read then
// fails without asking the kernel.
type socket struct {
	net.Conn
	// noWait makes Read return os.ErrDeadlineExceeded instead of waiting. A TLS connection remains usable after that error.
	noWait bool

	raw       syscall.RawConn
	poll      func(fd uintptr) // sets wouldWait; it is a field so that Read does not allocate
	wouldWait bool
}

func newSocket(c net.Conn) (*socket, error) {
	file, ok := c.(syscall.Conn)
	if !ok {
		return nil, fmt.Errorf("a connection of the type %T is not a socket", c)
	}
	raw, err := file.SyscallConn()
	if err != nil {
		return nil, err
	}
	s := &socket{Conn: c, raw: raw}
	s.poll = func(fd uintptr) { s.wouldWait = readWouldWait(fd) }
	return s, nil
}

func (s *socket) Read(p []byte) (int, error) {
	if s.noWait {
		if err := s.raw.Control(s.poll); err != nil {
			return 0, err
		}
		if s.wouldWait {
			return 0, os.ErrDeadlineExceeded
		}
	}
	return s.Conn.Read(p)
}
