package quorum

import (
	"context"
	"errors"
	"time"

	"cartwheel/vclock"
)

// maxPrecheckTime limits how long a precheck waits for replicas before the write is refused.
const maxPrecheckTime = time.Second

// A precheck is a read that verifies that enough replicas are reachable before a write is stored.
// It prevents a replaced value from being resurrected, as in this sequence:
//
//  1. n1 is partitioned from the other nodes. It stores a write, but fails to reach the quorum.
//  2. The client retries the write on n2 with the same request id.
//  3. Another client replaces the value on n2.
//  4. The partition heals, and n1 brings the first value back.
//
// A put runs the precheck if it is a retry, or if it has a request id and this node appears to be
// partitioned.

// needsPrecheck reports whether the put must check with a read that enough replicas are reachable
// before it writes. That is the case for a retry, and if too few nodes appear to be responsive. A
// forwarded put needs no precheck, because its sender has already made that decision. Neither does
// a put without a request id, because it cannot be retried.
func (p *putOp) needsPrecheck() bool {
	if !p.mayForward || p.request.RequestID == (vclock.RequestID{}) {
		return false
	}
	// The put is a retry, or too few nodes appear to be reachable.
	return p.request.Attempt > 1 || p.countResponsive(p.core.route.owners)+p.countResponsive(p.core.route.fallbacks) < p.precheckQuorum()
}

// precheckQuorum returns the number of replicas that the precheck must reach. That is the larger of
// W and PW, but at most a majority, because readers find a write on a majority even if it has
// failed its quorum.
//
// For example, the result is 2 for W=3 with three owners, because any read of two owners finds a
// write that two owners have.
func (p *putOp) precheckQuorum() int {
	return min(max(p.core.quorums.w, p.core.quorums.pw), len(p.core.route.owners)/2+1)
}

// countResponsive returns how many of the members are up and not known to be unresponsive.
func (p *putOp) countResponsive(members []int) (n int) {
	for _, m := range members {
		if p.core.route.isUp(m) && healthRank(p.core.route.view.Replicas[m]) < 2 {
			n++
		}
	}
	return n
}

// precheck reads the key with the write's quorums, and returns an UnsatisfiedError if too few
// replicas are reachable. A replica that refuses the read counts as reachable if it could still
// accept the write. The time of the precheck is deducted from the put's timeout.
func (p *putOp) precheck(ctx context.Context) error {
	r := GetRequest{Key: p.request.Key, Options: p.request.Options, votesOnly: true}
	// A replica that replies to the read is also available to acknowledge the write.
	r.R, r.PR, r.RepairBefore = Level(p.core.quorums.w), Level(p.core.quorums.pw), false
	switch route := &p.core.route; {
	case p.request.WritesLocally():
		r.R = LevelLocalQuorum
	case route.isPerZone() && route.localZone() == "":
		r.R = LevelEachQuorum
	}
	r.Timeout = min(r.Timeout/2, maxPrecheckTime)
	startedAt := p.c.peers.now()
	got, err := p.c.runGet(ctx, &r)
	p.request.Timeout -= p.c.peers.now() - startedAt
	unsatisfied, isUnsatisfied := errors.AsType[*UnsatisfiedError](err)
	// Either enough replicas have replied, or the read has failed for a reason that also applies to
	// the write.
	if !isUnsatisfied && !errors.Is(err, ErrTimeout) {
		return err
	}
	reached := got.Receipt.Replicas
	causes := r.timeoutCauses
	if isUnsatisfied {
		causes = unsatisfied.Causes
	}
	for _, cause := range causes {
		// A refusal proves that the node is reachable. For example, a recovering replica
		// refuses reads but accepts writes.
		if e, ok := errors.AsType[*RefusedError](cause); ok && e.Reason != Unreachable && e.Reason != StorageDown {
			reached++
		}
	}
	if reached >= p.precheckQuorum() {
		return nil
	}
	// Nothing was written. Report the number of reachable replicas in the same form as a failed
	// write does.
	t := writeTally{slots: len(p.core.route.owners), quorums: p.core.quorums, acks: reached, failed: len(p.core.route.owners) - reached}
	short := t.failedQuorum()
	return &UnsatisfiedError{Level: short.level, Got: short.got, Want: short.want, Receipt: got.Receipt, Causes: causes}
}
