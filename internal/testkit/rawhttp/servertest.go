// Package rawhttp connects tests with an HTTP server in memory, byte by byte: in a bubble of testing/synctest it
// needs no socket, so that timeouts take no time. A [Listener] has no buffer; who dials waits until the server accepts.
package rawhttp

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
)

// Listener hands out one end of each connection that a test has made.
type Listener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// Listen returns a new listener.
func Listen() *Listener { return &Listener{conns: make(chan net.Conn), closed: make(chan struct{})} }

// Accept is that of net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close is that of net.Listener.
func (l *Listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr is that of net.Listener.
func (l *Listener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }

// Dial returns the client's end of a new connection once the server has the other.
func (l *Listener) Dial() net.Conn {
	near, far := net.Pipe()
	l.Give(far)
	return near
}

// Give hands the server a connection that the test has made itself.
func (l *Listener) Give(c net.Conn) { l.conns <- c }

// Server is one of net/http, or like it.
type Server interface {
	Serve(net.Listener) error
	Close() error
}

// Serve runs a server until the test, or its bubble, ends.
func Serve(t *testing.T, s Server, l net.Listener) {
	t.Helper()
	done := make(chan error, 1)
	go func() { done <- s.Serve(l) }()
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		if err := <-done; !errors.Is(err, http.ErrServerClosed) {
			t.Error(err)
		}
	})
}

// Exchange writes raw bytes and reads one answer with its body. The writer goes on beside the reader,
// as the server may answer before it has read everything.
func Exchange(t *testing.T, c net.Conn, in *bufio.Reader, raw string) (*http.Response, string) {
	t.Helper()
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		_, _ = io.WriteString(c, raw) // fails when the server has closed, which the reader sees
	}()
	r, err := http.ReadResponse(in, nil)
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	if !r.Close {
		<-sent
	}
	return r, string(body)
}
