//go:build unix

package synchttp

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const (
	hangTimeout = 2 * time.Minute
	okResponse  = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
)

// fixture connects a Pool or an http.Transport to a server that the test plays step by step. It uses real sockets,
// because a pool asks the kernel about idle connections.
type fixture struct {
	*testing.T
	listener  *net.TCPListener
	serverTLS *tls.Config // nil for plain HTTP
	base      string
	settings  *http.Transport
	pool      *Pool             // nil if the fixture tests net/http
	sockets   chan *net.TCPConn // the client's ends of the connections, in the order of the dials
}

func newFixture(t *testing.T, scheme string, usesPool bool) *fixture {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	f := &fixture{T: t, listener: listener, base: scheme + "://" + listener.Addr().String() + "/base", sockets: make(chan *net.TCPConn, 1<<12)}
	f.check(listener.SetDeadline(time.Now().Add(hangTimeout)))
	f.settings = &http.Transport{
		DialContext: f.dial, MaxIdleConnsPerHost: 8, IdleConnTimeout: time.Hour, TLSHandshakeTimeout: time.Hour, DisableCompression: true,
	}
	if scheme == "https" {
		certified := httptest.NewTLSServer(nil)
		certified.Close()
		f.serverTLS = certified.TLS.Clone()
		f.settings.TLSClientConfig = certified.Client().Transport.(*http.Transport).TLSClientConfig
		f.settings.TLSClientConfig.ClientSessionCache = tls.NewLRUClientSessionCache(1) // makes the server send session tickets
	}
	if usesPool {
		f.pool = NewPool(f.base, f.settings, nil)
	}
	t.Cleanup(f.closeClient)
	return f
}

// runWithBoth runs each scenario with a pool and with net/http.
func runWithBoth(t *testing.T, scenarios map[string]func(*fixture), schemes ...string) {
	for name, scenario := range scenarios {
		for _, scheme := range schemes {
			t.Run(name+"/"+scheme+"/pool", func(t *testing.T) { scenario(newFixture(t, scheme, true)) })
			t.Run(name+"/"+scheme+"/nethttp", func(t *testing.T) { scenario(newFixture(t, scheme, false)) })
		}
	}
}

func (f *fixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	c, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	f.sockets <- c.(*net.TCPConn)
	return &orderedConn{TCPConn: c.(*net.TCPConn)}, nil
}

// orderedConn holds back a response until the write of a small request has returned. net/http discards a connection if
// that write returns 50 ms after the response, which can happen on a busy machine.
type orderedConn struct {
	*net.TCPConn
	writing sync.Mutex
	written int
}

func (c *orderedConn) Write(p []byte) (int, error) {
	c.written += len(p)
	if c.written < maxRequestBytes { // Later writes may block.
		c.writing.Lock()
		defer c.writing.Unlock()
	}
	return c.TCPConn.Write(p)
}

func (c *orderedConn) Read(p []byte) (int, error) {
	n, err := c.TCPConn.Read(p)
	c.writing.Lock()
	defer c.writing.Unlock()
	return n, err
}

// blockDials makes further dials signal their start, and wait until proceed is closed.
func (f *fixture) blockDials() (started, proceed chan struct{}) {
	started = make(chan struct{}, 8)
	proceed = make(chan struct{})
	f.settings.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		started <- struct{}{}
		select {
		case <-proceed:
			return f.dial(ctx, network, addr)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return started, proceed
}

func (f *fixture) closeClient() {
	if f.pool != nil {
		f.pool.Close()
	}
	f.settings.CloseIdleConnections()
}

// waitUntil polls, because neither the kernel nor net/http signals the states that the tests wait for.
func (f *fixture) waitUntil(condition func() bool) {
	f.Helper()
	for start := time.Now(); !condition(); time.Sleep(time.Millisecond) {
		if time.Since(start) > hangTimeout {
			f.Fatal("the awaited state was not reached")
		}
	}
}

// awaitArrival waits until the client can know that the server has closed the first connection or has written to it.
func (f *fixture) awaitArrival() {
	raw, err := (<-f.sockets).SyscallConn()
	if err != nil {
		return // The client has already closed the socket.
	}
	f.waitUntil(func() bool {
		readable := false
		closed := raw.Control(func(fd uintptr) { readable = !readWouldWait(fd) }) != nil
		return closed || readable && f.pool != nil
	})
}

// outcome is the result of a request. If the header has arrived, resp is set.
type outcome struct {
	resp      *http.Response
	err       error
	maybeSent bool
}

// send sends a request as the Go client does: through the pool if possible, and otherwise through net/http.
func (f *fixture) send(ctx context.Context, method, target string, header []Field, body []byte) outcome {
	if f.pool != nil {
		resp, err := f.pool.Do(ctx, method, target, header, body)
		if !errors.Is(err, ErrUnsupported) {
			return outcome{resp, err, !errors.As(err, new(NotSentError))}
		}
	}
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
	req, err := newHTTPRequest(ctx, method, f.base+target, header, body)
	if err != nil {
		return outcome{err: err}
	}
	resp, err := (&http.Client{Transport: f.settings}).Do(req)
	return outcome{resp, err, connected.Load()}
}

func newHTTPRequest(ctx context.Context, method, url string, header []Field, body []byte) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	for _, field := range header {
		req.Header[field.Name] = append(req.Header[field.Name], field.Value)
	}
	return req, nil
}

