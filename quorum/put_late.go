package quorum

import (
	"context"
	"errors"

	"cartwheel/internal/data/crdt"
	"cartwheel/vclock"
)

// A node that wakes up after a pause or a network partition finds requests whose senders have long since repeated them
// elsewhere. Its own replica knows neither those attempts nor the writes that followed. For a while, the node therefore
// merges what a majority of the owners have before it applies a write. See docs/decisions/0047.

// mayBeLate reports whether the put must catch up with the other owners first. A last-write-wins put does so even without a
// request id, because it must record the requests that it replaces. A late attempt could otherwise overwrite it.
func (p *putOp) mayBeLate() bool {
	return (p.request.RequestID != vclock.RequestID{} || p.request.Lossy) && len(p.core.route.view.Replicas) > 1 && p.c.cfg.WasInterrupted()
}

// catchUp reads the key into p.base, and deducts the time from the put's timeout. It fails only if the put could not reach
// its own quorums either. The caller must hold Config.Grace until the put has been admitted.
func (p *putOp) catchUp(ctx context.Context) error {
	needsOthers := p.precheckQuorum() > 1 || p.chooseLocalSlot() < 0
	if p.needsPrecheck() || needsOthers && p.request.RequestID != (vclock.RequestID{}) {
		err := p.precheck(ctx)
		if _, unsatisfied := errors.AsType[*UnsatisfiedError](err); unsatisfied && !p.mayForward {
			// After a refusal, the sender tries the next owner.
			return &RefusedError{Reason: Failed, Text: "the node that coordinates the write was paused or cut off, and cannot reach the other replicas yet"}
		} else if err != nil {
			return err
		}
	}
	if p.request.Update != nil && p.request.Update.RequiresRead() {
		return nil // A partial result must not take the place of readBase.
	}
	r := GetRequest{Key: p.request.Key, RequestID: p.request.RequestID, Partial: true, uncounted: true, Options: Options{
		N: p.request.N, R: LevelQuorum, W: Level(p.core.quorums.w), NotFoundOK: true, Lossy: p.request.Lossy,
		Timeout: min(p.request.Timeout/2, maxPrecheckTime),
	}}
	if route := &p.core.route; route.localZone() != "" || route.isPerZone() {
		r.R = LevelEachQuorum // The other attempt may have gone to another zone.
	}
	startedAt := p.c.peers.now()
	// Without a majority, the put goes on with the replies that have arrived, because w=1 and sloppy quorums must stay available.
	got, err := p.c.runGet(ctx, &r)
	if _, ok := errors.AsType[*ZoneError](err); ok { // A zone has no owner of the key, or a member has no zone.
		r.R = LevelAll
		got, err = p.c.runGet(ctx, &r)
	}
	if err != nil && (ctx.Err() != nil || errors.Is(err, ErrOverloaded)) {
		return err
	}
	p.request.Timeout -= p.c.peers.now() - startedAt
	p.base, p.inBase = &got.Object, got.Did
	if p.request.Update != nil && crdt.HasRequest(got.Object, p.request.RequestID) {
		p.request.Attempt = max(p.request.Attempt, 2) // The base is not forwarded, so another coordinator must read the key too.
	}
	return nil
}

var errLateAttempt = &RefusedError{Reason: Failed, Text: "another attempt of this write has already been applied and replaced, " +
	"so this late attempt was not stored"}

// isKnownOnlyFromMemory reports whether catchUp has found another attempt of a plain put, which the key itself has forgotten.
// Such a put must not be forwarded, because the receiver would not learn of that attempt, and could apply the write again.
func (p *putOp) isKnownOnlyFromMemory() bool {
	id := p.request.RequestID
	return p.inBase && p.request.Update == nil && !p.base.HasRequest(id) && !p.base.Replaced(id)
}
