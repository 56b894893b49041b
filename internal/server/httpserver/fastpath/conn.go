package fastpath

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"
)

// These are the values of Conn.state.
const (
	stateIdle = iota
	stateBusy
	stateStopping // accepts no further request
)

// Conn serves the simple requests of one connection. Stop may be called concurrently with Serve.
//
// Conn ignores errors from setting deadlines. They mean that the socket is closed, which the next
// read or write also reports.
type Conn struct {
	server  *http.Server
	socket  net.Conn
	state   atomic.Int32
	in      *bufio.Reader
	out     *bufio.Writer
	watcher disconnectWatcher

	// The following fields hold the current request, and are reused for the next one.
	parser   parser
	request  http.Request
	body     requestBody
	response responseWriter

	headerWriter headerWriter
	dateSecond   int64 // the Unix time that dateText represents
	dateText     []byte
}

// NewConn returns a Conn that uses the Handler, the ErrorLog and the four timeouts of server, all
// of which must be set.
func NewConn(server *http.Server, socket net.Conn) *Conn {
	c := &Conn{server: server, socket: socket, out: bufio.NewWriter(socket), parser: parser{header: http.Header{}}}
	c.watcher.socket, c.response = socket, responseWriter{c: c, header: http.Header{}}
	c.in = bufio.NewReader(&c.watcher)
	return c
}

// Serve serves requests, with contexts derived from ctx, until it meets a request that the fast
// path does not support. It then returns all bytes that it has read from the start of that request.
// It returns nil if the connection is finished, in which case the caller must close the socket.
func (c *Conn) Serve(ctx context.Context) (unread []byte) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.watcher.cancel = cancel
	blank := (&http.Request{RemoteAddr: c.socket.RemoteAddr().String(), Body: http.NoBody}).WithContext(ctx)
	if secure, ok := c.socket.(interface{ ConnectionState() tls.ConnectionState }); ok {
		blank.TLS = new(secure.ConnectionState())
	}
	for c.awaitRequest() == nil && c.state.CompareAndSwap(stateIdle, stateBusy) {
		data, _ := c.in.Peek(c.in.Buffered())
		c.request = *blank
		headerLen := c.parser.parseRequest(data, &c.request)
		if headerLen == 0 {
			return slices.Concat(data, c.watcher.readAhead)
		}
		_, _ = c.in.Discard(headerLen)
		if !c.serveRequest() || !c.state.CompareAndSwap(stateBusy, stateIdle) {
			break
		}
	}
	return nil
}

// awaitRequest waits for the first bytes of the next request, with the same timeouts as net/http.
func (c *Conn) awaitRequest() error {
	wait, minBytes := c.server.IdleTimeout, 4
	if c.request.Method == "" {
		wait, minBytes = c.server.ReadHeaderTimeout, 1
	}
	// Set the write deadline too, because TLS responds to a key update during a read.
	_ = c.socket.SetDeadline(time.Now().Add(wait))
	first, err := c.in.Peek(minBytes)
	if err == nil && c.request.Method == http.MethodPost { // Old clients send an empty line after a POST body.
		_, _ = c.in.Discard(minBytes - len(bytes.TrimLeft(first, "\r\n")))
		_, err = c.in.Peek(1)
	}
	return err
}

// Stop makes Serve accept no further request. It returns true if no request is in flight, in which
// case the caller must close the socket.
func (c *Conn) Stop() (isIdle bool) { return c.state.Swap(stateStopping) == stateIdle }

// serveRequest runs the handler for the parsed request, and reports whether the connection can be
// reused.
func (c *Conn) serveRequest() bool {
	defer c.watcher.stopWatching()
	defer c.recoverPanic()
	now := time.Now()
	_ = c.socket.SetWriteDeadline(now.Add(c.server.WriteTimeout))
	if c.body = (requestBody{c: c, remaining: c.request.ContentLength}); c.body.remaining > 0 {
		_ = c.socket.SetReadDeadline(now.Add(c.server.ReadTimeout))
		c.request.Body = &c.body
	} else {
		c.watcher.startWatching()
	}
	c.response.reset(c.request.Method == http.MethodHead)
	c.server.Handler.ServeHTTP(&c.response, &c.request)
	more := c.response.finishResponse()
	// Closing a socket with unread bytes resets the connection, which could make the client lose
	// the response.
	return c.body.discardRest() == nil && more
}

// recoverPanic recovers from a panic in the handler, and logs it unless it is http.ErrAbortHandler.
// serveRequest then returns false and the connection is closed, so that the client cannot mistake a
// partial response for a complete one.
func (c *Conn) recoverPanic() {
	v := recover()
	if v != nil && v != http.ErrAbortHandler {
		c.server.ErrorLog.Printf("http: panic serving %v: %v\n%s", c.socket.RemoteAddr(), v, debug.Stack())
	}
	if v != nil && c.response.headerDone {
		_ = c.out.Flush()
	}
}

// cancelOnError cancels the request's context if the error of a read or write is not nil. It
// returns err.
func (c *Conn) cancelOnError(err error) error {
	if err != nil {
		c.watcher.cancel()
	}
	return err
}

// currentDate returns the value for the Date header, which it caches for each second.
func (c *Conn) currentDate() []byte {
	if now := time.Now(); now.Unix() != c.dateSecond {
		c.dateSecond, c.dateText = now.Unix(), now.UTC().AppendFormat(c.dateText[:0], http.TimeFormat)
	}
	return c.dateText
}
