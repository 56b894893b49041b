package listing

import (
	"slices"

	"cartwheel/internal/cluster"
)

// A Standing is what a list knows about one member. The zero Standing describes a member that
// responds, stores no hints and has no sums.
type Standing struct {
	Away     bool          // the member is down and was not asked
	Silent   bool          // the member was asked and did not respond
	Plain    bool          // the member's version of Cartwheel knows neither sums nor versions
	HintsFor []string      // the uuids of the owners for which the member stores hints
	Sums     map[int][]Sum // by n_val, then partition

	unreadHints error // why hints that another member stores for this member could not be read
}

// A Sum is a sum over the objects of a partition whose buckets have some n_val. Owners with equal
// sums have equal objects.
type Sum uint64

const (
	Unsummed Sum = ^Sum(0) - iota // there is no sum now
	Doubtful                      // objects may be missing: the member does not answer for the partition
)

// responds reports whether the member's replica of a partition can be read.
func (s *Standing) responds(n int, partition uint16) bool {
	return !s.Away && !s.Silent && s.sum(n, partition) != Doubtful
}

func (s *Standing) sum(n int, partition uint16) Sum {
	if list := s.Sums[n]; int(partition) < len(list) {
		return list[partition]
	}
	return Unsummed
}

// A cover says which owners of a partition are asked for it.
type cover struct {
	members []int // nearest first; none if the partition cannot be listed
	joint   bool  // true: all of them are asked, and their copies merged; false: any one is asked
	enough  int   // how many must answer
}

// metBy reports whether these members of the cover are enough to list the partition.
//
// An owner with unread hints is merged like any other, but does not count: a fallback may have
// acknowledged a write in its place. If the replicas are equal, coverOf has counted already.
func (c *cover) metBy(members []int, standing []Standing) bool {
	count := 0
	for _, m := range members {
		if !c.joint || standing[m].unreadHints == nil {
			count++
		}
	}
	return count >= max(1, c.enough)
}

// coverOf decides which owners of a partition are read. hinted says that the list has found hints
// in the partition.
//
// A write quorum is a majority of the owners, where a hint counts for the owner that it is stored
// for. Any half of the owners (rounded up), together with their hints, therefore has every
// acknowledged write. The list merges all owners that respond. If their replicas are equal and
// there is no hint to merge with, reading one of them gives the same result.
func coverOf(owners []int, standing []Standing, n int, partition uint16, hinted bool) cover {
	all := cover{members: owners, joint: true, enough: (len(owners) + 1) / 2}
	if down := func(m int) bool { return !standing[m].responds(n, partition) }; slices.ContainsFunc(owners, down) {
		all.members = slices.DeleteFunc(slices.Clone(owners), down)
	}
	if !all.metBy(all.members, standing) {
		return cover{enough: all.enough}
	}
	first := standing[all.members[0]].sum(n, partition)
	differs := func(m int) bool { return first == Unsummed || standing[m].sum(n, partition) != first }
	if hinted || slices.ContainsFunc(all.members[1:], differs) {
		return all
	}
	return cover{members: all.members, enough: 1}
}

// looks is how often the members are asked for their sums, as long as those of a partition differ.
// In a busy cluster writes on their way make some partitions differ at any moment, and seldom the
// same ones at the next.
const looks = 3

// survey reads the next hints, and then decides which owners are read for each partition and
// n_val.
//
// The order matters. A fallback deletes a hint only after the owner has stored it, so a write that
// has left the hints is included in every sum and page that is requested afterwards. In the other
// order, a hint could be delivered between the two steps and be missed by both.
func (r *run) survey(v *cluster.View) {
	r.covers = make([][]cover, v.Ring.Partitions())
	r.standing = make([]Standing, len(v.Ring.Members()))
	if r.c.cfg.Standings == nil {
		for p := range r.covers {
			for _, n := range r.levels {
				away := func(m int) bool { return !v.Usable(m) }
				able := slices.DeleteFunc(slices.Clone(owners(v.Ring, n, uint16(p))), away)
				r.covers[p] = append(r.covers[p], cover{able, false, 1})
			}
		}
		return
	}
	r.askStandings(v, nil)
	r.readHints(v)
	for look := range looks {
		r.askStandings(v, r.levels)
		differ := false
		for p := range r.covers {
			if look == 0 {
				r.covers[p] = make([]cover, len(r.levels))
			}
			hinted := r.hints.partitions[uint16(p)]
			for i, n := range r.levels {
				at := &r.covers[p][i]
				if look == 0 || at.joint {
					*at = coverOf(owners(v.Ring, n, uint16(p)), r.standing, n, uint16(p), hinted)
				}
				differ = differ || at.joint && !hinted
			}
		}
		if !differ {
			break
		}
	}
}

// askStandings updates the standings of the members, with the sums for these n_vals. A member that
// was down or unresponsive earlier in the survey is not asked again, so that the list waits for it
// only once.
func (r *run) askStandings(v *cluster.View, levels []int) {
	remaining := *v
	remaining.Answers = func(m int) bool { return !r.standing[m].Away && !r.standing[m].Silent && v.Usable(m) }
	for m, now := range r.c.cfg.Standings(r.ctx, &remaining, levels) {
		if s := &r.standing[m]; !s.Away && !s.Silent {
			now.Away, now.unreadHints = now.Away || !v.Usable(m), s.unreadHints
			*s = now
		}
	}
}
