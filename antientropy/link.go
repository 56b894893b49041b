package antientropy

import (
	"context"
	"math"
	"sync"
	"time"
)

// maxLinkDelay is how much longer than a round trip a page may take before it counts as queued.
const maxLinkDelay = 100 * time.Millisecond

// A linkWindow limits the pages that a session has requested from another zone at one time.
//
// The throttle cannot protect a slow link between zones, because clients with local quorums do not
// wait for that link. Their writes still have to cross it, behind every page that is in flight. The
// window therefore starts with one page, and grows only while the pages do not queue.
type linkWindow struct {
	slots chan struct{} // holds a token for each page in flight, and for each withheld slot

	mu        sync.Mutex
	withheld  int
	roundTrip time.Duration // the duration of the fastest request
}

// newLinkWindow returns a window that can grow to the given number of pages.
func newLinkWindow(pages int) *linkWindow {
	w := &linkWindow{slots: make(chan struct{}, pages), withheld: pages - 1, roundTrip: math.MaxInt64}
	for range w.withheld {
		w.slots <- struct{}{}
	}
	return w
}

// call makes a request. If its response is a page, the request first waits for a slot. w may be nil.
func (w *linkWindow) call(ctx context.Context, isPage bool, request func() ([]byte, error)) ([]byte, error) {
	if w == nil {
		return request()
	}

	if isPage {
		select {
		case w.slots <- struct{}{}:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}

	start := time.Now()
	response, err := request()
	w.finish(isPage, time.Since(start), err == nil)
	return response, err
}

// finish records the duration of a request. After a page, it shrinks or grows the window by one slot.
func (w *linkWindow) finish(isPage bool, took time.Duration, hasSucceeded bool) {
	w.mu.Lock()
	defer w.mu.Unlock()

	if hasSucceeded {
		w.roundTrip = min(w.roundTrip, took)
	}
	if !isPage {
		return
	}

	hasQueued := took-w.roundTrip > maxLinkDelay
	if hasQueued && w.withheld < cap(w.slots)-1 {
		w.withheld++
		return
	}

	<-w.slots
	if !hasQueued && w.withheld > 0 {
		w.withheld--
		<-w.slots
	}
}
