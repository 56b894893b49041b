package index

import (
	"slices"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/coverage"
	"cartwheel/ring"
)

// partitionSet is a bitmap of partitions. The zero value is empty.
type partitionSet []byte

func (s partitionSet) has(p uint16) bool { return int(p/8) < len(s) && s[p/8]&(1<<(p%8)) != 0 }

func (s *partitionSet) add(p uint16) {
	if missing := int(p/8) + 1 - len(*s); missing > 0 {
		*s = append(*s, make([]byte, missing)...)
	}
	(*s)[p/8] |= 1 << (p % 8)
}

// memberState is what a query knows about one member.
type memberState struct {
	// isUnreachable says that the member has not reported its state. It may store hints that the query knows nothing about.
	isUnreachable bool
	isIgnored     bool   // the member is force-removed or outside the query's zone, so its data does not count
	problem       string // why the member cannot be read at all, for the user; "" if there is no such reason
	stateResponse
}

func (m *memberState) hasReported() bool { return !m.isUnreachable && !m.isIgnored }

// problemIn returns why the member's records of a partition cannot be read, or "".
func (m *memberState) problemIn(partition uint16) string {
	if m.unavailable.has(partition) {
		return "is recovering, and may lack acknowledged writes until anti-entropy has finished"
	}
	return m.problem
}

// buildProgress reports whether all members that have responded have built the index, and the mean of their progress.
func buildProgress(members []memberState) (ready bool, done float64) {
	count, ready := 0, true
	for i := range members {
		if m := &members[i]; m.hasReported() {
			count++
			ready = ready && m.ready
			done += float64(m.permille) / 1000
		}
	}
	return ready, done / float64(max(count, 1))
}

// hasMajority reports whether a majority of the members has responded. Otherwise the other members may have declarations
// that this node lacks, and the reverse.
func hasMajority(r *ring.Ring, states []memberState) bool {
	members, reported := 0, 0
	for i, m := range r.Members() {
		if !cluster.CountsForMajority(m) {
			continue
		}
		members++
		if states[i].hasReported() {
			reported++
		}
	}
	return 2*reported > members
}

// pausedMembers returns the names of the members whose build waits for disk space.
func pausedMembers(r *ring.Ring, states []memberState) (names []string) {
	for i, m := range r.Members() {
		if states[i].isPaused {
			names = append(names, m.Name)
		}
	}
	return names
}

// assignment holds the partitions that a query reads from one member.
type assignment struct {
	partitions partitionSet
	first      partitionSet // the subset for which the member sends the objects
}

// planner applies the rule of package coverage to a query. Hints have no index entries, so all hints are unread.
type planner struct {
	ring    *ring.Ring
	nVal    int
	members []memberState
	// rank orders the members by preference. A fixed order keeps the number of members that are read low.
	rank func(member int) int
	// canWarn says that the client accepts an uncertain plan, and can still learn of it.
	canWarn bool
	// isLinearizable says that the bucket's writes never use fallback nodes, so that no hint matters.
	isLinearizable bool
	hasLocalWrites bool
	zone           string // as in Query
}

type plan struct {
	assignments []assignment // by member
	gaps        coverage.Gaps
	isUncertain bool // a partition outside the gaps may lack a write that relied on a hint
}

// plan chooses the owners of each partition. With assumeBuilt, it treats all members as if they had built the index.
func (p *planner) plan(assumeBuilt bool) plan {
	result := plan{assignments: make([]assignment, len(p.members)), gaps: coverage.Gaps{}}
	hinted, unreachable := p.possibleHints()
	for i := range p.ring.Partitions() {
		partition := uint16(i)
		all := coverage.InZone(p.ring, p.ring.ReadOwners(partition, p.nVal), p.zone)
		slices.SortFunc(all, func(a, b int) int { return p.rank(a) - p.rank(b) })
		cover := p.cover(partition, all, hinted[partition], assumeBuilt)
		anywhere, zoned := p.otherHints(all, hinted[partition], unreachable)
		owners, isCertain := cover.Choose(anywhere, zoned...)
		switch {
		case isCertain:
		case !cover.IsCovered():
			result.gaps[partition] = cover
		case len(unreachable) > 0 && p.canWarn: // If all members are up, hinted handoff will soon allow a certain plan.
			result.isUncertain = true
		default:
			cover.Problems = append(cover.Problems, "hints for former owners or on unreachable members may not have been delivered")
			result.gaps[partition] = cover
		}
		for rank, m := range owners {
			result.assignments[m].partitions.add(partition)
			if rank == 0 {
				result.assignments[m].first.add(partition)
			}
		}
	}
	return result
}

// possibleHints returns the UUIDs of the members for which each partition has hints, and the unreachable members, which may
// store further hints.
func (p *planner) possibleHints() (hinted map[uint16][]string, unreachable []int) {
	if p.isLinearizable {
		return nil, nil
	}
	hinted = map[uint16][]string{}
	for i, m := range p.members {
		if m.isUnreachable {
			unreachable = append(unreachable, i)
		}
		for _, h := range m.hints {
			if !slices.Contains(hinted[h.Partition], h.Owner) {
				hinted[h.Partition] = append(hinted[h.Partition], h.Owner)
			}
		}
	}
	return hinted, unreachable
}

// otherHints returns the arguments of [coverage.Cover.Choose] for the hinted and the unreachable members that are not owners.
func (p *planner) otherHints(owners []int, hinted []string, unreachable []int) (anywhere int, zoned []string) {
	members := slices.Clone(unreachable)
	for _, uuid := range hinted {
		if m, isMember := p.ring.Index(uuid); isMember {
			members = append(members, m)
		} else {
			anywhere++
		}
	}
	for _, m := range members {
		switch {
		case slices.Contains(owners, m), coverage.Ignores(p.ring, p.zone, m):
		case coverage.HintsStayInZone(p.ring):
			zoned = append(zoned, coverage.ZoneOf(p.ring, m))
		default:
			anywhere++
		}
	}
	return anywhere, zoned
}

// cover returns the cover of a partition with the given owners.
func (p *planner) cover(partition uint16, owners []int, hinted []string, assumeBuilt bool) coverage.Cover {
	cover := coverage.Of(owners)
	if p.hasLocalWrites && p.zone == "" {
		cover = coverage.OfZones(p.ring, owners)
	}
	for _, m := range owners {
		state, member := &p.members[m], &p.ring.Members()[m]
		switch problem := state.problemIn(partition); {
		case problem != "":
			cover = cover.Without(m, "member "+member.Name+" "+problem)
		case !state.ready && !assumeBuilt:
			cover = cover.Without(m, "member "+member.Name+" is still building the index")
		case slices.Contains(hinted, member.UUID):
			cover = cover.WithUnreadHints(m, "the hints for member "+member.Name+" have not been delivered yet")
		}
	}
	return cover
}

// explain returns the error of a query whose plan has gaps.
func (p *planner) explain(field string, gaps coverage.Gaps) *IncompleteError {
	_, done := buildProgress(p.members)
	return &IncompleteError{Field: field, Partitions: len(gaps), Reasons: gaps.Reasons(),
		Building: len(p.plan(true).gaps) == 0, Done: done, Paused: pausedMembers(p.ring, p.members)}
}
