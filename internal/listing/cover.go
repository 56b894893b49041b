package listing

import (
	"context"
	"slices"

	"cartwheel/internal/cluster"
)

// A Standing is what is known of a member's copies as a list begins. The zero Standing is that of a
// member that answers and has told nothing.
type Standing struct {
	Away   bool            // the member could not be asked; this package sets it
	Silent bool            // the member did not answer
	Plain  bool            // the member's version of Cartwheel knows neither sums nor versions
	Hints  bool            // other members keep hints for it
	Lacks  map[uint16]bool // partitions in which it lacks writes that no hint will bring
	Sums   map[int][]Sum   // by n_val, then partition
}

// A Sum is a sum over the objects of a partition whose buckets have some n_val. Owners with equal
// sums have equal objects.
type Sum uint64

const (
	Unsummed Sum = ^Sum(0) - iota // there is no sum now
	Doubtful                      // objects may be missing: the member does not answer for the partition
)

// answers reports whether the member can answer for a partition. One for which hints are kept cannot:
// a hint counts toward a write quorum in its place.
func (s *Standing) answers(n int, partition uint16) bool {
	return !s.Away && !s.Silent && !s.Hints && s.sum(n, partition) != Doubtful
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

// coverOf decides which owners of a partition are asked, given what they said.
//
// A write quorum is a majority. So at least one of any half of the owners (rounded up) has an
// acknowledged write, and half of them are enough. If that many have equal copies, each of these
// has every such write, and one is asked.
//
// Copies that are known to lack writes may differ: that is no reason to merge. Any other difference
// means that one of the copies has a write that the others lack, so all are merged.
func coverOf(owners []int, standing []Standing, n int, partition uint16) cover {
	enough := (len(owners) + 1) / 2
	able, equal, differ := 0, 0, false
	same := Unsummed // the sum of the copies that are not known to lack anything
	for _, m := range owners {
		s := &standing[m]
		if !s.answers(n, partition) {
			continue
		}
		able++
		if sum := s.sum(n, partition); !s.Lacks[partition] && sum != Unsummed {
			differ = differ || same != Unsummed && sum != same
			same = sum
		}
	}
	if able < enough {
		return cover{enough: enough}
	}
	differs := func(m int) bool {
		return !standing[m].answers(n, partition) || standing[m].sum(n, partition) != same
	}
	if same != Unsummed && !differ {
		for _, m := range owners {
			if !differs(m) {
				equal++
			}
		}
	}
	switch {
	case equal == len(owners): // the usual case, without an allocation
		return cover{owners, false, 1}
	case equal >= enough:
		return cover{slices.DeleteFunc(slices.Clone(owners), differs), false, 1}
	}
	silent := func(m int) bool { return !standing[m].answers(n, partition) }
	members := slices.DeleteFunc(slices.Clone(owners), silent)
	return cover{members, len(members) > 1, enough}
}

// looks is how often the members are asked for their sums, as long as those of a partition differ.
// In a busy cluster writes on their way make some partitions differ at any moment, and seldom the
// same ones at the next.
const looks = 3

// survey decides for each partition, and each of the n_vals, which owners are asked. It uses only
// answers of moments after it began, so they have every write that was acknowledged before.
func (c *Coordinator) survey(
	ctx context.Context, v *cluster.View, levels []int,
) (covers [][]cover, standing []Standing) {
	covers = make([][]cover, v.Ring.Partitions())
	if c.cfg.Standings == nil {
		for p := range covers {
			for _, n := range levels {
				away := func(m int) bool { return !v.Usable(m) }
				able := slices.DeleteFunc(slices.Clone(owners(v.Ring, n, uint16(p))), away)
				covers[p] = append(covers[p], cover{able, false, 1})
			}
		}
		return covers, make([]Standing, len(v.Ring.Members()))
	}
	for look := range looks {
		standing = c.cfg.Standings(ctx, v, levels)
		for m := range standing {
			standing[m].Away = !v.Usable(m)
		}
		open := false
		for p := range covers {
			if look == 0 {
				covers[p] = make([]cover, len(levels))
			}
			for i, n := range levels {
				if at := &covers[p][i]; look == 0 || at.joint {
					*at = coverOf(owners(v.Ring, n, uint16(p)), standing, n, uint16(p))
				}
				open = open || covers[p][i].joint
			}
		}
		// Asking again would mean to wait for the silent members again.
		if !open || slices.ContainsFunc(standing, func(s Standing) bool { return s.Silent }) {
			break
		}
	}
	return covers, standing
}
