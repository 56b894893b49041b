package feed

import (
	"cmp"
	"maps"
	"slices"

	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// phase is how far a cursor is on the way to forgetting its losses, and that keys once had fewer owners. A new loss, a
// change of the ring or of n_val, and a recovering member all send it back to phaseNone.
// The numbers are part of the cursor's format.
type phase uint8

const (
	phaseNone phase = iota
	// In phaseComparing, each position's mark is the member's time at which the cluster was seen to be stable. The cursor
	// waits until anti-entropy has compared all replicas since then.
	phaseComparing
	// In phaseReading, each mark is the end of the member's log after those comparisons. The cursor has to reach it.
	phaseReading
)

// losses returns the number of lost logs that have not been forgotten.
func (c *cursor) losses() int {
	n := c.lostMembers
	for _, p := range c.positions {
		if p.lost {
			n++
		}
	}
	return n
}

// toleratedLosses returns how many logs may be lost with n owners per key. A majority has logged each acknowledged write.
func toleratedLosses(n int) int { return (n - 1) / 2 }

// countOwners returns the number of owners per key, of which a majority has logged each acknowledged write. With local
// writes, only the owners in one zone count. zone is that of the cursor. While N changes, the lower N counts.
func countOwners(r *ring.Ring, bucket props.Properties, zone string) int {
	owners := r.EffectiveN(bucket.NVal)
	// An even number has the same majority as the next odd number, for which toleratedLosses is exact.
	limitTo := func(inZone int) { owners = min(owners, inZone/2*2+1) }
	bucket.PerZone = r.Replication().PerZone // The properties may belong to another ring.
	if zone != "" {
		limitTo(coverage.FewestOwners(r, bucket.NVal, zone))
	} else if bucket.HasLocalWrites() {
		if name, inZone := coverage.SmallestZone(r, bucket.NVal); name != "" {
			limitTo(inZone)
		}
	}
	if other := r.Also(); other != nil && other.Replication() != r.Replication() {
		owners = min(owners, other.EffectiveN(bucket.NVal))
		if other.Replication().PerZone && !bucket.Consistent {
			for _, inZone := range coverage.ByZone(r, other.Owners(0, bucket.NVal), r.Stage() == ring.StageCopying) {
				limitTo(len(inZone))
			}
		}
	}
	return owners
}

// updateOwners records the current number of owners per key, and reports whether that number has changed. For a new or
// decoded cursor, it must be called before updateMembers.
func (c *cursor) updateOwners(owners int) (isChanged bool) {
	if c.owners == 0 { // The cursor is new or comes from version 0.6, so only its members limit the owners.
		members := 0
		for _, p := range c.positions {
			if hasLeft := p.closed && !p.lost; !hasLeft {
				members++
			}
		}
		c.owners = min(owners, max(1, members))
		c.fewestOwners = c.owners
	}
	if owners == c.owners {
		return false
	}
	c.owners, c.fewestOwners, c.phase = owners, min(c.fewestOwners, owners), phaseNone
	return true
}

// hasGainedOwners reports whether writes after the cursor may be in fewer logs than a new write would be.
func (c *cursor) hasGainedOwners() bool { return c.fewestOwners < c.owners }

func (c *cursor) markLost(p *position) { p.lost, c.phase = true, phaseNone }

// newCursor returns a cursor for the members of r, none of whose positions is known.
func newCursor(r *ring.Ring) *cursor {
	c := &cursor{ringVersion: r.Version(), removed: len(r.Document().Removed)}
	for _, m := range r.Members() {
		c.positions = append(c.positions, position{member: idOf(m.UUID), unknown: true, closed: m.Dead, lost: true})
	}
	c.sortPositions()
	return c
}

func (c *cursor) sortPositions() {
	slices.SortFunc(c.positions, func(a, b position) int { return cmp.Compare(a.member, b.member) })
}

// start sets the position of a new cursor to the end of a member's log. The log of a member that is refilling its store
// stays lost, because it leaves out the writes that the member is getting back.
func (c *cursor) start(member memberID, resp *pollResponse) {
	*c.find(member) = position{member: member, log: resp.log, sequence: resp.end, closed: resp.closed, lost: resp.refilling}
}

// droppedJoiners holds the members that were removed while they were still joining, each with the ring version that has removed
// it. No reader needs their logs, because every write also had its quorum among the current owners. The map is never modified.
type droppedJoiners map[memberID]uint64

// withStep returns d with the joining members of previous that its direct successor next has removed.
func (d droppedJoiners) withStep(previous, next *ring.Ring) droppedJoiners {
	all := droppedJoiners{}
	maps.Copy(all, d)
	for _, m := range previous.Members() {
		if _, stays := next.Index(m.UUID); !stays && m.Status == ring.StatusJoining {
			all[idOf(m.UUID)] = next.Version()
		}
	}
	return all
}

// updateMembers adapts the cursor to a newer ring. A new member is read from the beginning of its log. A member that has
// been removed or force-removed is a loss, unless its log was read until it closed, or it is among the dropped joiners.
func (c *cursor) updateMembers(r *ring.Ring, dropped droppedJoiners) {
	if r.Version() <= c.ringVersion {
		return
	}
	doc := r.Document()
	if doc.SetsReplication() && r.Version() >= c.ringVersion+twoChanges {
		c.fewestOwners = 1
	}
	removed := len(doc.Removed)
	// Every other removal counts at first, also that of a member that has come and gone since the cursor's ring.
	lost := removed - c.removed
	for _, version := range dropped {
		if c.ringVersion < version && version <= r.Version() {
			lost--
		}
	}
	c.lostMembers += max(0, lost)
	positions := make([]position, 0, len(r.Members()))
	for i, m := range r.Members() {
		p := c.positionFor(r, i, position{member: idOf(m.UUID)})
		if known := c.find(p.member); known != nil {
			p = *known
		}
		if m.Dead && !p.closed {
			p.closed, p.lost = true, true
		}
		positions = append(positions, p)
	}
	for _, old := range c.positions {
		isMember := slices.ContainsFunc(positions, func(p position) bool { return p.member == old.member })
		if !isMember && old.closed && !old.lost && dropped[old.member] == 0 {
			c.lostMembers = max(0, c.lostMembers-1)
		}
	}
	c.ringVersion, c.removed, c.positions, c.phase = r.Version(), removed, positions, phaseNone
	c.sortPositions()
}

// followLog applies the start of a member's response to its position. It reports whether the reader has had to skip a part
// of the log, so that the entries that it has fetched earlier are void.
func (c *cursor) followLog(p *position, resp *pollResponse) (skipped bool) {
	if p.log = resp.log; !resp.skipped {
		return false
	}
	p.sequence, p.unknown = resp.start, false
	c.markLost(p)
	return true
}

// observeRepair advances the phase, given the members' responses, which are indexed like the positions and may be nil. They
// must have been requested after the previous call, and the cursor's ring must have no membership change in progress.
func (c *cursor) observeRepair(responses []*pollResponse) {
	allCompared := c.phase == phaseComparing
	for i, p := range c.positions {
		if p.foreign {
			continue
		}
		resp := responses[i]
		if resp == nil || resp.recovering || resp.ringVersion != c.ringVersion || resp.log != p.log || p.unknown {
			c.phase = phaseNone
			return
		}
		if c.phase == phaseComparing && resp.now < p.mark {
			// The member's clock was set back, and may need hours to reach the mark again.
			c.phase = phaseNone
			return
		}
		allCompared = allCompared && resp.comparedSince > p.mark
	}
	switch {
	case allCompared || c.losses() == 0: // Without a loss, anti-entropy has nothing to add to the logs.
		c.phase = phaseReading
		for i, resp := range responses {
			if resp != nil {
				c.positions[i].mark = resp.end
			}
		}
	case c.phase == phaseNone:
		c.phase = phaseComparing
		for i, resp := range responses {
			if resp != nil {
				c.positions[i].mark = resp.now
			}
		}
	}
}

// forgetLosses forgets all losses and all earlier numbers of owners if the cursor has completed phaseReading.
func (c *cursor) forgetLosses() {
	if c.phase != phaseReading || slices.ContainsFunc(c.positions, func(p position) bool { return p.sequence < p.mark }) {
		return
	}
	c.phase, c.lostMembers, c.fewestOwners = phaseNone, 0, c.owners
	for i := range c.positions {
		c.positions[i].lost = false
	}
}

// mayForgetWith reports whether the losses of c may be forgotten together with those of o, which must be comparable. That
// is not the case if o has started to forget before the latest loss of c may have happened.
func (c *cursor) mayForgetWith(o *cursor) bool {
	if c.losses() == 0 {
		return true
	}
	return c.phase != phaseNone && c.phase == o.phase && c.ringVersion == o.ringVersion &&
		slices.EqualFunc(c.positions, o.positions, func(a, b position) bool { return a.mark <= b.mark })
}
