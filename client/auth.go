package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"time"
)

// Sentinel errors for clusters that use TLS and tokens. Use them with [errors.Is].
var (
	// ErrUnauthenticated means that the token is missing or invalid (401).
	ErrUnauthenticated = errors.New("client: no valid token")
	// ErrForbidden means that the token does not permit the request (403).
	ErrForbidden = errors.New("client: the token does not allow this")
	// ErrTLSRequired means that the client used http, but the endpoint requires https (426, or 400
	// from a TLS port).
	ErrTLSRequired = errors.New("client: the endpoint requires https")
	// ErrRateLimited means that the server's rate limit rejected the request (429), including any
	// retries.
	ErrRateLimited = errors.New("client: rate limit exceeded")
	// ErrTLS means that the TLS handshake failed at every endpoint that was tried. Either one side
	// rejected the other's certificate, or the endpoint uses plain HTTP. The error also matches
	// ErrUnreachable, and wraps the error from crypto/tls.
	ErrTLS = errors.New("the TLS handshake failed")
)

// Denied reports whether err was caused by the client's token or TLS settings, so that retrying the
// call will not help. Such an error matches [ErrUnauthenticated], [ErrForbidden], [ErrTLSRequired]
// or [ErrTLS].
func Denied(err error) bool {
	return errors.Is(err, ErrUnauthenticated) || errors.Is(err, ErrForbidden) || errors.Is(err, ErrTLSRequired) || errors.Is(err, ErrTLS)
}

// isHandshakeRejected reports whether one side deliberately aborted the TLS handshake. In that
// case, the server has not read the request.
func isHandshakeRejected(err error) bool {
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok || errors.Is(err, http.ErrSchemeMismatch) {
		return true
	}
	for ; err != nil; err = errors.Unwrap(err) {
		// crypto/tls exports no type for the alerts that it receives, so match their text. Other
		// alerts can arrive after the server has read the request.
		if op, ok := err.(*net.OpError); ok && op.Op == "remote error" {
			alert := op.Err.Error()
			return strings.Contains(alert, "certificate") || strings.Contains(alert, "protocol version")
		}
	}
	return false
}

// waitRetryAfter waits for the delay that a 429 response asks for, but at least one second, plus
// jitter. It returns true if the caller should retry, even if ctx was canceled meanwhile. It
// returns false immediately if the delay would exceed the deadline of ctx or Config.Timeout.
func (c *Client) waitRetryAfter(ctx context.Context, resp *response) bool {
	d := max(parseRetryAfter(resp.header.Get("Retry-After")), time.Second)
	d += rand.N(d / 2) // jitter, so that rejected callers do not retry together
	if deadline, ok := ctx.Deadline(); d > cmp.Or(c.cfg.Timeout, defaultTimeout) || ok && d >= time.Until(deadline) {
		return false
	}
	select {
	case <-time.After(d):
	case <-ctx.Done(): // the next attempt returns the context's error
	}
	return true
}
