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
	"slices"
	"sync/atomic"
	"time"

	"cartwheel/client/internal/synchttp"
)

// roundTrip sends one HTTP request to the endpoint base, and reads the response unless it is a
// successful stream. timeout is only passed to the server, so ctx must enforce it. roundTrip
// returns an error if the response does not come from a node, which includes a proxy's 502 or 504.
func (c *Client) roundTrip(ctx context.Context, base string, cl call, timeout time.Duration) (*response, error) {
	header := c.appendHeader(make([]synchttp.Field, 0, 12), cl)
	httpResp, err := c.send(ctx, c.http, base, cl, cl.target(timeout), header)
	if err != nil {
		return nil, err
	}
	if cl.watch != nil {
		cl.watch.responding.Store(true)
	}
	if cl.v1 {
		useRiakNames(httpResp.Header)
	}
	if cl.stream && httpResp.StatusCode == http.StatusOK {
		if err := c.checkSender(ctx, base, cl, httpResp, nil); err != nil {
			_ = httpResp.Body.Close()
			return nil, err
		}
		return &response{endpoint: base, status: httpResp.StatusCode, header: httpResp.Header, stream: httpResp.Body}, nil
	}
	defer httpResp.Body.Close()
	body, err := readBody(httpResp, cl.method)
	if err != nil {
		return nil, fmt.Errorf("read the response from %s: %w", base, err)
	}
	if err := c.checkSender(ctx, base, cl, httpResp, body); err != nil {
		return nil, err
	}
	resp := &response{endpoint: base, path: cl.path, status: httpResp.StatusCode, header: httpResp.Header, body: body}
	resp.mayBeCut = resp.status <= http.StatusCreated && httpResp.Close && httpResp.ContentLength < 0 && httpResp.TransferEncoding == nil
	if resp.mayBeCut && cl.accept == acceptValues && cl.query.Has("returnbody") && !bytes.Equal(body, cl.body) {
		return nil, fmt.Errorf("the value from %s may be truncated, because it has no Content-Length", base)
	}
	if resp.status == http.StatusBadGateway || resp.status == http.StatusGatewayTimeout {
		return nil, resp.statusError()
	}
	return resp, nil
}

// sendPing sends GET /ping to the endpoint base. The caller must close the response's body.
func (c *Client) sendPing(ctx context.Context, base string) (*http.Response, error) {
	return c.send(ctx, c.pingClient, base, call{method: http.MethodGet}, "/ping", c.appendToken(nil))
}

// send sends a request through the endpoint's pool if possible, and otherwise through httpClient. The caller must close
// the response's body.
func (c *Client) send(ctx context.Context, httpClient *http.Client, base string, cl call, target string, header []synchttp.Field) (*http.Response, error) {
	if pool := c.pools[base]; pool != nil && !cl.stream {
		if cl.needsNewConn {
			pool.CloseIdle()
		}
		httpResp, err := pool.Do(ctx, cl.method, target, header, cl.body)
		// An attempt that was not sent leaves no unknown outcome of a write, and does not cost a ring-aware client a retry.
		if _, notSent := errors.AsType[synchttp.NotSentError](err); notSent && (cl.write || cl.toOwner) {
			return nil, asDialError(err)
		}
		if !errors.Is(err, synchttp.ErrUnsupported) {
			return httpResp, err
		}
	}
	if cl.needsNewConn {
		httpClient.CloseIdleConnections() // net/http cannot do this for one host.
	}
	var conn connTracker
	if cl.write {
		ctx = conn.withTrace(ctx)
	}
	var body io.Reader
	if cl.body != nil {
		body = bytes.NewReader(cl.body)
	}
	req, err := http.NewRequestWithContext(ctx, cl.method, base+target, body)
	if err != nil {
		return nil, notSentError{fmt.Errorf("build the request: %w: %w", ErrBadRequest, err)}
	}
	for _, f := range header {
		req.Header[f.Name] = append(req.Header[f.Name], f.Value)
	}
	httpResp, err := httpClient.Do(req)
	if err != nil && conn.isWaiting() {
		return nil, asDialError(err)
	}
	return httpResp, err
}

// readBody reads a whole response body of up to maxResponseBytes. It allocates only once if the
// length is known.
func readBody(httpResp *http.Response, method string) ([]byte, error) {
	if n := httpResp.ContentLength; n >= 0 && n <= maxResponseBytes && method != http.MethodHead {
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

// target returns the path and the sorted query of one attempt. It passes timeout to the server as a query parameter,
// unless the call omits that parameter or has its own.
func (cl call) target(timeout time.Duration) string {
	names := make([]string, 0, 8)
	for name := range cl.query {
		names = append(names, name)
	}
	if !cl.omitTimeout && !cl.query.Has("timeout") {
		names = append(names, "timeout")
	}
	slices.Sort(names)
	query := make([]byte, 0, 128)
	for _, name := range names {
		values, ok := cl.query[name]
		if !ok {
			query = appendParameter(query, name, formatMillis(timeout))
		}
		for _, value := range values {
			query = appendParameter(query, name, value)
		}
	}
	if cl.v1 {
		return "/v1" + cl.path + "?" + string(query)
	}
	return cl.path + "?" + string(query)
}

func appendParameter(query []byte, name, value string) []byte {
	if len(query) > 0 {
		query = append(query, '&')
	}
	query = append(query, url.QueryEscape(name)...)
	query = append(query, '=')
	return append(query, url.QueryEscape(value)...)
}

// appendHeader appends the header of a call's request. The client's own fields replace the call's fields of the same name.
func (c *Client) appendHeader(header []synchttp.Field, cl call) []synchttp.Field {
	header = append(header, synchttp.Field{Name: "Accept", Value: cl.accept})
	// Without this header, a custom transport would request gzip and decompress the value. The
	// wildcard admits values that were stored with a content encoding.
	header = append(header, synchttp.Field{Name: "Accept-Encoding", Value: "identity, *;q=0.5"})
	header = c.appendToken(header)
	if len(cl.body) > expectContinueBytes {
		header = append(header, synchttp.Field{Name: "Expect", Value: "100-continue"})
	}
	if cl.toOwner {
		header = append(header, synchttp.Field{Name: headerRouted, Value: "true"})
	}
	own := header
	for name, values := range cl.header {
		if slices.ContainsFunc(own, func(f synchttp.Field) bool { return f.Name == name }) {
			continue
		}
		if name == headerIdempotency {
			// net/http silently resends a request that has this header in its canonical spelling when a
			// reused connection breaks. The client would then not know that the write may have been applied.
			name = "idempotency-key"
		}
		for _, value := range values {
			header = append(header, synchttp.Field{Name: name, Value: value})
		}
	}
	return header
}

func (c *Client) appendToken(header []synchttp.Field) []synchttp.Field {
	if c.cfg.Token == "" {
		return header
	}
	return append(header, synchttp.Field{Name: "Authorization", Value: "Bearer " + c.cfg.Token})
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

// isWaiting reports whether the request has asked for a connection, and has not obtained one.
func (t *connTracker) isWaiting() bool { return t.requested.Load() && !t.obtained.Load() }

// asDialError returns the error of a request that was not sent, in a form that neverSent recognizes.
func asDialError(err error) error {
	if neverSent(err) {
		return err
	}
	return &net.OpError{Op: "dial", Err: err}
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
