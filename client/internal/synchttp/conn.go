package synchttp

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"os"
	"time"
)

// maxHeaderBytes limits the header of a response together with the 1xx responses before it. net/http has the same limit.
const maxHeaderBytes = 10 << 20

// conn is a connection that belongs either to its pool or to one request.
type conn struct {
	pool      *Pool
	socket    *socket
	stream    net.Conn         // the socket, or TLS on top of it
	limited   io.LimitedReader // reads from stream, and enforces maxHeaderBytes
	reader    *bufio.Reader    // reads from limited
	interrupt func()           // closes the socket; any goroutine may call it

	requestBytes []byte
	request      http.Request // tells readResponse the method
	reused       bool         // the connection has served a request or has been idle, so the server may have closed it
	idleSince    time.Time
}

func newConn(pool *Pool, sock *socket, stream net.Conn) *conn {
	c := &conn{pool: pool, socket: sock, stream: stream, limited: io.LimitedReader{R: stream, N: math.MaxInt64}}
	c.reader = bufio.NewReader(&c.limited)
	c.interrupt = func() { _ = sock.Close() }
	return c
}

func (c *conn) close() { _ = c.stream.Close() }

// isQuiet reports whether the server has neither closed the connection nor sent anything since the last response, such as
// a 408. No goroutine reads from an idle connection, so without this check, the first write after the restart of a server
// would have an unknown outcome.
func (c *conn) isQuiet() bool {
	c.socket.noWait = true
	_, err := c.reader.Peek(1)
	c.socket.noWait = false
	return err == os.ErrDeadlineExceeded
}

// roundTrip sends c.requestBytes and reads the header of the response. After an error, c is closed. Otherwise the response's
// body releases c.
func (c *conn) roundTrip(ctx context.Context, method string) (*http.Response, progress, error) {
	stopInterrupt := context.AfterFunc(ctx, c.interrupt)
	resp, reached, err := c.exchange(method)
	if err != nil {
		stopInterrupt()
		c.close()
		return nil, reached, err
	}
	body := &responseBody{ctx: ctx, conn: c, source: resp.Body, stopInterrupt: stopInterrupt, keepAlive: !resp.Close}
	if resp.Body == http.NoBody {
		body.finish(io.EOF)
	}
	resp.Body = body
	return resp, reached, nil
}

// exchange does the I/O of roundTrip. It sets the response's Close if the connection must not be reused.
func (c *conn) exchange(method string) (*http.Response, progress, error) {
	written, writeErr := c.stream.Write(c.requestBytes)
	reached := requestStarted
	if written == 0 {
		reached = nothingWritten
	}
	if reached == nothingWritten && c.reused {
		return nil, reached, writeErr
	}
	// If the write has failed, the server may have sent the reason before it closed the connection. With TLS 1.3, the
	// rejection of a client certificate arrives in this way.
	c.limited.N = maxHeaderBytes
	if _, err := c.reader.Peek(1); err != nil {
		return nil, reached, err
	}
	resp, err := c.readFinalHeader(method)
	if c.limited.N == 0 {
		err = fmt.Errorf("the response's headers exceeded %d bytes", maxHeaderBytes)
	}
	if err != nil {
		return nil, responseStarted, err
	}
	c.limited.N = math.MaxInt64
	resp.Close = resp.Close || writeErr != nil || resp.StatusCode < http.StatusOK
	return resp, responseStarted, nil
}

// readFinalHeader skips informational responses, and returns the first other response.
func (c *conn) readFinalHeader(method string) (*http.Response, error) {
	c.request.Method = method
	for {
		resp, err := readResponse(c.reader, &c.request)
		if err != nil {
			return nil, err
		}
		if resp.StatusCode/100 != 1 || resp.StatusCode == http.StatusSwitchingProtocols {
			resp.Request = nil // The next request on this connection changes c.request.
			return resp, nil
		}
	}
}

// responseBody owns a connection until the body has been read or closed.
type responseBody struct {
	ctx           context.Context
	conn          *conn
	source        io.Reader
	stopInterrupt func() bool
	keepAlive     bool
	err           error // the result of all further reads; once it is set, conn must not be used
}

func (b *responseBody) Read(p []byte) (int, error) {
	if b.err != nil {
		return 0, b.err
	}
	n, err := b.source.Read(p)
	if err == io.EOF {
		b.finish(err)
	} else if err != nil {
		b.finish(causeOr(b.ctx, err))
	}
	return n, b.err
}

// Close does not wait for the rest of an unread body, but closes the connection.
func (b *responseBody) Close() error {
	if b.err == nil {
		b.finish(http.ErrBodyReadAfterClose)
	}
	return nil
}

// finish ends the body with err, and releases or closes the connection.
func (b *responseBody) finish(err error) {
	b.err = err
	interrupted := !b.stopInterrupt()
	if err != io.EOF || interrupted || !b.keepAlive {
		b.conn.close()
		return
	}
	b.conn.reused = true
	b.conn.pool.release(b.conn)
}
