package scan

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
)

// A sorted page must seek in all of its partitions, which can take longer than Config.PageTimeout on
// a slow disk. While a coordinator waits, it therefore asks the member how long the page has been
// idle, and counts the timeout from the page's last progress. A frozen member does not respond, and a
// page on a hung disk stays idle, so neither gains time.

// pollsPerTimeout is how often a coordinator asks during one Config.PageTimeout.
const pollsPerTimeout = 5

// idleEndpoint takes an encoded page request, and returns the result of [Server.IdleTime].
var idleEndpoint = rpc.Endpoint[[]byte, time.Duration]{
	Kind: cluster.KindRangeIdle, Data: rpc.NoObjects, Request: rpc.Bytes(), Response: rpc.JSON[time.Duration](),
}

var errNoProgress = errors.New("the node has made no progress with such a page")

// activePage is a page that is being built. Its methods are safe for concurrent use, and do nothing
// if the page is nil.
type activePage struct {
	request    []byte
	slot       *concurrent.Slot
	start      time.Time
	progressAt atomic.Int64 // nanoseconds after start, or 0
}

// noteProgress records that a read of the store has returned.
func (a *activePage) noteProgress() {
	if a != nil {
		a.progressAt.Store(int64(time.Since(a.start)))
	}
}

// noteDiskWait lets another page use the CPU.
func (a *activePage) noteDiskWait() {
	if a != nil {
		a.slot.Yield()
	}
}

// activePages holds one page for each slot in use.
type activePages struct {
	mu    sync.Mutex
	pages []*activePage
}

func (a *activePages) add(page *activePage) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.pages = append(a.pages, page)
}

func (a *activePages) remove(page *activePage) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.pages = slices.DeleteFunc(a.pages, func(other *activePage) bool { return other == page })
}

// IdleTime returns the time since the page for an encoded request last made progress. It fails if no
// such page is being built, or if the page has made no progress yet. Pages for equal requests wait
// for the same blocks, so the oldest page stands for all of them.
func (s *Server) IdleTime(request []byte) (time.Duration, error) {
	s.active.mu.Lock()
	defer s.active.mu.Unlock()

	for _, page := range s.active.pages {
		progressAt := time.Duration(page.progressAt.Load())
		if progressAt > 0 && bytes.Equal(page.request, request) {
			return time.Since(page.start) - progressAt, nil
		}
	}
	return 0, errNoProgress
}

// extendWhileProgressing postpones the growing timeout of ctx while the member works on the request.
// The caller must call stop, which waits for any poll to end.
func (c *Coordinator) extendWhileProgressing(ctx context.Context, member string, request []byte) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	interval := c.cfg.PageTimeout / pollsPerTimeout
	done := make(chan struct{})

	timer := time.AfterFunc(interval, func() {
		defer close(done)
		for {
			askedAt := time.Now()
			// After an error, the timeout stays as it is, and the page's own request reports the failure.
			if idle, err := idleEndpoint.Call(ctx, c.cfg.Call, member, request); err == nil {
				rpc.PostponeTimeout(ctx, askedAt.Add(c.cfg.PageTimeout-idle))
			}
			if timeutil.Sleep(ctx, interval) != nil {
				return
			}
		}
	})

	return func() {
		cancel()
		if !timer.Stop() {
			<-done
		}
	}
}
