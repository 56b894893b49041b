package ring

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// A Change describes a membership change that an operator has requested. It identifies members by
// UUID.
type Change struct {
	Join  []Member         // new members; a member with Tokens set replaces the member with that UUID
	Leave []string         // members that leave after handing over their data
	Dead  []string         // members to force-remove; see [Member]
	Place map[string]Place // new weights and zones

	Replication Replication // the cluster's new N, or zero
}

// MovesData reports whether c does more than force-remove members.
func (c Change) MovesData() bool {
	return len(c.Join)+len(c.Leave)+len(c.Place) > 0 || c.Replication != Replication{}
}

// Begin returns the next version of d, which starts the membership change c. It fails if d has a
// stage or a member with StatusLeft. Members that were force-removed earlier also leave with this
// change. Begin also fails if c names an unknown member, or if the result would be invalid.
//
// A change in which n4 joins and n1 leaves goes through these documents:
//
//	version  stage      n4       n1       reads go to  writes go to
//	7        none       -        member   n1 n2 n3     n1 n2 n3
//	8        copying    joining  leaving  n1 n2 n3     n1 n2 n3 n4
//	9        switching  joining  leaving  n2 n3 n4     n1 n2 n3 n4
//	10       none       member   left     n2 n3 n4     n2 n3 n4
//	11       none       member   removed  n2 n3 n4     n2 n3 n4
func (d Document) Begin(c Change) (Document, error) {
	if d.Stage != StageNone || d.hasLeftMember() {
		return Document{}, fmt.Errorf("ring: another membership change is in progress")
	}
	next := d.nextVersion()
	next.Stage = StageCopying
	if c.Replication != d.CurrentReplication() {
		next.NextReplication = cmp.Or(c.Replication, d.NextReplication) // An invitation has already set the next N.
	}
	for _, uuids := range [][]string{c.Leave, c.Dead, slices.Sorted(maps.Keys(c.Place))} {
		for _, uuid := range uuids {
			m := next.findMember(uuid)
			if m == nil {
				return Document{}, fmt.Errorf("ring: there is no member %.80q", uuid)
			}
			m.Next = c.Place[uuid]
			m.Dead = m.Dead || slices.Contains(c.Dead, uuid)
			if slices.Contains(c.Leave, uuid) {
				m.Status = StatusLeaving
			}
		}
	}
	next.removeMembers(func(m Member) bool { return m.Dead && m.Status == StatusJoining })
	for i := range next.Members {
		if m := &next.Members[i]; m.Dead {
			m.Status = StatusLeaving
		}
	}
	for _, m := range c.Join {
		next.addJoining(m)
	}
	if err := next.Validate(); err != nil {
		return Document{}, fmt.Errorf("ring: the change would produce an invalid ring: %w", err)
	}
	return next.canonicalCopy(), nil
}

// addJoining adds m as a joining member. If m.Tokens is the UUID of a member, m inherits that
// member's tokens. If that member is force-removed and has m's name, it is renamed to its UUID.
func (d *Document) addJoining(m Member) {
	m.Status, m.Next, m.Dead = StatusJoining, Place{}, false
	if old := d.findMember(m.Tokens); old != nil {
		m.Tokens = old.tokenUUID()
	}
	// A replacement may reuse the name of the force-removed member. Names must be unique, so the
	// old member is renamed to its UUID until it has left.
	for i, old := range d.Members {
		if old.Dead && old.Name == m.Name && old.tokenUUID() == m.Tokens {
			d.Members[i].Name = old.UUID
		}
	}
	d.Members = append(d.Members, m)
}

// Substitute returns the next version of d, in which m replaces the joining member with the UUID
// lost and inherits its tokens. The change in progress continues with m. Substitute fails in
// StageSwitching, because reads then rely on the next owners.
func (d Document) Substitute(lost string, m Member) (Document, error) {
	next := d.nextVersion()
	old := next.findMember(lost)
	if old == nil || old.Status != StatusJoining || d.Stage == StageSwitching {
		return Document{}, fmt.Errorf("ring: there is no joining member %.80q that can be replaced at this stage", lost)
	}
	m.Tokens = old.tokenUUID()
	next.removeMembers(func(m Member) bool { return m.UUID == lost })
	next.addJoining(m)
	return next.canonicalCopy(), next.Validate()
}

// Invite is like Begin, but returns a document without a stage, which only announces the joining
// members. The owners do not change, so no request depends on the new members before they have
// received the ring. Call Begin with an empty Change afterwards.
func (d Document) Invite(c Change) (Document, error) {
	next, err := d.Begin(c)
	next.Stage = StageNone
	return next, err
}

// Invites reports whether d has joining members but no stage, like a document that Invite returned.
func (d Document) Invites() bool {
	return d.Stage == StageNone && slices.ContainsFunc(d.Members, func(m Member) bool { return m.Status == StatusJoining })
}

// Advance is [Document.AdvanceFor] for a cluster in which all buckets follow N.
func (d Document) Advance() (next Document, open bool) { return d.AdvanceFor(nil) }

