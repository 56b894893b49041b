package quorum

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/vclock"
)

// A repeat is stored only if a read of a majority of the owners has found the write, or has proved that their replicas
// do not include it. The proof needs PutRequest.Since. See docs/design/causality.md#retries.

const (
	// A replica has a short gap in its memory whenever one message overtakes another, so a repeat reads more than once.
	maxRepeatReads  = 3
	repeatReadPause = 10 * time.Millisecond
)

var errForgotten = &RefusedError{
	Reason: Forgotten, Text: "an earlier attempt of this write may have been applied, and the owners no longer remember the writes of that time",
}

// repeatSearch holds the facts about a repeat's search for an earlier attempt.
type repeatSearch struct {
	hasFound      bool // the key or an owner knows the request id
	isUntouched   bool // the key exists, and has had no write since the first attempt was sent
	mayHaveReaped bool // a reaping round may have removed the record that had the write
	keyRemembers  bool // the key itself shows the ids of all its writes since then
	ownerHasDoubt bool // an owner may include writes of that time whose ids its memory lacks
}

// mayRepeatWrite reports whether storing the repeat could apply its write a second time.
func (s repeatSearch) mayRepeatWrite() bool {
	switch {
	case s.hasFound, s.isUntouched:
		return false
	case s.mayHaveReaped:
		return true
	}
	return !s.keyRemembers && s.ownerHasDoubt
}

// hasDoubt reports whether a replica may have forgotten the write. A replica with the same object can vouch for it.
func (g *getCore) hasDoubt() bool {
	return slices.ContainsFunc(g.replicas, func(c readReplica) bool {
		vouches := func(other readReplica) bool {
			return other.state == stateFound && !other.mayHaveForgotten && other.digest == c.digest
		}
		return c.mayHaveForgotten && !slices.ContainsFunc(g.replicas, vouches)
	})
}

// readForRepeat looks for an earlier attempt on a majority of the owners. If too few of them reply, its error is a
// refusal after which the receiving node tries the next candidate, which may reach more owners.
func (p *putOp) readForRepeat(ctx context.Context) error {
	earlierBase := p.base
	for range maxRepeatReads {
		plan := p.planRead(forRepeat)
		plan.RequestID = p.request.RequestID
		plan.since = p.sinceForPeers()

		if err := p.readBase(ctx, plan); err != nil {
			text := fmt.Sprintf("another node may have stored the write, and too few owners replied to repeat it safely (%v); try again later", err)
			return &RefusedError{Reason: Failed, Text: text}
		}
		if plan.since == 0 || !p.describeSearch().mayRepeatWrite() {
			p.provenSince = plan.since
			p.dropBaseOfNewDelete(earlierBase)
			return nil
		}

		time.Sleep(repeatReadPause)
		p.request.Timeout -= repeatReadPause
	}
	return errForgotten
}

// mayHaveForgottenAlone reports whether the remaining owner may have applied a retry that needs no majority. If no
// owner replies, the retry proceeds. See isTimedRetry.
func (p *putOp) mayHaveForgottenAlone(ctx context.Context) bool {
	if p.sinceForPeers() == 0 {
		return false
	}

	plan := p.planRead(forRepeat)
	plan.R, plan.RequestID, plan.since = 1, p.request.RequestID, p.request.Since
	return p.readBase(ctx, plan) == nil && p.describeSearch().mayRepeatWrite()
}

// dropBaseOfNewDelete keeps a delete from merging the values that the search has read, which a full disk would refuse.
func (p *putOp) dropBaseOfNewDelete(earlierBase *vclock.Object) {
	if p.request.Deleted && !p.mustRead && !p.describeSearch().hasFound {
		p.base = earlierBase
	}
}

// describeSearch collects the results of the reads for a repeat.
func (p *putOp) describeSearch() repeatSearch {
	r, o := &p.request, *p.base
	s := repeatSearch{
		isUntouched:   !o.Missing() && o.LatestTime().Wall().UnixMilli() < r.Since,
		mayHaveReaped: p.c.cfg.MayHaveReaped(r.Key, p.core.route.target.Partition, r.Since),
		ownerHasDoubt: p.ownerHasDoubt,
	}

	if r.Update != nil {
		s.hasFound = p.inBase || crdt.HasRequest(o, r.RequestID)
		s.keyRemembers = crdt.RemembersUpdatesSince(o, r.Since)
	} else {
		s.hasFound = p.inBase || o.HasRequest(r.RequestID) || o.Replaced(r.RequestID)
		s.keyRemembers = o.RemembersWritesSince(r.Since)
	}
	return s
}

// sinceForPeers returns PutRequest.Since, or 0 while a member runs the PreviousRelease, which rejects that field.
func (p *putOp) sinceForPeers() int64 {
	if p.request.Since == 0 || p.c.cfg.HasPreviousRelease() {
		return 0
	}
	return p.request.Since
}

// isTimedRetry reports whether the client's retry is stored like a repeat. While most owners are down, a write that
// accepts one replica has chosen availability instead, and asks only the remaining owner.
func (p *putOp) isTimedRetry() bool {
	if !p.mayForward || p.request.Since == 0 {
		return false
	}

	route, responsive := &p.core.route, 0
	for _, owner := range route.owners {
		if route.isUp(owner) && !route.isFailing(owner) {
			responsive++
		}
	}
	return responsive > len(route.owners)/2 || p.replicasToReach() > 1
}

// sinceOfRepeat returns the Since of this node's own repeats, given the time for which the node has had the put.
func (p *putOp) sinceOfRepeat(elapsed time.Duration) int64 {
	if p.c.cfg.HasPreviousRelease() {
		return 0
	}
	if p.request.Since != 0 {
		return p.request.Since
	}
	return p.core.route.view.Clock.Now().Add(-elapsed - vclock.ClientClockMargin).UnixMilli()
}
