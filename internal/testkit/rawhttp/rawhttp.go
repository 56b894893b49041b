// Package rawhttp lets tests exchange raw bytes with an HTTP server over in-memory connections. It
// needs no sockets, so it works in a testing/synctest bubble, where timeouts take no real time.
//
// Create a [Listener] with [Listen], run the server with [Serve], and send requests with
// [Exchange]. The listener has no backlog, so Dial blocks until the server accepts the connection.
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

// Listener is a net.Listener whose connections come from Dial and Inject.
type Listener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// Listen returns a new listener.
func Listen() *Listener { return &Listener{conns: make(chan net.Conn), closed: make(chan struct{})} }

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *Listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener. It returns a placeholder address.
func (l *Listener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }

// Dial opens a connection, waits until the server has accepted it, and returns the client's end.
func (l *Listener) Dial() net.Conn {
	client, server := net.Pipe()
	l.Inject(server)
	return client
}

// Inject passes a connection that the test has created to the server, and waits until the server
// has accepted it.
func (l *Listener) Inject(c net.Conn) { l.conns <- c }

// Server is the part of http.Server that Serve needs.
type Server interface {
	Serve(net.Listener) error
	Close() error
}

// Serve runs a server in the background until the test, or its synctest bubble, ends.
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

		// net/http sleeps before it closes a connection with unread input, and a bubble must not end
		// during that sleep.
		if server, ok := s.(interface{ Wait() }); ok {
			server.Wait()
		}
	})
}

// Exchange writes raw to the connection, and returns one response and its body. It writes and reads
// concurrently, because the server may respond before it has read the whole request.
func Exchange(t *testing.T, c net.Conn, in *bufio.Reader, raw string) (*http.Response, string) {
	t.Helper()
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		// The write fails if the server has closed the connection, which the reader also notices.
		_, _ = io.WriteString(c, raw)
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
