package tracing

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"time"
)

const (
	maxAttempts = 5
	firstPause  = time.Second      // doubles with each retry, before jitter
	retryWithin = 30 * time.Second // for all attempts of one batch; meanwhile, new spans fill the queue
)

// retryable is a failure that OTLP calls transient.
type retryable struct {
	error
	after time.Duration // from Retry-After; 0 without one
}

// classifyStatus marks err as retryable if the collector's response is.
func classifyStatus(resp *http.Response, err error) error {
	switch resp.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
	default:
		return err
	}
	r, header := retryable{error: err}, resp.Header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(header, 10, 32); err == nil {
		r.after = time.Duration(seconds) * time.Second
	} else if date, err := http.ParseTime(header); err == nil {
		r.after = time.Until(date)
	}
	return r
}

// classifyConnection marks err as retryable if the connection failed, or was closed without a response.
func classifyConnection(err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op != "remote error" || errors.Is(err, io.EOF) {
		return retryable{error: err}
	}
	return err
}

// postWithRetries sends a batch like post, and retries transient failures. It does not retry once the tracer is stopping.
func (t *Tracer) postWithRetries(ctx context.Context, batch []*Span) (taken int, err error) {
	ctx, cancel := context.WithTimeout(ctx, retryWithin)
	defer cancel()
	for attempt, pause := 1, firstPause; ; attempt, pause = attempt+1, 2*pause {
		taken, err = t.post(ctx, batch)
		r, again := errors.AsType[retryable](err)
		if !again || attempt == maxAttempts {
			return taken, err
		}
		select {
		case <-time.After(max(r.after, pause/2+rand.N(pause/2))):
		case <-ctx.Done():
			return taken, err
		case <-t.stopping:
			return taken, err
		}
	}
}
