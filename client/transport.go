package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync/atomic"
	"time"
)

// roundTrip sends one HTTP request to the endpoint base, and reads the response unless it is a
// successful stream. timeout is only passed to the server, so ctx must enforce it. roundTrip
// returns an error if the response does not come from a node, which includes a proxy's 502 or 504.
func (c *Client) roundTrip(ctx context.Context, base string, cl call, timeout time.Duration) (*response, error) {
	req, err := cl.newHTTPRequest(ctx, base, timeout)
	if err != nil {
		return nil, notSentError{fmt.Errorf("build the request: %w: %w", ErrBadRequest, err)}
	}
	c.setAuthHeader(req)
	var conn connTracker
	if cl.write {
		req = req.WithContext(conn.withTrace(req.Context()))
	}
	httpResp, err := c.http.Do(req)
	if err != nil {
		return nil, conn.classifyError(err)
	}
	if cl.stream && httpResp.StatusCode == http.StatusOK {
		if err := c.checkSender(ctx, base, cl, httpResp, nil); err != nil {
			_ = httpResp.Body.Close()
			return nil, err
		}
		return &response{endpoint: base, status: httpResp.StatusCode, header: httpResp.Header, stream: httpResp.Body}, nil
	}
	defer httpResp.Body.Close()
	body, err := readBody(httpResp)
	if err != nil {
		return nil, fmt.Errorf("read the response from %s: %w", base, err)
	}
	if err := c.checkSender(ctx, base, cl, httpResp, body); err != nil {
		return nil, err
	}
	resp := &response{endpoint: base, status: httpResp.StatusCode, header: httpResp.Header, body: body}
	if resp.status == http.StatusBadGateway || resp.status == http.StatusGatewayTimeout {
		return nil, resp.statusError()
	}
	return resp, nil
}

func (c *Client) setAuthHeader(req *http.Request) {
	if c.cfg.Token != "" {
		req.Header.Set("Authorization", "Bearer "+c.cfg.Token)
	}
}

// readBody reads a whole response body of up to maxResponseBytes. It allocates only once if the
// length is known.
func readBody(httpResp *http.Response) ([]byte, error) {
	if n := httpResp.ContentLength; n >= 0 && n <= maxResponseBytes && httpResp.Request.Method != http.MethodHead {
		body := make([]byte, n)
		_, err := io.ReadFull(httpResp.Body, body)
		return body, err
	}
	body, err := io.ReadAll(io.LimitReader(httpResp.Body, maxResponseBytes+1))
	if err == nil && len(body) > maxResponseBytes {
		return nil, errResponseTooLarge
	}
	return body, err
}

// newHTTPRequest builds the HTTP request for one attempt at the endpoint base. It passes timeout to
// the server as a query parameter.
func (cl call) newHTTPRequest(ctx context.Context, base string, timeout time.Duration) (*http.Request, error) {
	query := url.Values{"timeout": {formatMillis(timeout)}}
	if cl.omitTimeout {
		clear(query)
	}
	for name, values := range cl.query {
		query[name] = values
	}
	var body io.Reader
	if cl.body != nil {
		body = bytes.NewReader(cl.body)
	}
	req, err := http.NewRequestWithContext(ctx, cl.method, base+cl.path+"?"+query.Encode(), body)
	if err != nil {
		return nil, err
	}
	for name, values := range cl.header {
		if name == headerIdempotency {
			// net/http silently resends a request that has this header in its canonical spelling when a
			// reused connection breaks. The client would then not know that the write may have been applied.
			name = "idempotency-key"
		}
		req.Header[name] = values
	}
	req.Header.Set("Accept", cl.accept)
	// Without this header, a custom transport would request gzip and decompress the value. The
	// wildcard admits values that were stored with a content encoding.
	req.Header.Set("Accept-Encoding", "identity, *;q=0.5")
	if len(cl.body) > expectContinueBytes {
		req.Header.Set("Expect", "100-continue")
	}
	return req, nil
}

// connTracker records whether a request obtained a connection. If the context is done during the
// dial, the error alone does not show that nothing was sent.
type connTracker struct{ requested, obtained atomic.Bool }

// withTrace returns a context that reports the connection events of a request to the tracker.
func (t *connTracker) withTrace(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { t.requested.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { t.obtained.Store(true) },
	})
}

// classifyError wraps err as a dial error if the request was still waiting for a connection, so
// that neverSent recognizes it.
func (t *connTracker) classifyError(err error) error {
	if t.requested.Load() && !t.obtained.Load() && !neverSent(err) {
		return &net.OpError{Op: "dial", Err: err}
	}
	return err
}

// notSentError marks an error that occurred before the request was sent.
type notSentError struct{ error }

func (e notSentError) Unwrap() error { return e.error }

// neverSent reports whether err proves that the request did not reach a server. After any other
// error, the request may have been executed.
func neverSent(err error) bool {
	var unsent notSentError
	var op *net.OpError
	return errors.As(err, &unsent) || errors.As(err, &op) && op.Op == "dial" || isHandshakeRejected(err)
}