// start sends a request in the background.
func (f *fixture) start(method string) <-chan outcome { return f.startWith(f.Context(), method, nil) }

func (f *fixture) startWith(ctx context.Context, method string, body []byte, header ...Field) <-chan outcome {
	ctx, cancel := context.WithTimeoutCause(ctx, hangTimeout, errors.New("the request hangs"))
	f.Cleanup(cancel)
	result := make(chan outcome, 1)
	go func() { result <- f.send(ctx, method, "/key", header, body) }()
	return result
}

func (f *fixture) wantStatus(result <-chan outcome, status int) io.ReadCloser {
	f.Helper()
	o := <-result
	f.check(o.err)
	f.Cleanup(func() { o.resp.Body.Close() })
	if o.resp.StatusCode != status {
		f.Fatalf("got the status %d, want %d", o.resp.StatusCode, status)
	}
	return o.resp.Body
}

func (f *fixture) wantBody(result <-chan outcome, want string) {
	f.Helper()
	if got, err := io.ReadAll(f.wantStatus(result, http.StatusOK)); err != nil || string(got) != want {
		f.Fatalf("got the body %.80q and the error %v, want %.80q", got, err, want)
	}
}

const notSent, maybeSent = false, true

// wantError requires an error that contains text, and returns the error.
func (f *fixture) wantError(result <-chan outcome, text string, sent bool) error {
	f.Helper()
	o := <-result
	if o.err == nil || !strings.Contains(o.err.Error(), text) || o.maybeSent != sent {
		f.Fatalf("got the error %v (maybe sent: %v), want %q (maybe sent: %v)", o.err, o.maybeSent, text, sent)
	}
	return o.err
}

// serverConn is the server's end of a connection.
type serverConn struct {
	net.Conn
	f      *fixture
	reader *bufio.Reader
}

func (f *fixture) accept() *serverConn {
	f.Helper()
	tcp, err := f.listener.Accept()
	f.check(err)
	f.Cleanup(func() { tcp.Close() })
	f.check(tcp.SetDeadline(time.Now().Add(hangTimeout)))
	stream := tcp
	if f.serverTLS != nil {
		stream = tls.Server(tcp, f.serverTLS)
	}
	return &serverConn{stream, f, bufio.NewReader(stream)}
}

// writeOnNewConn completes a PUT on a new connection, which is then idle.
func (f *fixture) writeOnNewConn() *serverConn {
	f.Helper()
	result := f.start("PUT")
	c := f.accept().receive().respond(okResponse)
	f.wantBody(result, "ok")
	return c
}

// receive reads the header of a request.
func (c *serverConn) receive() *serverConn {
	c.f.Helper()
	_, err := http.ReadRequest(c.reader)
	c.f.check(err)
	return c
}

func (c *serverConn) respond(text string) *serverConn {
	c.f.Helper()
	_, err := io.WriteString(c, text)
	c.f.check(err)
	return c
}

func (c *serverConn) wantReused() {
	c.f.Helper()
	result := c.f.start("PUT")
	c.receive().respond(okResponse)
	c.f.wantBody(result, "ok")
}

func (c *serverConn) wantClosed() {
	c.f.Helper()
	_, err := c.reader.Peek(1)
	if netErr, ok := errors.AsType[net.Error](err); err == nil || ok && netErr.Timeout() {
		c.f.Fatalf("the client has not closed the connection: a read returned the error %v", err)
	}
}