// AdvanceFor returns the next document of the membership change in progress, or false if there is no
// such change. See [Document.Begin] for the sequence. The change is rolled back instead if all next
// owners were force-removed, or if [Document.MustRollBackFor] is true for the n_vals.
func (d Document) AdvanceFor(nVals []int) (next Document, open bool) {
	mustRollBack := d.MustRollBackFor(nVals)
	switch {
	case d.Stage != StageNone && !d.hasLiveMember(Member.isNextOwner):
		// All next owners were force-removed, so roll the change back. That is safe because the
		// current owners have received every write in both stages.
		return d.rolledBack(), true
	case d.Stage == StageCopying && mustRollBack:
		return d.rolledBack(), true
	case mustRollBack:
		// Reads must return to the current owners before the next owners stop receiving writes.
		next = d.nextVersion()
		next.Stage = StageCopying
		return next, true
	case d.Stage == StageCopying:
		next = d.nextVersion()
		next.Stage = StageSwitching
		return next, true
	case d.Stage == StageSwitching:
		next = d.nextVersion().withChangeApplied()
		next.Stage = StageNone
		// Force-removed members have no data to hand over, so remove them immediately.
		next.removeMembers(func(m Member) bool { return m.Status == StatusLeft && m.Dead })
		return next, true
	case d.hasLeftMember():
		next = d.nextVersion()
		next.removeMembers(func(m Member) bool { return m.Status == StatusLeft })
		return next, true
	}
	return Document{}, false
}

// GiveUp returns the next version of d, in which the given members are force-removed (Dead). It is
// allowed in any stage, because it does not send reads to different owners. GiveUp fails if a UUID
// is unknown, or if no owner would be left.
//
// A force-removed member leaves with the next change, and until then another node can replace it. A
// joining member is removed immediately in StageCopying, because no read relies on its replicas
// yet.
func (d Document) GiveUp(uuids ...string) (Document, error) {
	next := d.nextVersion()
	for _, uuid := range uuids {
		m := next.findMember(uuid)
		if m == nil {
			return Document{}, fmt.Errorf("ring: there is no member %.80q", uuid)
		}
		m.Dead = true
	}
	if !next.hasLiveMember(Member.isOwner) && !next.hasLiveMember(Member.isNextOwner) {
		return Document{}, fmt.Errorf("ring: cannot force-remove all owners, because no member would be left to own the data")
	}
	if d.Stage == StageCopying {
		next.removeMembers(func(m Member) bool { return m.Dead && m.Status == StatusJoining })
	}
	return next, next.Validate()
}

// Cancel returns the next version of d, in which the change in progress is rolled back. It returns
// false if there is no change, if all current owners are force-removed, or if the change has
// reached StageSwitching, where reads rely on the next owners. The joining members are removed
// permanently, so they cannot come back with the data that they have copied.
func (d Document) Cancel() (next Document, possible bool) {
	if d.Stage != StageCopying && !d.Invites() || !d.hasLiveMember(Member.isOwner) {
		return Document{}, false
	}
	return d.rolledBack(), true
}

// rolledBack returns the next version of d, with the owners that it had before the change in
// progress.
func (d Document) rolledBack() Document {
	next := d.nextVersion()
	next.Stage, next.NextReplication = StageNone, Replication{}
	next.removeMembers(func(m Member) bool { return m.Status == StatusJoining })
	for i := range next.Members {
		next.Members[i].Status, next.Members[i].Next = StatusMember, Place{}
		// A force-removed member stays Dead, and leaves with the next change.
	}
	return next
}

// hasLiveMember reports whether d has a member that satisfies matches and is not force-removed.
func (d Document) hasLiveMember(matches func(Member) bool) bool {
	return slices.ContainsFunc(d.Members, func(m Member) bool { return !m.Dead && matches(m) })
}

// nextVersion returns a deep copy of d with the next version number, and with d as its parent. The
// copy lacks the reservation of a consistent type, which lasts for one version only.
func (d Document) nextVersion() Document {
	next := d.canonicalCopy()
	next.Version, next.Parent = d.Version+1, d.Hash()
	next.ConsistentTypes = slices.DeleteFunc(next.ConsistentTypes, ConsistentType.isReserved)
	return next
}

// withChangeApplied returns a copy of d with the members as they are after the change: joining
// members have joined, leaving members have left, and the new N, weights and zones apply. The version and
// the stage are unchanged.
func (d Document) withChangeApplied() Document {
	d = d.canonicalCopy()
	d.Replication, d.NextReplication = cmp.Or(d.NextReplication, d.Replication), Replication{}
	for i := range d.Members {
		m := &d.Members[i]
		if m.Next != (Place{}) {
			m.Weight, m.Zone, m.Next = m.Next.Weight, m.Next.Zone, Place{}
		}
		if m.isNextOwner() {
			m.Status = StatusMember
		} else {
			m.Status = StatusLeft
		}
	}
	return d
}

// hasLeftMember reports whether any member has StatusLeft.
func (d Document) hasLeftMember() bool {
	return slices.ContainsFunc(d.Members, func(m Member) bool { return m.Status == StatusLeft })
}

// findMember returns a pointer into d.Members for the member with the given UUID, or nil.
func (d *Document) findMember(uuid string) *Member {
	for i := range d.Members {
		if d.Members[i].UUID == uuid {
			return &d.Members[i]
		}
	}
	return nil
}

// removeMembers deletes the matching members and adds their UUIDs to d.Removed, so that they can
// never rejoin.
func (d *Document) removeMembers(shouldRemove func(Member) bool) {
	for _, m := range d.Members {
		if shouldRemove(m) {
			d.Removed = append(d.Removed, m.UUID)
		}
	}
	d.Members = slices.DeleteFunc(d.Members, shouldRemove)
	slices.Sort(d.Removed)
}
