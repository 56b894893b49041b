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

var errAway = errors.New("the node is down")

// A survey is what the members have said of one partition. The slices are by member.
type survey struct {
	v         *cluster.View
	partition uint16
	standing  []standing
	unfit     []error // why the member is not asked for objects
	// unreadHints says why the hints that the member stores have not been read. It is nil if the
	// member reported none, or if they have been read.
	unreadHints []error
}

var errHintsPending = errors.New("hinted handoff has not finished")

// survey asks all members, since any of them may keep hints.
func (s *Service) survey(ctx context.Context, v *cluster.View, partition uint16) *survey {
	size := len(v.Alive)
	told := &survey{v, partition, make([]standing, size), make([]error, size), make([]error, size)}
	var usable []int
	for m := range size {
		if v.Usable(m) {
			usable = append(usable, m)
		} else {
			told.unfit[m] = errAway
		}
	}
	for m, st := range s.askStandings(ctx, told, usable) {
		if told.standing[m] = st; len(st.Hinted) > 0 {
			told.unreadHints[m] = errHintsPending
		}
	}
	return told
}

// askStandings returns the standings of some members, and excludes those that cannot be read.
func (s *Service) askStandings(ctx context.Context, told *survey, members []int) []standing {
	ctx, cancel := context.WithTimeout(ctx, standingWithin)
	defer cancel()
	list, errs := askAll(ctx, s, told.v, members, standingEndpoint, question{partition: told.partition}, decodeStanding)
	for m, st := range list {
		if errs[m] == nil && st.Unfit != "" {
			errs[m] = errors.New(st.Unfit)
		}
	}
	told.exclude(errs)
	return list
}

// readHints returns the next page of hints from each member that has any in the range of q.
//
// Call it before the owners are read. A fallback deletes a hint only after the owner has stored it,
// so a write that has left the hints is found at the owner afterwards.
func (s *Service) readHints(ctx context.Context, told *survey, q question) (pages []scanned) {
	var fallbacks []int
	for m, st := range told.standing {
		if len(st.Hinted) > 0 {
			fallbacks = append(fallbacks, m)
		}
	}
	q.hints = true
	responses, errs := askAll(ctx, s, told.v, fallbacks, scanEndpoint, q, decodeScanned)
	for _, m := range fallbacks {
		if told.unreadHints[m] = errs[m]; errs[m] == nil && (len(responses[m].entries) > 0 || responses[m].next != "") {
			pages = append(pages, responses[m])
		}
	}
	return pages
}

// refreshSums asks the owners for their sums again. The sums of the survey may have been taken
// before a hint was delivered that its fallback no longer reported.
func (s *Service) refreshSums(ctx context.Context, told *survey, n int) {
	unfit := func(m int) bool { return told.unfit[m] != nil }
	owners := slices.DeleteFunc(slices.Clone(readers(told.v.Ring, told.partition, n)), unfit)
	for m, st := range s.askStandings(ctx, told, owners) {
		told.standing[m].Sums = st.Sums
	}
}

// dataLoss returns an error if a member knows of data loss. All members are asked, because gossip may
// not have spread a report that is only a moment old.
func (s *survey) dataLoss() error {
	for _, st := range s.standing {
		if st.Loss != "" {
			return fmt.Errorf(`%w: %s; keep the older backups, and run "cartwheel data-loss" for the next steps`, ErrDataLoss, st.Loss)
		}
	}
	return nil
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

// readable returns the owners that can be read for buckets with an n_val. If they may lack an
// acknowledged write, it also returns the reason.
//
// The rule is that of lists: half of the owners, together with their hints, overlap every write
// quorum. An owner with unread hints is read, but does not count.
func (s *survey) readable(n int) (members []int, shortfall string) {
	owners, all := readers(s.v.Ring, s.partition, n), s.v.Ring.Members()
	var why []string
	for _, m := range owners {
		if s.unfit[m] != nil {
			why = append(why, fmt.Sprintf("member %s: %v", all[m].Name, s.unfit[m]))
			continue
		}
		members = append(members, m)
		for fallback, err := range s.unreadHints {
			if err != nil && slices.Contains(s.standing[fallback].Hinted, all[m].UUID) {
				why = append(why, fmt.Sprintf("member %s may be missing writes, because the hints for it on member %s could not be read: %v",
					all[m].Name, all[fallback].Name, err))
				break
			}
		}
	}
	if len(owners)-len(why) >= (len(owners)+1)/2 {
		return members, ""
	}
	slices.Sort(why) // Partitions with the same missing owners then have the same reason.
	return members, fmt.Sprintf("n_val %d: %s", n, strings.Join(why, "; "))
}

// able returns the owners that can be read for buckets with an n_val, or an error if they may lack
// an acknowledged write.
func (s *survey) able(n int) ([]int, error) {
	members, shortfall := s.readable(n)
	if shortfall != "" {
		return nil, s.tooFewOwners(shortfall)
	}
	return members, nil
}

func (s *survey) tooFewOwners(shortfall string) error {
	return fmt.Errorf("too few owners of partition %d can be read for buckets with %s", s.partition, shortfall)
}

// sources returns the members whose replicas make a page: for each n_val one owner if the sums
// agree, and otherwise all readable owners. sums has the sums that agree. shortfall is not empty if
// the page may lack an acknowledged write.
func (s *survey) sources(levels []int) (members []int, sums []uint64, shortfall string) {
	var shortfalls []string
	for _, n := range levels {
		able, short := s.readable(n)
		if short != "" {
			members, shortfalls = append(members, able...), append(shortfalls, short)
			continue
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
	return slices.Compact(members), sums, strings.Join(shortfalls, "; ")
}
