package quorum

import (
	"context"
	"sync/atomic"
	"time"
)

// confirm completes a read with RepairBefore while owners change. What it answers is on enough of the owners that reads
// ask now. Later reads ask those in the other placement, so it has to be on enough of them as well.
//
// For example, n3 alone has "milk", and n4 is to take the place of n3. The read has sent "milk" to n2. A read of n1 and n4
// would miss it in the next version of the ring.
func (c *Coordinator) confirm(ctx context.Context, r *GetRequest, g *get) (GetResult, error) {
	// Calls of the read may still be under way, and the last one releases the hold in its route. So this request has a copy.
	at := g.core.route
	// The read has its answer. If the ring has changed since, others are to be asked, in the time that is left.
	if err := c.begin(&at); err == errOtherRing {
		again := *r
		again.Timeout = g.core.deadline - c.peers.now()
		return c.get(ctx, &again)
	} else if err != nil {
		return GetResult{}, err
	}
	err := c.storeInOther(ctx, g, &at)
	c.stats.count(err)
	if err != nil {
		return GetResult{Receipt: g.result.Receipt}, err
	}
	return g.result, nil
}

// storeInOther brings what a read has found to the owners in the other placement, and returns nil when as many have it as
// the levels of the read ask for. It ends the request that confirm has begun.
func (c *Coordinator) storeInOther(ctx context.Context, g *get, at *route) error {
	owners := len(g.core.route.other.owners)
	// The request ends with its answer or with the last reply, whichever comes later.
	var open atomic.Int64
	open.Store(int64(owners) + 1)
	end := func() {
		if open.Add(-1) == 0 {
			c.end(at)
		}
	}
	defer end()
	defer c.answered()
	replies := make(chan WriteReply, owners) // room for all: a reply after the last one needed must not block
	c.sendToOther(g, func(w WriteReply) {
		replies <- w
		end()
	})
	timeUp := time.After(g.core.deadline - c.peers.now())
	levels, _ := g.core.options.readLevels(owners) // the read has resolved them before
	short := &UnsatisfiedError{Level: "R", Want: min(levels.most(), owners), Receipt: g.result.Receipt}
	for range owners {
		select {
		case w := <-replies:
			if w.Err != nil {
				short.Causes = append(short.Causes, w.Err)
			} else if short.Got++; short.Got == short.Want {
				return nil
			}
		case <-timeUp:
			return ErrTimeout
		case <-ctx.Done():
			return contextError(ctx)
		case <-c.stop:
			return ErrClosed
		}
	}
	return short
}

// sendToOther sends what a read has found to the owners in the other placement. done is called once for each.
func (c *Coordinator) sendToOther(g *get, done func(WriteReply)) {
	to, object := &g.core.route, g.result.Object
	m := Merge{
		Target: to.target, Object: object, Encoded: object.Append(make([]byte, 0, object.Size())),
		Budget: max(0, g.core.deadline-c.peers.now()) + budgetSlack, Done: done,
	}
	for _, member := range to.other.owners {
		if to.dead(member) {
			done(WriteReply{Err: errDead})
			continue
		}
		to.view.Replicas[member].Merge(m)
	}
}
