package load

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"cartwheel/internal/base/socket"
)

// Errors of a request, besides [Status] and those of the network.
var (
	ErrNotFound  = errors.New("load: not found")
	ErrTimeout   = errors.New("load: no response within the timeout")
	ErrMalformed = errors.New("load: malformed response")
)

// Status is an answer that is no success.
type Status int

func (s Status) Error() string { return "status " + strconv.Itoa(int(s)) }

// Kind names an error as results do: "503", "timeout", "malformed", or "connection" for all others.
func Kind(err error) string {
	if status, ok := errors.AsType[Status](err); ok {
		return strconv.Itoa(int(status))
	}
	switch {
	case errors.Is(err, ErrTimeout), errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	case errors.Is(err, ErrMalformed):
		return "malformed"
	}
	return "connection"
}

const (
	// maxDialTime bounds one attempt to connect, below the timeout of requests.
	maxDialTime = time.Second
	// readBytes takes the usual answer in one read.
	readBytes = 16 << 10
	// maxBody bounds an answer: an object with siblings may be several times a value.
	maxBody = 64 << 20
)

// Access is where requests go, and what they have in common.
type Access struct {
	Targets            []string // host:port of nodes
	Bucket             string
	GetQuery, PutQuery string        // as "r=2&pr=1", escaped, without "?"
	Timeout            time.Duration // of one request, kept within a twentieth
	TLS                *tls.Config   // nil: plain HTTP
	Token              string        // sent as a bearer token, if not empty
	// Dial connects otherwise than over TCP. It is for tests in a bubble of synctest, so that with it
	// waits are those of the runtime, too.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Client is one client of a cluster, with one connection. That is made when it is needed, and anew after an
// error: after a timeout, and if a node does not answer, to the next target. One goroutine uses it.
type Client struct {
	access  Access
	path    string
	at      int      // the target
	conn    net.Conn // nil: none
	unbind  func() bool
	until   time.Time // the deadline that conn has
	in      *bufio.Reader
	out     []byte
	body    []byte
	vclock  []byte
	genuine bool // a header shows that a node or Riak sent this response
	closing bool // the node ends the connection after this answer
}

// Client returns the i-th client, not connected, which begins at the i-th target.
func (a Access) Client(i int) *Client {
	path := " /buckets/" + url.PathEscape(a.Bucket) + "/keys/"
	return &Client{access: a, path: path, at: i % len(a.Targets), in: bufio.NewReaderSize(nil, readBytes)}
}

// Connect makes one attempt to connect if there is no connection. The end of ctx ends the connection.
func (c *Client) Connect(ctx context.Context) error {
	if c.conn != nil {
		return nil
	}
	dial := c.access.Dial
	if dial == nil {
		dial = socket.Dial
	}
	limited, cancel := context.WithTimeout(ctx, min(c.access.Timeout, maxDialTime))
	defer cancel()
	conn, err := dial(limited, "tcp", c.access.Targets[c.at])
	if err == nil && c.access.TLS != nil {
		conn, err = c.access.handshake(ctx, conn, c.access.Targets[c.at])
	}
	if err != nil {
		c.at = (c.at + 1) % len(c.access.Targets)
		return err
	}
	c.conn, c.until, c.unbind = conn, time.Time{}, context.AfterFunc(ctx, func() { conn.Close() })
	c.in.Reset(conn)
	return nil
}

// Close ends the connection. The next request makes another one.
func (c *Client) Close() {
	if c.conn != nil {
		c.unbind()
		c.conn.Close()
		c.conn = nil
	}
}

// Get reads a key, whose name needs no escaping. Value and context are valid until the next request.
func (c *Client) Get(ctx context.Context, key string) (value, vclock []byte, err error) {
	if err := c.Connect(ctx); err != nil {
		return nil, nil, err
	}
	c.begin("GET", key, c.access.GetQuery)
	c.out = append(c.out, "\r\n"...)
	err = c.exchange()
	return c.body, c.vclock, err
}

// Put writes a key, with the context of a read if vclock is not empty. After an error other than a status the
// write may have happened nevertheless.
func (c *Client) Put(ctx context.Context, key string, value, vclock []byte) error {
	if err := c.Connect(ctx); err != nil {
		return err
	}
	c.begin("PUT", key, c.access.PutQuery)
	b := append(c.out, "Content-Type: application/octet-stream\r\n"...)
	if len(vclock) > 0 {
		b = append(append(append(b, "X-Riak-Vclock: "...), vclock...), "\r\n"...)
	}
	b = append(strconv.AppendInt(append(b, "Content-Length: "...), int64(len(value)), 10), "\r\n\r\n"...)
	c.out = append(b, value...) // one write of all is cheaper than the call that takes two pieces
	return c.exchange()
}

func (c *Client) begin(method, key, query string) {
	b := append(append(append(c.out[:0], method...), c.path...), key...)
	if query != "" {
		b = append(append(b, '?'), query...)
	}
	c.out = append(append(append(b, " HTTP/1.1\r\nHost: "...), c.access.Targets[c.at]...), "\r\n"...)
	if c.access.Token != "" {
		c.out = append(append(append(c.out, "Authorization: Bearer "...), c.access.Token...), "\r\n"...)
	}
}

// exchange sends what is in out and reads the answer.
func (c *Client) exchange() error {
	// A deadline is set a little too late and then serves all requests that it gives at least
	// their time, so that setting it costs next to nothing.
	if need := time.Now().Add(c.access.Timeout); c.until.Before(need) {
		c.until = need.Add(c.access.Timeout / 20)
		if err := c.conn.SetDeadline(c.until); err != nil {
			c.Close()
			return err
		}
	}
	status := 0
	_, err := c.conn.Write(c.out)
	if err == nil {
		status, err = c.read()
	}
	if err != nil || c.closing {
		c.Close()
	}
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.at = (c.at + 1) % len(c.access.Targets) // a node that hangs accepts connections all the same
		return ErrTimeout
	case err != nil:
		return err
	case !c.genuine && (status < 300 || status == http.StatusNotFound):
		return fmt.Errorf("%w: status %d has no receipt, so it does not come from a Cartwheel node", ErrMalformed, status)
	case status == http.StatusNotFound:
		return ErrNotFound
	case status >= 300:
		return Status(status)
	}
	return nil
}

