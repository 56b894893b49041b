package bulk

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"

	"cartwheel/internal/base/valuesize"
)

const (
	maxHeadBytes = 1 << 20
	// maxInterimResponses limits the responses with a status of 1xx that a proxy may send before the final response.
	maxInterimResponses = 100
	// maxOrdinaryResponse is the size of the largest body that every worker may read at the same time.
	maxOrdinaryResponse = valuesize.DefaultLimit
	// maxLargeResponse has room for the largest object that Cartwheel accepts, and for the headers of its siblings.
	maxLargeResponse = maxObjectBytes + maxHeadBytes
)

var (
	errResponseTooLarge = uncopyableError("the object is larger than 16 MiB, which is Cartwheel's limit for a key")
	errNoResponse       = errors.New("the connection did not deliver an HTTP response")
)

// largeResponseKey marks the context of a request whose response may have up to maxLargeResponse bytes.
type largeResponseKey struct{}

// exactTransport sends GET requests, and returns only responses whose framing is certain. Riak copies metadata into its
// headers without escaping it. http.Transport would hide the resulting damage, and could hand the rest of a damaged
// response to the next request.
type exactTransport struct {
	ping  *url.URL
	proxy *url.URL       // nil for direct connections
	idle  chan *riakConn // a connection that does not fit is closed
}

type riakConn struct {
	net.Conn
	in *bufio.Reader
}

// RoundTrip returns a response whose body is already in memory.
func (t *exactTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	select {
	case conn := <-t.idle:
		res, err := t.useConn(conn, req)
		if !errors.Is(err, errNoResponse) { // Riak may have closed the idle connection.
			return res, err
		}
	default:
	}

	conn, err := dialRiak(req.Context(), req.URL, t.proxy)
	if err != nil {
		return nil, err
	}
	return t.useConn(&riakConn{conn, bufio.NewReader(conn)}, req)
}

// useConn sends one request. It keeps the connection only after a flawless response.
func (t *exactTransport) useConn(conn *riakConn, req *http.Request) (*http.Response, error) {
	stop := context.AfterFunc(req.Context(), func() { _ = conn.Close() })
	res, head, err := t.exchange(conn, req)
	if err == nil && holdsValue(res) && mayHaveEndedEarly(head) {
		err = t.confirmEnd(conn, req, res)
	}
	if !stop() {
		return nil, req.Context().Err()
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}

	if !res.Close {
		select {
		case t.idle <- conn:
			return res, nil
		default:
		}
	}
	_ = conn.Close()
	return res, nil
}

// exchange sends a request, and returns the response and its raw header lines.
func (t *exactTransport) exchange(conn *riakConn, req *http.Request) (*http.Response, []byte, error) {
	if err := writeRequest(conn, req, t.proxy); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", errNoResponse, err)
	}
	head, err := readFinalHead(conn.in)
	if err != nil {
		return nil, nil, err
	}

	in := bufio.NewReader(io.MultiReader(bytes.NewReader(head), conn.in))
	res, err := http.ReadResponse(in, req)
	if err != nil {
		return nil, nil, uncopyablef("the metadata does not form valid HTTP headers (%.200q)", err.Error())
	}
	if res.StatusCode == http.StatusRequestTimeout { // A proxy sends this unasked when it closes an idle connection.
		return nil, nil, fmt.Errorf("%w: it was closed with status 408", errNoResponse)
	}
	if !bytes.Contains(bytes.ToLower(head), []byte("\r\ncache-control:")) {
		res.Header.Del("Cache-Control") // ReadResponse derives this header from a metadata entry named Pragma.
	}

	_, lines, _ := bytes.Cut(bytes.TrimSuffix(head, blankLine), crlf)
	if holdsValue(res) {
		if err := checkHeaderLines(lines); err != nil {
			return nil, nil, err
		}
	}

	body, err := readResponseBody(req.Context(), res)
	if err != nil {
		return nil, nil, err
	}
	if in.Buffered()+conn.in.Buffered() > 0 {
		return nil, nil, errFraming
	}
	setBody(res, body)
	return res, lines, nil
}

// confirmEnd proves that no further bytes belong to res: either the connection ends, or the next response follows at once.
func (t *exactTransport) confirmEnd(conn *riakConn, req *http.Request, res *http.Response) error {
	if res.Close {
		_, err := conn.in.ReadByte()
		switch {
		case err == nil:
			return errFraming
		case errors.Is(err, io.EOF):
			return nil
		}
		return err
	}

	ping := req.Clone(req.Context())
	ping.URL = t.ping
	next, _, err := t.exchange(conn, ping)
	if errors.Is(err, errNoResponse) && conn.in.Buffered() > 0 {
		return errFraming
	}
	if err == nil {
		res.Close = next.Close
	}
	return err
}

func (t *exactTransport) closeIdle() {
	for {
		select {
		case conn := <-t.idle:
			_ = conn.Close()
		default:
			return
		}
	}
}

// readFinalHead skips interim responses. If one counted as final, each later request would get the value of the previous key.
func readFinalHead(in *bufio.Reader) ([]byte, error) {
	for range maxInterimResponses + 1 {
		head, err := readHead(in)
		_, status, _ := bytes.Cut(head, []byte(" "))
		if err != nil || !bytes.HasPrefix(bytes.TrimLeft(status, " "), []byte("1")) {
			return head, err
		}
	}
	return nil, errNoResponse
}

// readHead reads the status line and the headers, including the blank line. It rejects a bare line feed.
func readHead(in *bufio.Reader) (head []byte, err error) {
	const version = "HTTP/1."
	start, err := in.Peek(len(version))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoResponse, err)
	}
	if string(start) != version {
		return nil, errNoResponse
	}

	for !bytes.HasSuffix(head, blankLine) {
		line, err := in.ReadSlice('\n')
		head = append(head, line...)
		switch {
		case len(head) > maxHeadBytes:
			return nil, uncopyablef("the metadata is larger than %d bytes", maxHeadBytes)
		case errors.Is(err, bufio.ErrBufferFull):
		case err != nil:
			return nil, err
		case !bytes.HasSuffix(head, crlf):
			return nil, errFraming
		}
	}
	return head, nil
}

// readResponseBody reads a body up to the limit that ctx selects. A successful response must declare where it ends.
func readResponseBody(ctx context.Context, res *http.Response) ([]byte, error) {
	limit := int64(maxOrdinaryResponse)
	if ctx.Value(largeResponseKey{}) != nil {
		limit = maxLargeResponse
	}

	switch {
	case res.ContentLength > limit:
		return nil, errResponseTooLarge
	case res.ContentLength >= 0:
		body := make([]byte, res.ContentLength)
		_, err := io.ReadFull(res.Body, body)
		return body, err
	case res.TransferEncoding == nil && res.StatusCode == http.StatusOK:
		return nil, errFraming
	}

	body, err := io.ReadAll(io.LimitReader(res.Body, limit+1))
	if int64(len(body)) > limit {
		return nil, errResponseTooLarge
	}
	return body, err
}

func setBody(res *http.Response, body []byte) {
	res.Body = io.NopCloser(bytes.NewReader(body))
	res.ContentLength = int64(len(body))
}

// holdsValue reports whether the headers of a response describe a single stored value.
func holdsValue(res *http.Response) bool {
	return res.StatusCode == http.StatusOK && res.Header.Get("X-Riak-Vclock") != ""
}
