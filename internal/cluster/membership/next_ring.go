package membership

import (
	"cmp"
	"slices"
	"time"

	"cartwheel/ring"
)

// pollResult is the result of polling all members once. Its methods decide which ring should follow
// doc.
type pollResult struct {
	doc            ring.Document
	reports        map[string]Report // by UUID
	joiners        []joiner
	accepted       *ring.Document           // a successor of doc that some member has accepted
	unreachableFor map[string]time.Duration // how long each member has been unreachable, by UUID
	age            time.Duration            // time since the first poll with this ring version
	forkErr        error                    // wraps [ErrFork] once a fork has been detected
	risk           RemovalRisk
	partitionKeys  func() map[int]float64 // may be nil
	nVals          []int                  // the stored n_vals in use
	countsZones    bool                   // see Reconfigurer.countsZones
}

// nextRing returns the ring that the leader should propose now without an operator's command, or
// the reason why it has to wait. Both results are empty if there is nothing to do.
func (p *pollResult) nextRing() (next *ring.Document, waitReason string) {
	next, waitReason = p.desiredRing()
	if next == nil && waitReason == "" {
		return nil, ""
	}
	if reason := p.checkDecidable(next); reason != "" {
		return nil, reason
	}
	// An accepted ring has already passed its proposer's data-loss check, or was forced.
	if next == nil || next == p.accepted {
		return next, waitReason
	}
	if reason, err := p.checkDataLoss(*next); err != nil {
		return nil, err.Error()
	} else if reason != "" {
		return nil, reason
	}
	return next, ""
}

// checkDecidable returns the reason why next cannot be decided, which is a fork or a missing
// majority. It returns "" if there is no such reason. next may be nil.
func (p *pollResult) checkDecidable(next *ring.Document) string {
	switch {
	case p.forkErr != nil:
		return p.forkErr.Error()
	case next != nil && isSplit(p.doc, *next):
		return "" // A split needs no majority, and its planning has waited for all survivors.
	}
	return checkMajority(p.doc, p.reports)
}

// desiredRing returns the next ring or a wait reason, before the checks for a majority and for data
// loss. In order of priority, it completes an interrupted decision, settles the reservation of a
// consistent type, advances the change in progress, or starts a change that adds joiners and removes
// dead members.
func (p *pollResult) desiredRing() (next *ring.Document, waitReason string) {
	if p.accepted != nil { // Its proposer may have crashed.
		return p.accepted, ""
	}
	next, waitReason = advanceChange(p.doc, p.reports, p.nVals)
	if p.doc.HasReservation() { // No change is in progress then.
		next, waitReason = p.settleReservation()
	}
	if p.doc.Invites() {
		next, waitReason = p.planChange(ring.Change{})
	}
	switch {
	case next != nil:
		return next, ""
	case waitReason != "":
		return p.unblockChange(waitReason)
	}
	ready, waitReason := readyJoiners(p.joiners)
	if waitReason != "" {
		return nil, waitReason
	}
	change, waitReason := planJoins(p.doc, ready, p.unreachableFor)
	if complete, reason := withoutPartialZones(p.doc, change); reason != "" && p.countsZones {
		change, waitReason = complete, reason
	}
	dead := slices.ContainsFunc(p.doc.Members, func(m ring.Member) bool { return m.Dead })
	// An operator's command that has just force-removed a member may still be about to start its
	// own change, so give it time.
	if len(change.Join) == 0 && (!dead || p.age < decisionTimeout) {
		return nil, waitReason
	}
	next, waitReason = p.planChange(change)
	if next != nil {
		waitReason = p.checkDiskSpace(change)
	}
	if waitReason != "" {
		return nil, waitReason
	}
	return next, ""
}

// unblockChange looks for unreachable members that block the change in progress and can be replaced
// or dropped. It returns the ring that continues without them. If there are none, it returns the
// reason why the change keeps waiting.
func (p *pollResult) unblockChange(waitReason string) (next *ring.Document, reason string) {
	next, reason, err := p.substituteJoiner()
	if next == nil && err == nil {
		next, reason, err = planForceRemoval(p.doc, slices.Concat(p.membersToReplace(), p.lostJoiners()), p.reports)
	}
	switch {
	case err != nil:
		return nil, err.Error()
	case next == nil || reason != "":
		return nil, cmp.Or(reason, waitReason)
	}
	return next, ""
}

