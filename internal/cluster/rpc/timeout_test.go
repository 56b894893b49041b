package rpc

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// steadySender is the node "sender", whose responses arrive at a constant rate until their total is reached.
type steadySender struct {
	start                 time.Time
	bytesPerSecond, total int64
}

func (s steadySender) LargeResponseBytes(addr string) int64 {
	const earlier = 50_000_000
	if addr != "sender" {
		return earlier
	}
	return earlier + min(s.total, s.bytesPerSecond*int64(time.Since(s.start)/time.Second))
}

func TestTimeoutGrowsOnlyWhileLargeResponsesArrive(t *testing.T) {
	const base = 2 * time.Second
	for _, c := range []struct {
		name, called          string
		bytesPerSecond, total int64
		want                  time.Duration
	}{
		{"hung node", "sender", 0, 0, base},
		{"responses of another node", "other", 1e6, 8e6, base},
		{"large response", "sender", 1e6, 8e6, base + 16*time.Second},
		{"link below the lowest rate", "sender", 1e5, 8e6, base + 400*time.Millisecond},
		{"endless responses", "sender", 1e6, 1e12, base + MaxTimeoutGrowth},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				ctx, cancel := WithGrowingTimeout(t.Context(), base)
				defer cancel()
				countResponses(ctx, steadySender{start, c.bytesPerSecond, c.total}, c.called)

				<-ctx.Done()
				if got := time.Since(start); got != c.want || !errors.Is(ctx.Err(), context.DeadlineExceeded) {
					t.Errorf("the context ended after %v with %v, want a timeout after %v", got, ctx.Err(), c.want)
				}
			})
		})
	}
}

func TestCanceledGrowingTimeoutIsNoTimeout(t *testing.T) {
	ctx, cancel := WithGrowingTimeout(t.Context(), time.Hour)
	cancel()
	if !errors.Is(ctx.Err(), context.Canceled) {
		t.Errorf("got %v, want a cancellation", ctx.Err())
	}
}
