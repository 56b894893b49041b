package quorum

import (
	"slices"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// DryRun predicts the outcome of a read or a write from the current state of the members.
type DryRun struct {
	// OK reports whether the request would reach its quorums.
	OK bool
	// Asked holds the owners that would reply, as indices into the ring's members. For a read, it
	// holds only as many owners as the quorums need.
	Asked []int
	// StandIns holds the fallback nodes that would replace unavailable owners.
	StandIns []int
	// Level, Got and Want describe the failed quorum if OK is false. See [UnsatisfiedError].
	Level string
	Got   int
	Want  int
	// Perhaps means that a read would succeed only if the fallback nodes have hints for the key,
	// which is unknown.
	Perhaps bool
	// Misses holds the siblings that a read might not return, because too few owners have them.
	Misses []vclock.Dot
}

// dryRunWrite predicts the outcome of a write. It tallies a put that all available members have
// acknowledged and that all other members have refused.
func (r *route) dryRunWrite(o *Options, up func(member int) bool) (v DryRun, err error) {
	p := putCore{route: *r, sloppy: o.Sloppy, dotAssigned: true, localSlot: -1}
	if p.quorums, err = p.route.resolveWrite(o, ""); err != nil {
		return v, err
	}
	fallbacks := r.upFallbacks()
	if p.quorums.pw > 0 {
		// With PW, fallback nodes neither count towards that quorum nor coordinate the write.
		fallbacks = nil
	}
	for _, owner := range p.route.writeOwners() {
		s := writeSlot{owner: owner, primary: ackFailed}
		next := slices.IndexFunc(fallbacks, func(m int) bool { return !slices.Contains(v.StandIns, m) && p.route.sharesFallbacks(m, owner) })
		switch {
		case up(owner):
			s.primary = ackReceived
			v.Asked = append(v.Asked, owner)
		case o.Sloppy && next >= 0 && p.route.mayUseFallback(len(p.slots)):
			s.hinted, s.hintHolder = true, fallbacks[next]
			s.fallbacksUsed = int16(slices.Index(p.route.allFallbacks(), s.hintHolder) + 1)
			v.StandIns = append(v.StandIns, fallbacks[next])
		}
		p.slots = append(p.slots, s)
	}
	for _, call := range p.hintNextOwners(nil, 0) {
		p.slots[call.slot].nextHint = ackReceived
	}
	s, result := p.countVotes(p.slots)
	if v.OK = result == quorumMet; !v.OK {
		v.Level, v.Got, v.Want = s.level, s.got, s.want
	}
	return v, nil
}

// upFallbacks returns the fallback nodes that are up.
func (r *route) upFallbacks() []int {
	return slices.DeleteFunc(slices.Clone(r.fallbacks), func(m int) bool { return !r.isUp(m) })
}

// dryRunRead predicts the outcome of a read, given the owners' replicas.
func (r route) dryRunRead(o *Options, up func(member int) bool, replicas []OwnerReplica) (DryRun, error) {
	r.other = nil // A read uses one placement, and must not narrow the other one for the write.
	quorums, err := r.resolveRead(o)
	if err != nil {
		return DryRun{}, err
	}
	v := DryRun{}
	fallbacks := r.upFallbacks()
	for _, owner := range r.owners {
		switch {
		case up(owner):
			v.Asked = append(v.Asked, owner)
		case o.Sloppy && len(v.StandIns) < len(fallbacks):
			v.StandIns = append(v.StandIns, fallbacks[len(v.StandIns)])
		}
	}
	need := quorums.ownersNeeded()
	t := readTally{slots: len(r.owners), quorums: quorums, notFoundOK: true, values: len(v.Asked)}
	t.failed = t.slots - t.values
	if v.OK = t.isFound(); !v.OK {
		s := t.failedQuorum()
		v.Level, v.Got, v.Want = s.level, s.got, s.want
		// Too few owners are available, so check whether the read would succeed if every fallback
		// node had a hint.
		t.values, t.fallbackValues = t.values+len(v.StandIns), len(v.StandIns)
		t.failed = t.slots - t.values
		v.Perhaps = t.isFound()
	}
	groups, _ := r.zoneGroups()
	if s, result := tallyZones(groups, "R", func(owner int) outcome { return finalVote(up(owner)) }); result != quorumMet {
		v.OK, v.Perhaps = false, false
		v.Level, v.Got, v.Want = s.level, s.got, s.want
	}
	if !v.Perhaps {
		v.StandIns = nil // the read would not use them
	}
	v.Misses = missableSiblings(replicas, v.Asked, min(need, len(v.Asked)), groups)
	if groups == nil {
		v.Asked = v.Asked[:min(need, len(v.Asked))]
	}
	return v, nil
}

// missableSiblings returns the dots of the siblings that a read could miss if it queries only the
// given number of the available owners, including a majority in each of the groups.
// It omits siblings that some replica knows to be replaced.
//
// For example, only n1 has "eggs", and a read queries two of the owners n1, n2 and n3. The read
// misses "eggs" if it queries n2 and n3. A read of all three owners cannot miss it.
func missableSiblings(replicas []OwnerReplica, available []int, queried int, groups []zoneGroup) (dots []vclock.Dot) {
	for i := range replicas {
		for _, s := range replicas[i].Object.Siblings {
			var without []int
			replaced := false
			for j := range replicas {
				has := slices.ContainsFunc(replicas[j].Object.Siblings, func(o vclock.Sibling) bool { return o.Dot == s.Dot })
				// A newer replica has replaced the sibling, so a read is right not to return it.
				replaced = replaced || !has && replicas[j].Err == nil && replicas[j].Object.Clock.Replaces(&s)
				if member := replicas[j].Member; slices.Contains(available, member) && !has {
					without = append(without, member)
				}
			}
			_, inZones := tallyZones(groups, "R", func(owner int) outcome { return finalVote(slices.Contains(without, owner)) })
			if !replaced && len(without) >= queried && inZones == quorumMet && !slices.Contains(dots, s.Dot) {
				dots = append(dots, s.Dot)
			}
		}
	}
	return dots
}

// Outlook predicts the outcome of a read and of a write of a key, without contacting any replica.
// replicas must be the result of Explain for the key. The error is ErrNotReady, or concerns a level.
// read and write are the options of the two requests.
func (c *Coordinator) Outlook(key ring.Key, read, write Options, replicas []OwnerReplica) (r, w DryRun, err error) {
	rt, err := c.routeFor(key, read.N)
	if err != nil {
		return r, w, err
	}
	_, rt.isLinearizable = rt.view.Ring.ConsistentType(key.Type)
	up := func(member int) bool {
		i := slices.Index(rt.owners, member)
		if i < 0 {
			return rt.isUp(member) // an owner of the other placement, which Explain does not read
		}
		return rt.isUp(member) && i < len(replicas) && replicas[i].Member == member && replicas[i].Err == nil
	}
	if r, err = rt.dryRunRead(&read, up, replicas); err == nil {
		w, err = rt.dryRunWrite(&write, up)
	}
	return r, w, err
}