// substituteJoiner returns the ring in which a waiting node takes the place of a joining member
// that is lost. A staged node needs no second approval, because the place is already part of the
// change in progress.
func (p *pollResult) substituteJoiner() (next *ring.Document, waitReason string, err error) {
	for _, j := range p.joiners {
		old := p.replaceableMember(j)
		if old == nil || !p.maySubstitute(*old) || p.doc.FinalReplication().PerZone && j.zoneRisk(&p.doc) != "" {
			continue
		}
		doc, err := p.doc.Substitute(old.UUID, j.asMember(&p.doc))
		if err != nil {
			return nil, "", err
		}
		rest := p.doc
		rest.Members = slices.DeleteFunc(slices.Clone(rest.Members), func(m ring.Member) bool {
			_, responds := p.reports[m.UUID]
			return m.UUID == old.UUID && !responds
		})
		if waitReason = checkDrained(rest, p.reports); waitReason == "" {
			return &doc, "", nil
		}
	}
	return nil, waitReason, nil
}

// maySubstitute reports whether another node can take the place of m within the change in progress.
// Once the change has reached ring.StageSwitching, m is force-removed and replaced like any other
// member.
func (p *pollResult) maySubstitute(m ring.Member) bool {
	return m.Status == ring.StatusJoining && p.doc.Stage != ring.StageSwitching
}

// membersToReplace returns the unreachable members that must be force-removed so that waiting nodes
// can replace them.
func (p *pollResult) membersToReplace() (uuids []string) {
	ready, _ := readyJoiners(p.joiners)
	for _, j := range ready {
		if old := p.replaceableMember(j); old != nil && !p.maySubstitute(*old) {
			uuids = append(uuids, old.UUID)
		}
	}
	return uuids
}

// replaceableMember returns the member that j asks to replace, if j is admissible and that member
// has been unreachable for long enough. Otherwise it returns nil.
func (p *pollResult) replaceableMember(j joiner) *ring.Member {
	old := j.replacedMember(&p.doc)
	if old == nil || old.Dead || p.unreachableFor[old.UUID] < replaceAfter || isMember(&p.doc, j.Node.UUID) || j.checkAdmission(&p.doc) != nil {
		return nil
	}
	return old
}

// lostJoiners returns the joining members that have been unresponsive for too long, in any stage.
func (p *pollResult) lostJoiners() (uuids []string) {
	for _, m := range p.doc.Members {
		if m.Status == ring.StatusJoining && !m.Dead && p.unreachableFor[m.UUID] > joinerTimeout && !p.joinsForAnother(m) && !isNeededForN(p.doc, m) {
			uuids = append(uuids, m.UUID)
		}
	}
	return uuids
}

// joinsForAnother reports whether m joins so that another member can leave or be replaced. Only an
// operator may drop such a member, because the cluster would end up smaller than planned.
func (p *pollResult) joinsForAnother(m ring.Member) bool {
	return slices.ContainsFunc(p.doc.Members, func(o ring.Member) bool {
		replacedByM := o.UUID != m.UUID && cmp.Or(o.Tokens, o.UUID) == m.Tokens
		return replacedByM || o.Status == ring.StatusLeaving && !o.Dead
	})
}

// planChange returns the next ring on the way to the change c, or a wait reason. If c force-removes
// members, that ring comes first, and a later call starts the change itself.
func (p *pollResult) planChange(c ring.Change) (*ring.Document, string) {
	next, waitReason, err := planForceRemoval(p.doc, c.Dead, p.reports)
	if next == nil && err == nil {
		next, waitReason, err = firstRingOfChange(p.doc, c, p.reports)
	}
	switch {
	case err != nil:
		return nil, err.Error()
	case waitReason != "":
		return nil, waitReason
	}
	return next, ""
}

// pollHistory is the state that a node keeps from one poll to the next.
type pollHistory struct {
	lastPoll     time.Time
	lastSeen     map[string]time.Time // when each member last responded or was reported as up, by UUID
	version      uint64               // the ring version of the last poll
	versionSince time.Time            // time of the first poll with that version
	drained      bool                 // all members have drained that version
}

// recordPoll adds a poll to the history, and sets p.unreachableFor and p.age from it. A member for
// which alive returns true counts as reachable even if it has not responded.
func (r *pollHistory) recordPoll(p *pollResult, alive func(uuid string) bool, now time.Time) {
	if now.Sub(r.lastPoll) > replaceAfter {
		r.lastSeen = map[string]time.Time{} // After a gap in polling, the old times prove nothing.
	}
	r.lastPoll = now
	lastSeen := map[string]time.Time{}
	for _, m := range p.doc.Members {
		if _, responded := p.reports[m.UUID]; responded || alive(m.UUID) || r.lastSeen[m.UUID].IsZero() {
			r.lastSeen[m.UUID] = now
		}
		lastSeen[m.UUID], p.unreachableFor[m.UUID] = r.lastSeen[m.UUID], now.Sub(r.lastSeen[m.UUID])
	}
	r.lastSeen = lastSeen
	if r.version != p.doc.Version {
		r.version, r.versionSince, r.drained = p.doc.Version, now, false
	}
	r.drained = r.drained || allDrained(p.doc, p.reports)
	p.age = now.Sub(r.versionSince)
}
