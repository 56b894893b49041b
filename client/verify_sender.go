package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"
)

const (
	// nodeCSP is the Content-Security-Policy of a node's responses, other than values.
	nodeCSP = "default-src 'none'; style-src 'unsafe-inline'; sandbox"
	// pingValidFor is how long a successful ping vouches for the responses of an endpoint that have no identifying header.
	pingValidFor = time.Second
)

// hasNodeHeaders reports whether the headers show that a node or Riak sent the response.
func hasNodeHeaders(h http.Header) bool {
	return len(h["X-Cartwheel-Receipt"]) > 0 || len(h[headerContext]) > 0 ||
		slices.Contains(h["Content-Security-Policy"], nodeCSP) || strings.Contains(h.Get("Server"), "WebMachine")
}

// checkSender guards against responses from a proxy or another server. It returns an error that
// matches ErrNotNode for a redirect, and for a success or a 404 that does not come from a node. If
// the headers do not identify the sender, it may ping the endpoint. Other failures pass, because
// the sender does not change their meaning. body is nil for a stream.
func (c *Client) checkSender(ctx context.Context, base string, cl call, httpResp *http.Response, body []byte) error {
	status := httpResp.StatusCode
	switch {
	case httpResp.Request != nil && httpResp.Request.Method != cl.method:
		return notNodeError(base, "a redirect that changed the "+cl.method+" into a "+httpResp.Request.Method+proxyAdvice(cl.path))
	case status > http.StatusMultipleChoices && status < 400 && status != http.StatusNotModified:
		target, _, _ := strings.Cut(httpResp.Header.Get("Location"), "?") // the query of a login page may contain secrets
		return notNodeError(base, fmt.Sprintf("a redirect (%d) to %.200q", status, target)+proxyAdvice(cl.path))
	case status >= 400 && status != http.StatusNotFound, hasNodeHeaders(httpResp.Header):
		return nil
	}
	media, _, _ := strings.Cut(httpResp.Header.Get("Content-Type"), ";")
	var genuine bool
	switch {
	case status == http.StatusOK && (cl.path == "/ping" || cl.path == "/readyz"):
		genuine = isOKBody(body)
	case status == http.StatusOK && (cl.stream || cl.path == backupPath):
		genuine = media != "text/html" // the caller checks the form of the body
	case status == http.StatusNoContent, status == http.StatusNotModified, status == http.StatusCreated && len(body) == 0,
		status == http.StatusNotFound && media != "text/html", !cl.object && json.Valid(body):
		// Riak sends such responses behind a proxy that replaces the Server header.
		var err error
		if genuine, err = c.pingsLikeNode(ctx, base); err != nil {
			return fmt.Errorf("check that %s is a node: %w", base, pingError{err})
		}
	}
	if genuine {
		return nil
	}

	got := fmt.Sprintf("status %d", status)
	if media != "" {
		got += fmt.Sprintf(" with the content type %.60q", media)
	}
	if status == http.StatusNotFound {
		got += proxyAdvice(cl.path)
	}
	return notNodeError(base, got)
}

// proxyAdvice continues the message about a request that has not reached its route. It returns "" unless the path has
// an escaped slash, which many proxies do not pass on.
func proxyAdvice(path string) string {
	if !strings.Contains(path, "%2F") {
		return ""
	}
	return "; this client has sent a slash in a name as %2F, so check that no proxy decodes, redirects or refuses %2F"
}

// pingError is the failure of a ping that followed a request. It does not unwrap, because a refused
// connection would suggest that the request itself was never sent.
type pingError struct{ error }

// notNodeError returns an error that matches ErrNotNode for the endpoint base. got describes the
// unexpected response.
func notNodeError(base, got string) error {
	return fmt.Errorf("%w: %s returned %s", ErrNotNode, base, got)
}

// isOKBody reports whether body is the text "OK", ignoring surrounding whitespace.
func isOKBody(body []byte) bool { return string(bytes.TrimSpace(body)) == "OK" }

// pingsLikeNode reports whether an endpoint responds to GET /ping as nodes and Riak do. It caches a
// success for pingValidFor.
func (c *Client) pingsLikeNode(ctx context.Context, base string) (bool, error) {
	if at, ok := c.verifiedAt.Load(base); ok && time.Since(at.(time.Time)) < pingValidFor {
		return true, nil
	}
	httpResp, err := c.sendPing(ctx, base)
	if err != nil {
		return false, err
	}
	defer httpResp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(httpResp.Body, maxMessageBytes))
	if err != nil || httpResp.StatusCode != http.StatusOK || !isOKBody(body) && !hasNodeHeaders(httpResp.Header) {
		return false, err
	}
	c.verifiedAt.Store(base, time.Now())
	return true, nil
}
