package quorum

import (
	"context"
	"errors"

	"cartwheel/internal/data/crdt"
	"cartwheel/vclock"
)

// prepare performs the coordinator's own reads before a write (see [ReadReasons]), and decides whether another owner should
// coordinate the write.
func (p *putOp) prepare(ctx context.Context) (err error) {
	r, route := &p.request, &p.core.route
	hasID, isRemoval := r.RequestID != vclock.RequestID{}, r.Update != nil && r.Update.RequiresRead()
	// A last-write-wins put without an id reads too, because it must record the requests that it replaces.
	mayBeLate := (hasID || r.Lossy) && len(route.view.Replicas) > 1 && p.c.cfg.WasInterrupted()
	// The sender of a forwarded put has checked the replicas, but does not know whether this node was interrupted.
	if hasID && (mayBeLate && (p.replicasToReach() > 1 || p.chooseLocalSlot() < 0) ||
		p.mayForward && !r.HasReadMajority && (r.Attempt > 1 || p.appearsCutOff())) {
		err = p.checkReachability(ctx)
	}
	if err == nil && mayBeLate && !isRemoval {
		err = p.readBase(ctx, forInterruption)
	}
	p.passOn = err == nil && !p.isKnownOnlyFromMemory() && p.prefersAnotherOwner()
	switch appliesHere := r.Update != nil && !p.passOn && p.chooseLocalSlot() >= 0; {
	case err != nil:
		return err
	case isRemoval && (appliesHere || p.mustRead):
		return p.readBase(ctx, forRemoval)
	case p.mustRead, appliesHere && (r.Attempt > 1 || r.RequestID.IsLasting()):
		return p.readBase(ctx, forUpdate)
	}
	return nil
}

// planRead returns the plan for one of the put's reads.
func (p *putOp) planRead(why ReadReasons) ReadPlan {
	route := &p.core.route
	plan := PlanRead(why, &PlannedWrite{Options: p.request.Options, PerZone: route.isPerZone(), quorums: p.core.quorums, isLocal: route.localZone() != ""})
	plan.Key = p.request.Key
	return plan
}

// readBase reads the key, and merges the result into p.base.
func (p *putOp) readBase(ctx context.Context, why ReadReasons) error {
	r, plan := &p.request, p.planRead(why)
	if why == forRemoval {
		plan.Session = r.Update.Context
	} else if why == forInterruption {
		plan.RequestID = r.RequestID
	}
	got, err := plan.Run(ctx, p.c.runSessionGet, &r.Timeout)
	if _, ok := errors.AsType[*ZoneError](err); ok && why == forInterruption { // A zone has no owner of the key, or a member has no zone.
		plan.R = LevelAll
		got, err = plan.Run(ctx, p.c.runSessionGet, &r.Timeout)
	}
	if errors.Is(err, ErrSessionUnsatisfied) { // After a refusal, a node that has forwarded the update tries the next owner.
		return &RefusedError{Reason: Failed, Text: "the owner that coordinates the update cannot reach the writes that this session has seen"}
	} else if err != nil && (ctx.Err() != nil || !plan.Tolerates(err)) {
		return err
	}
	if why == forInterruption && r.Update != nil && crdt.HasRequest(got.Object, r.RequestID) {
		r.Attempt = max(r.Attempt, 2) // The base is not forwarded, so another coordinator must read the key too.
	}
	if p.base != nil {
		got.Object, _ = vclock.Merge(*p.base, got.Object)
	}
	p.base, p.inBase = &got.Object, p.inBase || got.Did
	return nil
}

// isKnownOnlyFromMemory reports whether a read has found another attempt of a plain put, which the key itself has forgotten.
// Such a put must not be forwarded, because the receiver would not learn of that attempt, and could apply the write again.
func (p *putOp) isKnownOnlyFromMemory() bool {
	id := p.request.RequestID
	return p.inBase && p.request.Update == nil && !p.base.HasRequest(id) && !p.base.Replaced(id)
}

// replicasToReach returns the larger of W and PW, but at most a majority, because readers find a write on a majority even
// if it has failed its quorum.
func (p *putOp) replicasToReach() int {
	return min(max(p.core.quorums.w, p.core.quorums.pw), len(p.core.route.owners)/2+1)
}

// appearsCutOff reports whether too few nodes are up and not known to be unresponsive.
func (p *putOp) appearsCutOff() bool {
	route, n := &p.core.route, 0
	for _, members := range [][]int{route.owners, route.fallbacks} {
		for _, m := range members {
			if route.isUp(m) && healthRank(route.view.Replicas[m]) < 2 {
				n++
			}
		}
	}
	return n < p.replicasToReach()
}

// checkReachability returns an error if a read reaches fewer replicas than replicasToReach.
func (p *putOp) checkReachability(ctx context.Context) error {
	plan := p.planRead(forReachability)
	got, err := plan.Run(ctx, p.c.runSessionGet, &p.request.Timeout)
	if !plan.Tolerates(err) {
		return err
	}
	reached, causes := got.Receipt.Replicas, got.timeoutCauses
	if e, ok := errors.AsType[*UnsatisfiedError](err); ok {
		causes = e.Causes
	}
	for _, cause := range causes { // A recovering replica, for example, refuses reads but accepts writes.
		if e, ok := errors.AsType[*RefusedError](cause); ok && e.Reason != Unreachable && e.Reason != StorageDown {
			reached++
		}
	}
	switch {
	case reached >= p.replicasToReach():
		return nil
	case !p.mayForward: // After a refusal, the sender tries the next owner.
		return &RefusedError{Reason: Failed, Text: "the node that coordinates the write was paused or cut off, and cannot reach the other replicas yet"}
	}
	t := writeTally{slots: len(p.core.route.owners), quorums: p.core.quorums, acks: reached, failed: len(p.core.route.owners) - reached}
	short := t.failedQuorum()
	return &UnsatisfiedError{Level: short.level, Got: short.got, Want: short.want, Receipt: got.Receipt, Causes: causes}
}
