package quorum

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"cartwheel/internal/base/valuesize"
)

// A fallback node completes a quorum only if the owners cannot. A request that has met its quorums
// with fallback nodes therefore wants the same quorums from the owners alone, in the sense of
// wanted.go. Otherwise a single cut link could make a read stale, although R+W>N:
//
//  1. n1 cannot reach n2, so it stores a hint on its neighbour n4. With n1 itself, that meets W=2.
//  2. The write is still on its way to the distant n3, and a read of n2 and n3 misses it.
//
// With this rule, n1 waits for n3. If its timeout ends that wait, the request fails. See docs/design/quorums.md#outvoted-owners.

const (
	// ownerPatience is how long an owner may stay silent beyond Config.HintAfter and its round trip.
	// It covers TCP's retransmissions. A PUT that reads first can wait twice, so a longer time would
	// use up the two seconds that many clients allow.
	ownerPatience = 500 * time.Millisecond
)

// errWaitCutShort is the timeout of a read that outvoted owners could still have completed.
var errWaitCutShort = fmt.Errorf("%w while it waited for a late owner", ErrTimeout)

// acceptsAnyReplica reports whether the request prefers speed to any overlap, as "eventual" does.
func (o *Options) acceptsAnyReplica() bool { return o.R == 1 && o.W == 1 }

// ownerVotes counts the owners of one quorum.
type ownerVotes struct{ replied, awaited int }

// areWorthAwaiting reports whether the owners have not met the quorum, but still can.
func (v ownerVotes) areWorthAwaiting(quorum int) bool {
	return v.replied < quorum && v.replied+v.awaited >= quorum
}

// isFailing reports whether the member's circuit breaker is open.
func (r *route) isFailing(member int) bool {
	return healthRank(r.view.Replicas[member]) == peerUnresponsive
}

// hasOutvotedOwners reports whether fallback nodes have replied in place of owners that can still
// complete the read's quorums.
func (g *getCore) hasOutvotedOwners() bool {
	hasReplied := func(c readReplica) bool { return c.state == stateFound || c.state == stateNotFound }
	fallbacks := g.replicas[len(g.route.owners):]
	if !slices.ContainsFunc(fallbacks, hasReplied) || g.votesOnly || g.options.acceptsAnyReplica() {
		return false
	}

	var votes ownerVotes
	for i := range g.route.owners {
		owner := &g.replicas[i]
		hasHadItsTime := g.now >= g.unresponsiveAt(i)+ownerPatience && owner.state != stateIdle
		hasHadItsChance := (hasHadItsTime || owner.state == stateFailed) && !g.route.view.isReconnecting()

		switch s := g.summarizeSlot(i); {
		case s.ownerReplied():
			votes.replied++
		case !hasHadItsChance && g.route.mayReply(int(owner.member)):
			votes.awaited++
		}
	}
	return votes.areWorthAwaiting(g.quorums.r)
}

// addOutvotedOwners reads the owners alone, after a round in which fallback nodes were faster. If the
// owners do not complete the quorums in time, got and firstErr stand. Only a partial round can have
// such an error. The read fails if its timeout has ended the wait, unless it may miss owners.
func (c *Coordinator) addOutvotedOwners(ctx context.Context, r *GetRequest, got GetResult, firstErr error, times readTimes) (GetResult, error) {
	now := c.peers.now()
	available := times.latest - now
	precedesWrite := r.writeTimeout > 0
	if precedesWrite {
		elapsed := now - times.start
		timeForWrite := max(writeTimeFactor*elapsed, forwardRoundTrips*got.farthestOwner)
		available = r.writeTimeout - elapsed - timeForWrite
	}
	if r.mayMissOwners {
		available /= 2 // The write proceeds without the owners, and may have to wait for them too.
	}

	found, wasCutShort, err := c.readOwnersAlone(ctx, r, got, available)
	if ctx.Err() != nil || errors.Is(err, ErrQuotaExceeded) {
		return found, err
	}

	// The wait comes out of the spare time first, because a session may still need the read's own time.
	waited := c.peers.now() - now
	r.Timeout = min(r.Timeout+waited, times.latest-times.start)

	if wasCutShort && !r.mayMissOwners {
		if !r.uncounted {
			c.stats.countResult(ErrTimeout)
		}
		return GetResult{Receipt: got.Receipt}, errWaitCutShort
	}

	if err != nil {
		// A write's receipt does not show the replicas of its read, so the write must warn. It already
		// does so after an error.
		got.Receipt.FellShort = precedesWrite && firstErr == nil

		got.hasWaitedInVain = waited >= ownerPatience && !wasCutShort

		// With RepairBefore, the result may hold only what a quorum has stored.
		hasUsableObject := !got.Object.IsStub() && !found.Object.Missing() && !r.RepairBefore
		if hasUsableObject {
			got.Unanimous = got.Unanimous && found.Object.Equal(got.Object)
			got.Object = found.Object
			got.Did = found.Did
		}
		return got, firstErr
	}

	// The round has not merged the stub, and the fastest owners may have missed its write.
	if got.Object.IsStub() && found.Object.Digest() != got.Object.Digest() {
		found.Unanimous = false
		if got.Object.Clock.Descends(found.Object.Clock) {
			found.Object = got.Object
		}
	}

	found.Unanimous = found.Unanimous && got.Unanimous
	found.Receipt.Stale = max(found.Receipt.Stale, got.Receipt.Stale)
	found.mayHaveLateCopy = found.mayHaveLateCopy || got.mayHaveLateCopy

	// The fallback nodes still count towards node_confirms.
	if r.NodeConfirms != 0 && got.Receipt.Replicas > found.Receipt.Replicas {
		found.Receipt.Replicas = got.Receipt.Replicas
		found.Receipt.Fallbacks = got.Receipt.Replicas - found.Receipt.Primaries
	}

	// A partial read without notfound_ok needs more than R owners to learn that the key is missing.
	if found.Object.Missing() && !r.NotFoundOK {
		return found, firstErr
	}
	return found, nil
}

