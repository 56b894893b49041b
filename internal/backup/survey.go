package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/cluster"
)

// standingWithin is how long a member may take to say how its copies stand. Then the page goes on without it.
const standingWithin = 2 * time.Second

var errAway = errors.New("it is away")

// A survey is what the members have said of one partition. The slices are by member.
type survey struct {
	v         *cluster.View
	partition uint16
	standing  []standing
	unfit     []error // why the member is not asked for objects
}

// survey asks all members, since any of them may keep hints.
func (s *Service) survey(ctx context.Context, v *cluster.View, partition uint16) *survey {
	ctx, cancel := context.WithTimeout(ctx, standingWithin)
	defer cancel()
	var usable []int
	for m := range v.Alive {
		if v.Usable(m) {
			usable = append(usable, m)
		}
	}
	told, unfit := askAll(ctx, s, v, usable, cluster.KindBackupStanding, question{partition: partition}, decodeStanding)
	for m, st := range told {
		if !slices.Contains(usable, m) {
			unfit[m] = errAway
		} else if st.Unfit != "" {
			unfit[m] = errors.New(st.Unfit)
		}
	}
	return &survey{v, partition, told, unfit}
}

// exclude notes the members that have failed, and reports whether there are any.
func (s *survey) exclude(errs []error) (some bool) {
	for m, err := range errs {
		if err != nil {
			s.unfit[m], some = err, true
		}
	}
	return some
}

// able returns the owners that can be asked about buckets with an n_val, if together they have every acknowledged write.
// The rule is that of lists: half of the owners meet every majority, and one for which hints are kept does not count.
func (s *survey) able(n int) (able []int, err error) {
	owners := readers(s.v.Ring, s.partition, n)
	var why []string
	for _, m := range owners {
		name := s.v.Ring.Members()[m].Name
		if s.unfit[m] != nil {
			why = append(why, fmt.Sprintf("member %s: %v", name, s.unfit[m]))
			continue
		}
		if slices.ContainsFunc(s.standing, func(st standing) bool { return slices.Contains(st.Hinted, s.v.UUID(m)) }) {
			why = append(why, fmt.Sprintf("member %s lacks writes that others keep for it", name))
			continue
		}
		able = append(able, m)
	}
	if len(able) < (len(owners)+1)/2 {
		return nil, fmt.Errorf("too few owners can answer for partition %d with n_val %d: %s", s.partition, n, strings.Join(why, "; "))
	}
	return able, nil
}

// sources returns the members whose copies make a page: for each n_val one owner if the sums agree, else all that are able.
// sums has those that agree.
func (s *survey) sources(levels []int) (members []int, sums []uint64, err error) {
	for _, n := range levels {
		able, err := s.able(n)
		if err != nil {
			return nil, nil, err
		}
		first := s.standing[able[0]].Sums[n]
		if slices.ContainsFunc(able, func(m int) bool { sum, ok := s.standing[m].Sums[n]; return !ok || sum != first }) {
			members = append(members, able...)
			continue
		}
		switch sums = append(sums, first); {
		case slices.ContainsFunc(able, func(m int) bool { return slices.Contains(members, m) }):
		case slices.Contains(able, s.v.Self):
			members = append(members, s.v.Self)
		default:
			members = append(members, able[0])
		}
	}
	slices.Sort(members)
	return slices.Compact(members), sums, nil
}
