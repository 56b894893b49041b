package web

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/testkit/longtest"
)

// pacedClient is a connection that delivers bytesPerSecond, until its read deadline is in the past.
type pacedClient struct {
	http.ResponseWriter
	bytesPerSecond int
	isInterrupted  atomic.Bool
}

func (p *pacedClient) SetReadDeadline(at time.Time) error {
	p.isInterrupted.Store(at.Before(time.Now()))
	return nil
}

func (p *pacedClient) Read(b []byte) (int, error) {
	n := min(len(b), p.bytesPerSecond/5)
	time.Sleep(time.Duration(n) * time.Second / time.Duration(p.bytesPerSecond))
	if p.isInterrupted.Load() {
		return 0, os.ErrDeadlineExceeded
	}
	return n, nil
}

type pacedUpload struct {
	size, bytesPerSecond int
	isChunked            bool
}

var (
	slowUpload = pacedUpload{size: valuesize.MaxLimit, bytesPerSecond: 320_000}
	fastUpload = pacedUpload{size: valuesize.MaxLimit, bytesPerSecond: 50_000_000}
)

func (u pacedUpload) send(ctx context.Context, rt *Router) error {
	client := &pacedClient{bytesPerSecond: u.bytesPerSecond}
	r := httptest.NewRequest("PUT", "/", io.LimitReader(client, int64(u.size)))
	if !u.isChunked {
		r.ContentLength = int64(u.size)
	}

	c := &Context{ResponseWriter: client, Op: OpPut, router: rt, ctx: ctx, start: time.Now(), Memory: rt.NewMemory()}
	defer c.Memory.Release()
	_, err := ReadBody(c, r, valuesize.MaxLimit)
	return err
}

// repeatDuring lets clients repeat the upload on the smallest node while f runs, and counts the results.
func (u pacedUpload) repeatDuring(t *testing.T, clients int, f func(t *testing.T, rt *Router)) (finished, interrupted int64) {
	synctest.Test(t, func(t *testing.T) {
		rt := NewRouter(Config{MaxBodyBytes: smallestBodyBudget})
		var running sync.WaitGroup
		defer running.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()

		var successes, interruptions atomic.Int64
		for i := range clients {
			running.Go(func() {
				time.Sleep(time.Duration(i) * 171 * time.Millisecond)
				for ctx.Err() == nil {
					if err := u.send(ctx, rt); err == nil {
						successes.Add(1)
					} else if errors.Is(err, errSlowUpload) {
						interruptions.Add(1)
					}
				}
			})
		}

		f(t, rt)
		finished, interrupted = successes.Load(), interruptions.Load()
	})
	return finished, interrupted
}

func TestSlowUploadsDoNotInterruptEachOther(t *testing.T) {
	longtest.Heavy(t)
	wait := func(*testing.T, *Router) { time.Sleep(145 * time.Second) }
	for u, percent := range map[pacedUpload]int64{
		slowUpload: 100,
		{size: 3_000_000, bytesPerSecond: 100_000, isChunked: true}: 66, // Waiting steps take a third of the budget.
	} {
		few, _ := u.repeatDuring(t, 3, wait)
		many, interrupted := u.repeatDuring(t, 12, wait)
		t.Logf("%+v: three clients finished %d uploads, and twelve finished %d", u, few, many)
		if few < 12 || 100*many < percent*few || interrupted > 0 {
			t.Errorf("too few uploads have finished, or %d were interrupted", interrupted)
		}
	}
}

func TestSlowUploadsAndFastOnesBothFinish(t *testing.T) {
	longtest.Heavy(t)
	short := pacedUpload{size: 100_000, bytesPerSecond: fastUpload.bytesPerSecond}
	finished, _ := slowUpload.repeatDuring(t, 12, func(t *testing.T, rt *Router) {
		for end := time.Now().Add(110 * time.Second); time.Now().Before(end); {
			time.Sleep(7 * time.Second)

			start := time.Now()
			if err := short.send(t.Context(), rt); err != nil || time.Since(start) > 10*time.Millisecond {
				t.Errorf("a short upload got %v after %v", err, time.Since(start))
			}
			if err := fastUpload.send(t.Context(), rt); err != nil {
				t.Errorf("a fast upload got %v after %v", err, time.Since(start))
			}
		}
	})
	if finished < 8 {
		t.Errorf("only %d slow uploads have finished", finished)
	}
}

// These clients would need over two minutes, so they must give way even to a slow upload.
func TestSlowUploadsReplaceStalledOnes(t *testing.T) {
	stalled := pacedUpload{size: valuesize.MaxLimit, bytesPerSecond: 60_000}
	_, interrupted := stalled.repeatDuring(t, 3, func(t *testing.T, rt *Router) {
		time.Sleep(20 * time.Second)
		if err := slowUpload.send(t.Context(), rt); err != nil {
			t.Error(err)
		}
	})
	if interrupted == 0 {
		t.Error("no upload was interrupted")
	}
}
