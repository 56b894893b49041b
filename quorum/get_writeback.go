package quorum

import (
	"context"
	"math"
	"slices"
	"sync/atomic"
	"time"
)

// writeBack completes a read with RepairBefore during a membership change. The read has already
// stored its result on a quorum of the owners that serve reads now. Later reads may use the other
// placement, so writeBack stores the result on a quorum of those owners too. If the ring has
// changed since the read, writeBack repeats the read instead.
//
// For example, only n3 has "milk", and n4 is replacing n3. The read has repaired n2. Without the
// write-back, a read of n1 and n4 under the next ring version would miss "milk".
func (c *Coordinator) writeBack(ctx context.Context, r *GetRequest, g *getOp) (GetResult, error) {
	// Copy the route, because the read may still have calls in flight, and the last of them
	// releases the hold in the read's route.
	rt := g.core.route
	// The write-back is admitted as a new request. If the ring has changed, the key may have
	// different owners, so repeat the read in the remaining time.
	if err := c.startRequest(&rt); err == errRingChanged {
		retry := *r
		retry.Timeout = g.core.deadline - c.peers.now()
		return c.runRound(ctx, &retry)
	} else if err != nil {
		return GetResult{}, err
	}
	_, groups := rt.zoneGroups()
	err := c.writeToOtherPlacement(ctx, g, &rt, groups)
	c.stats.countResult(err)
	if err != nil && !r.Partial {
		return GetResult{Receipt: g.result.Receipt}, err
	}
	return g.result, err
}

// writeToOtherPlacement sends the result of a read to the owners in the other placement, and waits
// until enough of them have acknowledged it to satisfy the read's quorums, including a majority in
// each of the groups. It finishes the request that writeBack has started.
func (c *Coordinator) writeToOtherPlacement(ctx context.Context, g *getOp, rt *route, groups []zoneGroup) error {
	owners := len(g.core.route.other.owners)
	// The request finishes when this function has returned and the last reply has arrived.
	var remaining atomic.Int64
	remaining.Store(int64(owners) + 1)
	release := func() {
		if remaining.Add(-1) == 0 {
			c.finishRequest(rt)
		}
	}
	defer release()
	defer c.markResponded()
	replies := make(chan writeBackReply, owners) // buffered, so that late replies never block
	c.sendToOtherPlacement(g, func(w writeBackReply) {
		replies <- w
		release()
	})
	timedOut := time.After(g.core.deadline - c.peers.now())
	quorums, _ := g.core.options.resolveReadQuorums(math.MaxInt, owners) // the read has already validated the levels
	need := min(quorums.ownersNeeded(), owners)
	unsatisfied := &UnsatisfiedError{Level: "R", Want: need, Receipt: g.result.Receipt}
	acked := make([]int, 0, 8)
	for range owners {
		select {
		case w := <-replies:
			if w.err != nil {
				unsatisfied.Causes = append(unsatisfied.Causes, w.err)
				continue
			}
			acked = append(acked, w.member)
			short, result := tallyZones(groups, "R", func(owner int) outcome { return finalVote(slices.Contains(acked, owner)) })
			if result == quorumMet {
				short = shortfall{"R", len(acked), need}
			}
			if short.got >= short.want {
				return nil
			}
			unsatisfied.Got, unsatisfied.Want = short.got, short.want
		case <-timedOut:
			return ErrTimeout
		case <-ctx.Done():
			return contextError(ctx)
		case <-c.stop:
			return ErrClosed
		}
	}
	return unsatisfied
}

type writeBackReply struct {
	member int
	err    error
}

// sendToOtherPlacement sends the result of a read to each owner in the other placement, and calls
// done once per owner.
func (c *Coordinator) sendToOtherPlacement(g *getOp, done func(writeBackReply)) {
	to, object := &g.core.route, g.result.Object
	m := Merge{
		Target: to.target, Object: object, Encoded: c.encodeForMerge(object),
		Budget: max(0, g.core.deadline-c.peers.now()) + budgetSlack,
	}
	for _, member := range to.other.owners {
		if to.isForceRemoved(member) {
			done(writeBackReply{member, errForceRemoved})
			continue
		}
		m.Done = func(w WriteReply) { done(writeBackReply{member, w.Err}) }
		to.view.Replicas[member].Merge(m)
	}
}
