package index

import (
	"fmt"
	"slices"

	"cartwheel/internal/cluster"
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
	isRemoved     bool   // the member is force-removed, so its data no longer counts
	problem       string // why the member cannot be read at all, for the user; "" if there is no such reason
	stateResponse
}

func (m *memberState) hasReported() bool { return !m.isUnreachable && !m.isRemoved }

// buildProgress reports whether all members that have responded have built the index, and the mean of their progress.
func buildProgress(members []memberState) (ready bool, done float64) {
	count, ready := 0, true
	for i := range members {
		if m := &members[i]; m.hasReported() {
			count, ready, done = count+1, ready && m.ready, done+float64(m.permille)/1000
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
		if members++; states[i].hasReported() {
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

// planner chooses the owners that a query reads.
//
// A write is acknowledged when a majority of its key's slots, one for each owner, are filled. A slot is filled by its
// owner, or by a fallback node that stores a hint. Hints have no index entries, so a query sees a slot only if it reads the
// owner and no hint can be pending for that owner. The query is complete if the slots that it does not see are not a
// majority. With three owners:
//
//	state of the cluster                    owners that are read
//	all members are up, without hints       any two
//	an owner is down, or has hints pending  the other two
//	a member that is no owner is down       all three, because it may have filled the slot of one of them
//
// The states must have been collected before the owners are read. A fallback node drops a hint only after the owner has
// stored it, so a write that has left the hints is in every later page.
type planner struct {
	ring    *ring.Ring
	nVal    int
	members []memberState
	// rank orders the members by preference. A fixed order keeps the number of members that are read low.
	rank func(member int) int
}

// plan returns the assignment of each member. missing counts the partitions that have too few owners to read. If
// assumeBuilt is set, plan treats all members as if they had built the index.
func (p *planner) plan(assumeBuilt bool) (assignments []assignment, missing int) {
	assignments = make([]assignment, len(p.members))
	hinted := p.hintedOwners()
	var unreachable, usable []int
	for m := range p.members {
		if p.members[m].isUnreachable {
			unreachable = append(unreachable, m)
		}
	}
	n := p.ring.EffectiveN(p.nVal)
	majority := n/2 + 1
	for i := range p.ring.Partitions() {
		partition := uint16(i)
		owners, needed := p.ring.Preference(partition)[:n], n-majority+1
		for _, m := range unreachable {
			if !slices.Contains(owners, m) {
				needed++
			}
		}
		// A hint for a former owner has filled a slot too, and the present owners may all lack its write but one.
		for _, uuid := range hinted[partition] {
			if m, isMember := p.ring.Index(uuid); !isMember || !slices.Contains(owners, m) && !p.members[m].isUnreachable {
				needed++
			}
		}
		usable = usable[:0]
		for _, m := range owners {
			if p.canRead(m, partition, assumeBuilt) && !slices.Contains(hinted[partition], p.ring.Members()[m].UUID) {
				usable = append(usable, m)
			}
		}
		// Hints for former owners count too, because a write that only hints have was not copied to the present owners.
		if len(usable) < needed || len(hinted[partition]) >= majority {
			missing++
			continue
		}
		slices.SortFunc(usable, func(a, b int) int { return p.rank(a) - p.rank(b) })
		assignments[usable[0]].first.add(partition)
		for _, m := range usable[:needed] {
			assignments[m].partitions.add(partition)
		}
	}
	return assignments, missing
}

func (p *planner) canRead(member int, partition uint16, assumeBuilt bool) bool {
	m := &p.members[member]
	return m.hasReported() && m.problem == "" && (m.ready || assumeBuilt) && !m.unavailable.has(partition)
}

// hintedOwners returns, for each partition with hints, the UUIDs of the members that those hints are for.
func (p *planner) hintedOwners() (hinted map[uint16][]string) {
	for m := range p.members {
		for _, h := range p.members[m].hints {
			if hinted == nil {
				hinted = map[uint16][]string{}
			}
			if !slices.Contains(hinted[h.Partition], h.Owner) {
				hinted[h.Partition] = append(hinted[h.Partition], h.Owner)
			}
		}
	}
	return hinted
}

// maxReasons limits the reasons in an IncompleteError.
const maxReasons = 8

// explain returns the error of a query for which plan has found missing partitions.
func (p *planner) explain(field string, missing int) *IncompleteError {
	e := &IncompleteError{Field: field, Partitions: missing, Paused: pausedMembers(p.ring, p.members)}
	_, missingWhenBuilt := p.plan(true)
	_, e.Done = buildProgress(p.members)
	e.Building = missingWhenBuilt == 0
	for i, member := range p.ring.Members() {
		switch m := &p.members[i]; {
		case m.problem != "":
			e.Reasons = append(e.Reasons, fmt.Sprintf("member %s %s", member.Name, m.problem))
		case !m.ready:
			e.Reasons = append(e.Reasons, fmt.Sprintf("member %s is still building the index", member.Name))
		case len(m.unavailable) > 0:
			e.Reasons = append(e.Reasons, fmt.Sprintf("member %s is recovering, and may lack acknowledged writes until anti-entropy has finished", member.Name))
		}
	}
	for i, member := range p.ring.Members() {
		if len(p.members[i].hints) > 0 {
			e.Reasons = append(e.Reasons, fmt.Sprintf("member %s has hints that it has not delivered yet", member.Name))
		}
	}
	e.Reasons = e.Reasons[:min(len(e.Reasons), maxReasons)]
	return e
}
