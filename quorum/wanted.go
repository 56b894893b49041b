package quorum

import (
	"context"
	"errors"
	"math"
	"time"

	"cartwheel/internal/base/valuesize"
)

// A request fails without its quorums. It may also want more owners than it needs, through
// Options.WantedR and Options.WantedW. It then waits for those owners for as long as they respond,
// and otherwise succeeds with Receipt.FellShort. A delete needs rw, and wants its bucket's r and w,
// so that it overlaps with every other request. See docs/decisions/0057.

const (
	// maxWantedTime limits the wait for an owner that shows signs of life but does not reply, as with
	// a hung disk. Distant owners and large values get more.
	maxWantedTime = 2 * time.Second

	// Wanted owners get only a share of the timeout, so that they cannot make the request fail. A
	// forwarded write must also respond before its sender tries the next owner.
	wantedReadShares  = 3
	wantedWriteShares = minForwardShares + 1
)

// among returns the number that a wanted level stands for. That number may exceed the owners.
func (l Level) among(owners int) int {
	count, _ := l.resolve("", math.MaxInt, owners) // An invalid level wants no owner.
	return count
}

// wantsWiderRead reports whether a read with WantedR would include a read with R, and more owners.
func (c *Coordinator) wantsWiderRead(r *GetRequest) bool {
	if r.WantedR == 0 || r.R == LevelAll || r.R == LevelLocalQuorum {
		return false
	}

	// If the route or the quorums are invalid, the read itself reports that.
	route, err := c.routeForRequest(r.Key, r.N)
	if err != nil {
		return false
	}
	needed, err := route.resolveRead(&r.Options)
	if err != nil {
		return false
	}

	groups, _ := route.zoneGroups()
	switch {
	case groups != nil:
		return r.WantedR == LevelAll // No number implies a majority in every zone.
	case r.WantedR == LevelEachQuorum:
		return true
	case r.WantedR == LevelAll && route.localZone() != "":
		return true
	}
	return r.WantedR.among(len(route.owners)) > needed.r
}

// runWantedGet is like runGet, but first tries to read the wanted owners. If too few of them reply,
// an ordinary read decides whether the request succeeds, and adds to what the first read has found.
func (c *Coordinator) runWantedGet(ctx context.Context, r *GetRequest) (GetResult, error) {
	if !c.wantsWiderRead(r) {
		return c.runGet(ctx, r)
	}

	// The hold spans both reads. Otherwise a value could be deleted and reaped before it is repaired.
	defer c.cfg.Grace.Hold().Release()
	deadline := c.peers.now() + r.Timeout + r.spareTime

	wide := r.widened()
	found, err := c.runGet(ctx, &wide)
	hasWantedOwners := err == nil && found.Receipt.HasOwnerMajority()
	if hasWantedOwners && !r.needsMoreValues(found) {
		return found, nil
	}
	if ctx.Err() != nil {
		return GetResult{}, contextError(ctx)
	}
	if errors.Is(err, ErrQuotaExceeded) { // The caller waits for memory, and tries again.
		return GetResult{}, err
	}

	remaining := deadline - c.peers.now()
	needed := *r
	needed.Timeout = min(r.Timeout, remaining)
	needed.spareTime = remaining - needed.Timeout
	needed.earlier = &found

	got, err := c.runGet(ctx, &needed)
	got.Receipt.FellShort = !hasWantedOwners
	return got, err
}

// needsMoreValues reports whether notfound_ok=false may require owners that the wider read has not heard.
func (r *GetRequest) needsMoreValues(found GetResult) bool {
	hasEveryOwner := found.Receipt.Primaries == found.Receipt.N
	allHaveKey := found.Unanimous && !found.Object.Missing()
	return !r.NotFoundOK && !hasEveryOwner && !allHaveKey
}

// widened returns the read of the wanted owners, which uses whichever replies arrive.
func (r GetRequest) widened() GetRequest {
	share := (r.Timeout + r.spareTime) / wantedReadShares
	r.Timeout = min(share, maxWantedTime+valuesize.TransferTime(r.WantedBytes))
	r.spareTime = share - r.Timeout

	r.R = r.WantedR
	r.Sloppy = false
	r.NotFoundOK = true // An owner that lacks the key has taken part too.
	r.Partial = true
	r.W = 1 // After one reply, a partial read waits for no owner that is down or unresponsive.
	r.AllowStub = false
	r.uncounted = true
	return r
}

// wantedAcks is the state of a put that wants more owners than it needs. The zero value wants none.
type wantedAcks struct {
	count int           // how many acknowledgements by owners the put wants
	slots int           // putCore.slots[:slots] are the owners that count
	until time.Duration // when the put stops waiting for them
}

// wantedAcks returns what a write with these options and quorums wants on this route.
func (r *route) wantedAcks(o *Options, needed writeQuorums) wantedAcks {
	if o.WantedW == 0 {
		return wantedAcks{}
	}

	slots := len(r.owners)
	includesOtherZones := o.WantedW == LevelAll && r.zones != nil && !o.WritesLocally()
	if includesOtherZones {
		slots = r.zones.readOwners
	}

	count := o.WantedW.among(slots)
	wantsMoreOfOther := r.other != nil && o.WantedW.among(len(r.other.owners)) > r.other.quorums.w
	if count <= needed.w && !wantsMoreOfOther {
		return wantedAcks{}
	}
	return wantedAcks{count: count, slots: slots}
}

// want makes a put that starts now wait for the owners that its options want.
func (p *putCore) want(o *Options, now time.Duration) {
	p.wanted = p.route.wantedAcks(o, p.quorums)
	if p.wanted.count == 0 {
		return
	}

	wait := maxWantedTime + p.route.view.LongestRoundTrip(p.route.writeOwners())
	p.wanted.until = now + min(wait, p.timeout/wantedWriteShares)
}

// lacksWantedAcks reports whether fewer owners than wanted have acknowledged the write.
func (p *putCore) lacksWantedAcks() bool {
	missing := p.wanted.count
	for _, s := range p.slots[:p.wanted.slots] {
		if s.primary == ackReceived {
			missing--
		}
	}
	return missing > 0
}

// wantedAcksDue returns the time until which a put that has met its quorums keeps waiting. During a
// membership change, readers may use either placement, so the put waits for the owners of both.
func (p *putCore) wantedAcksDue(now time.Duration) (due time.Duration) {
	isSatisfied := !p.lacksWantedAcks() && p.route.other == nil
	if p.wanted.count == 0 || isSatisfied {
		return 0
	}

	for i := range p.slots {
		s := &p.slots[i]
		counts := i < p.wanted.slots || p.route.hasVote(i)
		isReplaced := s.lastMember != s.owner
		isFailing := s.down || healthRank(p.route.view.Replicas[s.owner]) == 2

		if counts && s.primary == ackPending && !isReplaced && !isFailing {
			due = max(due, p.unresponsiveAt(s, now))
		}
	}
	return min(due, p.wanted.until)
}

// dropUnusedWants removes the wanted levels that would have no effect on the node to which the put
// is forwarded, and reports whether any level remains.
func (p *putOp) dropUnusedWants() (hasWants bool) {
	r := &p.request
	if p.core.route.wantedAcks(&r.Options, p.core.quorums).count == 0 {
		r.WantedW = 0
	}

	// Only an update reads the values on the node that stores it.
	if r.Update == nil || !p.c.wantsWiderRead(&GetRequest{Key: r.Key, Options: r.Options}) {
		r.WantedR = 0
	}
	return r.WantedR != 0 || r.WantedW != 0
}