// read reads an answer, with a length or in chunks, and returns its status.
func (c *Client) read() (status int, err error) {
	c.body, c.vclock, c.genuine, c.closing = c.body[:0], c.vclock[:0], false, false
	line, err := c.line()
	if err != nil {
		return 0, err
	}
	const version = "HTTP/1.1 "
	if len(line) < len(version)+3 || string(line[:len(version)]) != version {
		return 0, fmt.Errorf("%w: status line %.40q", ErrMalformed, line)
	}
	if status, err = strconv.Atoi(string(line[len(version):][:3])); err != nil || status < 200 {
		return 0, fmt.Errorf("%w: status line %.40q", ErrMalformed, line)
	}
	length, chunked := -1, false
	for {
		if line, err = c.line(); err != nil {
			return 0, err
		}
		if len(line) == 0 {
			break
		}
		name, value, _ := bytes.Cut(line, []byte(":"))
		value = bytes.TrimSpace(value)
		switch {
		case is(name, "content-length"):
			if length, err = strconv.Atoi(string(value)); err != nil || length < 0 || length > maxBody {
				return 0, fmt.Errorf("%w: length %.40q", ErrMalformed, value)
			}
		case is(name, "transfer-encoding"):
			chunked = is(value, "chunked")
		case is(name, "connection"):
			c.closing = is(value, "close")
		case is(name, "x-riak-vclock"):
			c.vclock, c.genuine = append(c.vclock, value...), true
		case is(name, "x-cartwheel-receipt"), is(name, "server") && bytes.Contains(value, []byte("WebMachine")):
			c.genuine = true
		}
	}
	switch {
	case status == http.StatusNoContent:
	case chunked:
		err = c.chunks()
	case length < 0:
		err = fmt.Errorf("%w: status %d without a length", ErrMalformed, status)
	default:
		c.body = slices.Grow(c.body, length)[:length]
		_, err = io.ReadFull(c.in, c.body)
	}
	if err == nil && c.in.Buffered() > 0 {
		err = fmt.Errorf("%w: %d unexpected bytes after the response", ErrMalformed, c.in.Buffered())
	}
	return status, err
}

// chunks reads a body in chunks, and its trailer.
func (c *Client) chunks() (err error) {
	if c.body, err = io.ReadAll(io.LimitReader(httputil.NewChunkedReader(c.in), maxBody)); err != nil {
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	for {
		if line, err := c.line(); err != nil || len(line) == 0 {
			return err
		}
	}
}

// line returns the next line without its end, valid until more is read.
func (c *Client) line() ([]byte, error) {
	line, err := c.in.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		err = fmt.Errorf("%w: a line of more than %d bytes", ErrMalformed, readBytes)
	}
	return bytes.TrimRight(line, "\r\n"), err
}

// is compares a name with one in lower case.
func is(name []byte, lower string) bool {
	return len(name) == len(lower) && strings.EqualFold(string(name), lower)
}
