package memnet

import (
	"io"
	"net"
	"time"
)

// socket is the state that a stream's end and a packet socket have in common. Net.mu guards all its fields.
type socket struct {
	n                           *Net
	host                        *host
	local                       Addr
	remote                      net.Addr // nil for a packet socket
	closed                      bool     // this end was closed
	readDeadline, writeDeadline time.Time
	wake                        signal
}

func (s *socket) LocalAddr() net.Addr { return s.local }

func (s *socket) opError(op string, err error) error {
	if err == nil || err == io.EOF {
		return err
	}
	return &net.OpError{Op: op, Net: "mem", Source: s.local, Addr: s.remote, Err: err}
}

func (s *socket) SetDeadline(t time.Time) error      { return s.setDeadlines(&t, &t) }
func (s *socket) SetReadDeadline(t time.Time) error  { return s.setDeadlines(&t, nil) }
func (s *socket) SetWriteDeadline(t time.Time) error { return s.setDeadlines(nil, &t) }

// setDeadlines sets the read deadline to *rd and the write deadline to *wd. A nil pointer leaves
// that deadline unchanged.
func (s *socket) setDeadlines(rd, wd *time.Time) error {
	s.n.mu.Lock()
	defer s.n.mu.Unlock()
	if s.closed {
		return s.opError("set", net.ErrClosed)
	}
	if rd != nil {
		s.readDeadline = *rd
	}
	if wd != nil {
		s.writeDeadline = *wd
	}
	s.wake.broadcast()
	return nil
}
