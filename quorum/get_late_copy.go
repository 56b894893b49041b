package quorum

import (
	"context"
	"time"

	"cartwheel/internal/base/valuesize"
	"cartwheel/vclock"
)

// Only an owner's memory can show that a sibling is a late copy of a replaced write (see
// vclock/late_copy.go), so the coordinator's own merge keeps such a sibling. A read that may have
// merged one therefore sends its result to the owners, and reads what they have kept.

const (
	// minLateCopyAge keeps the writes in flight on a busy key from causing further reads.
	minLateCopyAge = time.Second

	// One further read repairs the owners, and the next one sees the effect. A third read is needed
	// if the second has chosen other owners.
	maxLateCopyReads = 3
)

// noteLateCopies compares the object of a replica with the merge of the earlier replies.
func (g *getCore) noteLateCopies(replica *readReplica, o vclock.Object) {
	// A read does not repair a fallback node, so that node would never drop anything.
	replicaMayDrop := !replica.isFallback && o.MayFindLateCopy(g.object, g.lateBefore)
	othersMayDrop := g.object.MayFindLateCopy(o, g.lateBefore)
	if replicaMayDrop || othersMayDrop {
		g.mayHaveLateCopy = true
	}
}

// readWithoutLateCopies returns got, the successful result of r, without the siblings that the owners
// drop. If a further read fails, the result so far stands, because it has met the quorums.
func (c *Coordinator) readWithoutLateCopies(ctx context.Context, r GetRequest, got GetResult, deadline time.Duration) GetResult {
	r.RepairBefore = true
	r.AllowStub = false
	r.uncounted = true
	r.earlier = &got

	for range maxLateCopyReads {
		available := (deadline - c.peers.now()) / 2
		r.Timeout = min(available, optionalReadTime+valuesize.TransferTime(got.Object.ValueBytes()))
		r.spareTime = available - r.Timeout

		again, err := c.runRound(ctx, &r)
		if err != nil {
			break
		}

		got.Object = again.Object
		got.Did = again.Did
		if !again.mayHaveLateCopy {
			break
		}
	}
	return got
}
