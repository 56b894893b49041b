package cluster

import (
	"context"
	"sync/atomic"
	"time"
)

// Grace tells when all the work that was under way at some moment has ended, like the grace period of RCU. Whatever keeps
// an object in memory, to store it somewhere later, has a Hold from before it reads the object.
//
// The zero Grace is ready. A nil Grace counts nothing.
type Grace struct {
	era    atomic.Uint64
	counts [2]atomic.Int64 // holds, by the parity of their era
}

// Hold is one piece of work under way. It is released once.
type Hold struct{ count *atomic.Int64 }

// Hold begins a piece of work. It never blocks.
func (g *Grace) Hold() Hold {
	if g == nil {
		return Hold{}
	}
	return Hold{&g.counts[g.era.Load()%2]}.Again()
}

// Again returns a further hold that is as old as h, which must not have been released.
func (h Hold) Again() Hold {
	if h.count != nil {
		h.count.Add(1)
	}
	return h
}

// Release ends the piece of work.
func (h Hold) Release() {
	if h.count != nil {
		h.count.Add(-1)
	}
}

// gracePoll is how often Wait looks. Polling keeps Release, which every request calls, at one addition.
const gracePoll = 10 * time.Millisecond

// Wait returns when every hold from before the call was released, or with the error of ctx.
//
// An era ends when the other counter is 0. The first one may end by what another caller saw before this call. The next
// two then prove that each counter was 0 since.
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
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(gracePoll):
		}
	}
}
