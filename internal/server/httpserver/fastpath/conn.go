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

// The states of a connection.
const (
	idle = iota
	busy
	stopping // it takes no further request
)

// Conn serves the plain requests of one connection. Stop may be called beside Serve.
//
// It ignores errors of deadlines: they mean that the socket is closed, which the next read or write says too.
type Conn struct {
	server *http.Server
	socket net.Conn
	state  atomic.Int32
	in     *bufio.Reader
	out    *bufio.Writer
	watch  watch

	// The present request.
	parser  parser
	request http.Request
	body    body
	answer  answer

	fields   fields
	second   int64 // of dateText
	dateText []byte
}

// NewConn returns a connection that has the Handler, the ErrorLog and the four timeouts of server. All must be set.
func NewConn(server *http.Server, socket net.Conn) *Conn {
	c := &Conn{server: server, socket: socket, out: bufio.NewWriter(socket), parser: parser{header: http.Header{}}}
	c.watch.socket, c.answer = socket, answer{c: c, header: http.Header{}}
	c.in = bufio.NewReader(&c.watch)
	return c
}

// Serve answers requests, whose contexts come from ctx, until one is not plain. It returns what it has read from the
// beginning of that one. It returns nil if the connection is over. Then the caller closes the socket.
func (c *Conn) Serve(ctx context.Context) (unread []byte) {
	ctx, gone := context.WithCancel(ctx)
	defer gone()
	c.watch.gone = gone
	blank := (&http.Request{RemoteAddr: c.socket.RemoteAddr().String(), Body: http.NoBody}).WithContext(ctx)
	if secure, ok := c.socket.(interface{ ConnectionState() tls.ConnectionState }); ok {
		blank.TLS = new(secure.ConnectionState())
	}
	for c.await() == nil && c.state.CompareAndSwap(idle, busy) {
		data, _ := c.in.Peek(c.in.Buffered())
		c.request = *blank
		head := c.parser.parse(data, &c.request)
		if head == 0 {
			return slices.Concat(data, c.watch.early)
		}
		_, _ = c.in.Discard(head)
		if !c.exchange() || !c.state.CompareAndSwap(busy, idle) {
			break
		}
	}
	return nil
}

// await waits for the beginning of a request, as net/http does.
func (c *Conn) await() error {
	wait, least := c.server.IdleTimeout, 4
	if c.request.Method == "" {
		wait, least = c.server.ReadHeaderTimeout, 1
	}
	_ = c.socket.SetDeadline(time.Now().Add(wait)) // of writes too: TLS answers a wish for new keys within a read
	first, err := c.in.Peek(least)
	if err == nil && c.request.Method == http.MethodPost { // old clients end its body with an empty line
		_, _ = c.in.Discard(least - len(bytes.TrimLeft(first, "\r\n")))
		_, err = c.in.Peek(1)
	}
	return err
}

// Stop makes Serve take no further request. It reports whether none is under way: then the caller closes the socket.
func (c *Conn) Stop() (isIdle bool) { return c.state.Swap(stopping) == idle }

// exchange answers the present request, and reports whether another one may follow.
func (c *Conn) exchange() bool {
	defer c.watch.end()
	defer c.survive()
	now := time.Now()
	_ = c.socket.SetWriteDeadline(now.Add(c.server.WriteTimeout))
	if c.body = (body{c: c, left: c.request.ContentLength}); c.body.left > 0 {
		_ = c.socket.SetReadDeadline(now.Add(c.server.ReadTimeout))
		c.request.Body = &c.body
	} else {
		c.watch.begin()
	}
	c.answer.reset(c.request.Method == http.MethodHead)
	c.server.Handler.ServeHTTP(&c.answer, &c.request)
	more := c.answer.finish()
	// A socket that is closed with unread bytes resets its connection, and the client may lose the answer.
	return c.body.drop() == nil && more
}

// survive ends the panic of a handler. The connection is cut, so that nobody takes a part of an answer for the whole.
func (c *Conn) survive() {
	v := recover()
	if v != nil && v != http.ErrAbortHandler {
		c.server.ErrorLog.Printf("http: panic serving %v: %v\n%s", c.socket.RemoteAddr(), v, debug.Stack())
	}
	if v != nil && c.answer.began {
		_ = c.out.Flush()
	}
}

// check returns the outcome of a read or write. An error ends the request's context.
func (c *Conn) check(err error) error {
	if err != nil {
		c.watch.gone()
	}
	return err
}

// date returns the value of the header Date.
func (c *Conn) date() []byte {
	if now := time.Now(); now.Unix() != c.second {
		c.second, c.dateText = now.Unix(), now.UTC().AppendFormat(c.dateText[:0], http.TimeFormat)
	}
	return c.dateText
}