// ofOwnersAlone returns the round of addOutvotedOwners.
func (r GetRequest) ofOwnersAlone(got *GetResult, available time.Duration) GetRequest {
	limit := 2 * ownerPatience // An owner sends its digest, and then its object.
	if r.RepairBefore {
		limit += ownerPatience
	}

	size := max(r.WantedBytes, got.Object.ValueBytes())
	owners := r.furtherRound(got, limit+valuesize.TransferTime(size), available)
	owners.asksAllOwners = true
	owners.patience = ownerPatience
	owners.NodeConfirms = 0 // Only R matters for the overlap, and the owners may be too few for more.

	// A stub cannot be merged, so the round starts without it.
	owners.AllowStub = got.Object.IsStub()
	if owners.AllowStub {
		owners.earlier = nil
	}
	return owners
}

// prefersOwners reports whether a put that starts now also waits for outvoted owners.
func (p *putOp) prefersOwners() bool {
	o := &p.request.Options
	expectsNoOwner := p.hasWaitedInVain && !p.core.route.view.isReconnecting()
	return o.Sloppy && !o.acceptsAnyReplica() && !expectsNoOwner
}

// outvotedAcksDue returns the time until which a put that has met its quorums waits for the owners in
// whose place hints have voted. Readers may use either placement of a membership change, or only one
// zone, so each of those quorums counts by itself.
func (p *putCore) outvotedAcksDue(now time.Duration) time.Duration {
	hasHint := func(s writeSlot) bool { return s.hinted || s.nextHint == ackReceived }
	if !p.prefersOwners || !slices.ContainsFunc(p.slots, hasHint) {
		return 0
	}

	due := p.quorumDue(p.route.owners, max(p.quorums.w, p.quorums.dw), now)
	if other := p.route.other; other != nil {
		due = max(due, p.quorumDue(other.owners, max(other.quorums.w, other.quorums.dw), now))
	}
	for _, group := range slices.Concat(p.route.zoneGroups()) {
		due = max(due, p.quorumDue(group.owners, len(group.owners)/2+1, now))
	}
	return due
}

// quorumDue returns the time until which the put waits for a quorum among the given owners, or 0.
func (p *putCore) quorumDue(owners []int, quorum int, now time.Duration) time.Duration {
	var votes ownerVotes
	due := time.Duration(math.MaxInt64)

	for i := range p.slots {
		s := &p.slots[i]
		isExpected := s.primary == ackPending && p.route.mayReply(s.owner)
		overdueAt := p.overdueAt(s, now)

		switch {
		case !slices.Contains(owners, s.owner):
		case s.primary == ackReceived:
			votes.replied++
		case p.deservesNewCall(s), isExpected && p.route.view.isReconnecting():
			votes.awaited++
			due = min(due, now+askAgainInterval)
		case isExpected && now < overdueAt:
			votes.awaited++
			due = min(due, overdueAt) // The put then decides again.
		}
	}

	if !votes.areWorthAwaiting(quorum) {
		return 0
	}
	return due
}

// overdueAt returns when the put stops waiting for an outvoted owner. A large object gets more time
// for as long as the owner shows signs of life.
func (p *putCore) overdueAt(s *writeSlot, now time.Duration) time.Duration {
	roundTrip := p.route.view.RoundTripTo(s.owner)
	transfer := p.transferTime + roundTrip*flightsFor(p.objectBytes)

	sentAt := max(p.sentAt, s.askAgainAt-askAgainInterval)
	heardAt := max(sentAt, p.route.lastHeardFrom(s.owner, now))
	return min(heardAt, sentAt+transfer) + p.hintAfter + ownerPatience + roundTrip
}
