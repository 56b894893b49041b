package tracing

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"cartwheel/internal/base/timeutil"
)

const (
	maxAttempts    = 5
	initialBackoff = 750 * time.Millisecond // doubles with each retry, before jitter
	retryTimeout   = 30 * time.Second       // for all attempts of one batch; meanwhile, new spans fill the queue
)

// retryableError is an export failure that the OTLP specification considers transient.
type retryableError struct {
	error
	after time.Duration // from Retry-After; 0 without one
}

// classifyStatus wraps err in a retryableError if the response's status code is transient.
func classifyStatus(resp *http.Response, err error) error {
	switch resp.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
	default:
		return err
	}
	r, header := retryableError{error: err}, resp.Header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(header, 10, 32); err == nil {
		r.after = time.Duration(seconds) * time.Second
	} else if date, err := http.ParseTime(header); err == nil {
		r.after = time.Until(date)
	}
	return r
}

// classifyConnection wraps err in a retryableError if the connection failed or was closed without a
// response.
func classifyConnection(err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op != "remote error" || errors.Is(err, io.EOF) {
		return retryableError{error: err}
	}
	return err
}

// postWithRetries sends a batch like postBatch, and retries transient failures with a backoff,
// within maxAttempts and retryTimeout. It does not retry once the tracer is stopping.
func (t *Tracer) postWithRetries(ctx context.Context, batch []*Span) (accepted int, err error) {
	ctx, cancel := context.WithTimeout(ctx, retryTimeout)
	defer cancel()
	pauses := timeutil.NewBackoff(initialBackoff, retryTimeout, 1.0/3)
	for attempt := 1; ; attempt++ {
		accepted, err = t.postBatch(ctx, batch)
		r, again := errors.AsType[retryableError](err)
		if !again || attempt == maxAttempts {
			return accepted, err
		}
		select {
		case <-time.After(max(r.after, pauses.NextBackOff())):
		case <-ctx.Done():
			return accepted, err
		case <-t.stopping:
			return accepted, err
		}
	}
}
