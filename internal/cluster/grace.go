package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/timeutil"
)

// Grace implements a grace period, as in read-copy-update (RCU): Wait returns when all work that
// was in flight at the time of the call has finished. Code that keeps an object in memory in order
// to store it later must take a Hold before it reads the object. Tombstone reaping relies on this
// to know that no copy of a deleted value is still in transit.
//
// The zero Grace is ready to use. Hold may be called on a nil Grace, and then counts nothing.
type Grace struct {
	era    atomic.Uint64
	counts [2]atomic.Int64 // unreleased holds, indexed by the parity of their era
}

// Hold represents one operation that [Grace.Wait] has to wait for. It must be released exactly
// once.
type Hold struct{ count *atomic.Int64 }

// Hold registers an operation in flight. It never blocks.
func (g *Grace) Hold() Hold {
	if g == nil {
		return Hold{}
	}
	return Hold{&g.counts[g.era.Load()%2]}.Again()
}

// Again returns an additional hold that belongs to the same grace period as h, for handing the
// operation on to another goroutine or callback. h must not have been released yet.
func (h Hold) Again() Hold {
	if h.count != nil {
		h.count.Add(1)
	}
	return h
}

// Release marks the operation as finished.
func (h Hold) Release() {
	if h.count != nil {
		h.count.Add(-1)
	}
}

// gracePollInterval is how often Wait checks the counters. Polling keeps Release, which every
// request calls, down to one atomic addition.
const gracePollInterval = 10 * time.Millisecond

// Wait blocks until every hold that was taken before the call has been released, or until ctx is
// done.
//
// The era advances whenever the counter of the previous era is 0. Wait needs three advances,
// because the first one may be based on a value that another caller read before this call. The next
// two prove that each of the two counters has been 0 since the call.
func (g *Grace) Wait(ctx context.Context) error {
	for target := g.era.Load() + 3; ; {
		era := g.era.Load()
		if era >= target {
			return nil
		}
		if g.counts[(era+1)%2].Load() == 0 {
			g.era.CompareAndSwap(era, era+1)
			continue
		}
		if err := timeutil.Sleep(ctx, gracePollInterval); err != nil {
			return err
		}
	}
}
