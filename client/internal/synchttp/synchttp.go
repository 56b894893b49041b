// Package synchttp sends small HTTP/1.1 requests from the calling goroutine. An http.Transport passes each request to one
// goroutine and receives the response from another, which costs more CPU time than the request itself.
//
// A [Pool] complements an http.Transport. It sends the same bytes and follows the same rules for retries, but handles only
// the common case. For any other request, [Pool.Do] returns [ErrUnsupported], and the caller uses the transport.
//
// The Go client imports this package, so it must use only the standard library.
package synchttp

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
)

// ErrUnsupported means that nothing was sent, and that the request needs net/http. That is the case if the request is large
// or invalid, has a header that affects the protocol, has an httptrace.ClientTrace or needs a proxy. It is also the case
// if the pool is closed, and on systems other than Unix.
var ErrUnsupported = errors.New("synchttp: the request needs net/http")

// NotSentError wraps the error of a request that cannot have reached the server.
type NotSentError struct{ Err error }

func (e NotSentError) Error() string { return e.Err.Error() }
func (e NotSentError) Unwrap() error { return e.Err }

// Field is one line of a request's header.
type Field struct{ Name, Value string }

// Do sends a request and waits for the header of its response. target is the escaped path and query that follow the pool's
// base URL. Do sorts header in place. It neither follows redirects nor decompresses, and the response has no Request.
//
// The caller must close the response's body, which is not safe for concurrent use. ctx applies until then. An error other
// than ErrUnsupported is a *url.Error, which a [NotSentError] may wrap.
func (p *Pool) Do(ctx context.Context, method, target string, header []Field, body []byte) (*http.Response, error) {
	if !p.isSupported() || p.isClosed() || httptrace.ContextClientTrace(ctx) != nil || !isPlainRequest(method, target, header, body) {
		return nil, ErrUnsupported
	}
	maybeSent := false
	for {
		c, err := p.acquire(ctx)
		if err != nil {
			return nil, p.requestError(method, target, maybeSent, causeOr(ctx, err))
		}
		c.requestBytes = appendRequest(c.requestBytes[:0], p.base, method, target, header, body)
		resp, reached, err := c.roundTrip(ctx, method)
		if err == nil {
			return resp, nil
		}
		maybeSent = maybeSent || reached != nothingWritten
		if !c.reused || !mayResend(method, reached) {
			return nil, p.requestError(method, target, maybeSent, causeOr(ctx, err))
		}
	}
}

// progress says how far a request got on one connection.
type progress int

const (
	nothingWritten progress = iota
	requestStarted
	responseStarted
)

// mayResend reports whether a request that failed on a reused connection may be repeated on another connection. The server
// has probably closed the connection as idle, but it may also have executed the request.
func mayResend(method string, reached progress) bool {
	isRead := method == http.MethodGet || method == http.MethodHead
	return reached == nothingWritten || reached == requestStarted && isRead
}

// requestError wraps err as an http.Client does, and marks the error of a request that was not sent.
func (p *Pool) requestError(method, target string, maybeSent bool, err error) error {
	err = &url.Error{Op: method[:1] + strings.ToLower(method[1:]), URL: p.base.String() + target, Err: err}
	if maybeSent {
		return err
	}
	return NotSentError{err}
}

// causeOr returns the cause of ctx if ctx is done, because err then only reports the closed connection.
func causeOr(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
