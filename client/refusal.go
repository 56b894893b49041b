package client

import (
	"context"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"time"
)

// Errors of clusters with TLS and tokens, to match with errors.Is.
var (
	ErrUnauthenticated = errors.New("client: no valid token")                // 401
	ErrForbidden       = errors.New("client: the token does not allow this") // 403
	ErrTLSRequired     = errors.New("client: the endpoint requires https")   // 426, or 400 from a port of TLS
	ErrRateLimited     = errors.New("client: rate limit exceeded")           // 429, also after the retries
	// ErrTLS says that no endpoint and the client agreed on TLS: one side refused the other's certificate, or the
	// endpoint speaks plain HTTP. Such an error matches ErrUnreachable too, and wraps that of crypto/tls.
	ErrTLS = errors.New("the TLS handshake failed")
)

// Denied reports whether err comes from the client's token or TLS settings. Repeating the call does not help then.
func Denied(err error) bool {
	return errors.Is(err, ErrUnauthenticated) || errors.Is(err, ErrForbidden) || errors.Is(err, ErrTLSRequired) || errors.Is(err, ErrTLS)
}

// handshakeRefused reports whether one side ended the TLS handshake on purpose. The server has read no request then.
func handshakeRefused(err error) bool {
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok || errors.Is(err, http.ErrSchemeMismatch) {
		return true
	}
	for ; err != nil; err = errors.Unwrap(err) {
		// crypto/tls exports no type for the alerts that it receives. Other alerts may come after a request was read.
		if op, ok := err.(*net.OpError); ok && op.Op == "remote error" {
			alert := op.Err.Error()
			return strings.Contains(alert, "certificate") || strings.Contains(alert, "protocol version")
		}
	}
	return false
}

// awaitTurn waits as long as an answer of 429 asks for, and reports whether it did. It does not begin a wait that
// outlasts ctx or Config.Timeout.
func (c *Client) awaitTurn(ctx context.Context, rep *reply) bool {
	d := max(parseRetryAfter(rep.header.Get("Retry-After")), time.Second)
	d += rand.N(d / 2) // callers that were refused together do not return together
	if deadline, ok := ctx.Deadline(); d > c.cfg.Timeout || ok && d >= time.Until(deadline) {
		return false
	}
	select {
	case <-time.After(d):
	case <-ctx.Done(): // the next attempt reports it
	}
	return true
}
