package scan

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/concurrent"
)

// pageTime is the time after which a page ends, so that a range with few results still gets timely responses.
const pageTime = 50 * time.Millisecond

// A page that waits for the disk, or that has taken slowPageTime, frees its slot for other pages, unless
// its lane already has maxSlowPages such pages.
const (
	slowPageTime = 4 * pageTime
	maxSlowPages = 32
)

// maxQueueTime is below the default of Config.PageTimeout, so that a coordinator does not take a busy member for an
// unresponsive one.
const maxQueueTime = 4 * time.Second

var errBusy = errors.New("the node is busy with too many other lists or queries")

// A lane limits the pages of one kind that are built at once. Lists, queries and backups each have
// their own, so that a quick query does not wait behind the long pages of the others.
type lane struct {
	slots      chan struct{}
	slowSlots  chan struct{} // replaces slots for the slow pages
	waiting    atomic.Int64
	maxWaiting int64
}

func newLane(slots, maxWaiting int) *lane {
	return &lane{slots: make(chan struct{}, slots), slowSlots: make(chan struct{}, maxSlowPages), maxWaiting: int64(maxWaiting)}
}

// enter waits for a slot, which the caller must release. It returns errBusy if the queue is full or slow.
func (l *lane) enter(ctx context.Context) (*concurrent.Slot, error) {
	select {
	case l.slots <- struct{}{}:
	default:
		if err := l.awaitSlot(ctx); err != nil {
			return nil, err
		}
	}
	return concurrent.HoldSlot(l.slots, l.slowSlots, slowPageTime), nil
}

func (l *lane) awaitSlot(ctx context.Context) error {
	defer l.waiting.Add(-1)
	if l.waiting.Add(1) > l.maxWaiting {
		return errBusy
	}

	select {
	case l.slots <- struct{}{}:
		return nil
	case <-time.After(maxQueueTime):
		return errBusy
	case <-ctx.Done():
		return ctx.Err()
	}
}
