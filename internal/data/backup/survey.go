package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/data/coverage"
)

// stateTimeout is how long a member may take to report the state of its replica. After that, the
// request continues without the member.
const stateTimeout = 2 * time.Second

var errDown = errors.New("the node is down")

// A survey holds the states that the members have reported for one partition. The slices are
// indexed like the members of the ring.
type survey struct {
	view      *cluster.View
	partition uint16
	bucket    string // as in Query
	states    []replicaState
	excluded  []error // why the member's replica is not read, or nil
	// unreadHints says why the hints that the member stores have not been read. It is nil if the
	// member reported none, or if they have been read.
	unreadHints []error
}

var errHintsPending = errors.New("hinted handoff has not finished")

// surveyPartition collects the state of a partition from all members that are up, because any
// member may store hints. The survey excludes the members that are down, fail or refuse.
func (s *Service) surveyPartition(ctx context.Context, v *cluster.View, partition uint16, bucket string) *survey {
	size := len(v.Alive)
	sv := &survey{v, partition, bucket, make([]replicaState, size), make([]error, size), make([]error, size)}
	var usable []int
	for m := range size {
		if v.Usable(m) {
			usable = append(usable, m)
		} else {
			sv.excluded[m] = errDown
		}
	}
	for m, st := range s.fetchStates(ctx, sv, usable) {
		if sv.states[m] = st; len(st.HintOwners) > 0 {
			sv.unreadHints[m] = errHintsPending
		}
	}
	return sv
}

// fetchStates requests the replica states of the given members, and excludes from the survey each
// member that fails or refuses.
func (s *Service) fetchStates(ctx context.Context, sv *survey, members []int) []replicaState {
	list, errs := callMembers(ctx, s, sv.view, members, stateEndpoint, peerRequest{partition: sv.partition}, rpc.JSON[replicaState]().Decode)
	for m, st := range list {
		if errs[m] == nil && st.Refusal != "" {
			errs[m] = errors.New(st.Refusal)
		}
	}
	sv.excludeFailed(errs)
	return list
}

// readHints returns the next page of hints from each member that has any in the range of q. It
// records in sv.unreadHints which members could not be read. Call it before the owners are read.
func (s *Service) readHints(ctx context.Context, sv *survey, q peerRequest) (pages []scanResult) {
	var fallbacks []int
	for m, st := range sv.states {
		if len(st.HintOwners) > 0 {
			fallbacks = append(fallbacks, m)
		}
	}
	q.hints = true
	responses, errs := callMembers(ctx, s, sv.view, fallbacks, scanEndpoint, q, decodeScanResult)
	for _, m := range fallbacks {
		if sv.unreadHints[m] = errs[m]; errs[m] == nil && (len(responses[m].entries) > 0 || responses[m].next != "") {
			pages = append(pages, responses[m])
		}
	}
	return pages
}

// refreshRootHashes requests the owners' root hashes again and stores them in sv, excluding any
// owner that fails. This is needed because a hint may have been delivered after its owner reported
// a hash and before its fallback reported its hints, so that the survey shows neither.
func (s *Service) refreshRootHashes(ctx context.Context, sv *survey, n int) {
	isExcluded := func(m int) bool { return sv.excluded[m] != nil }
	owners := slices.DeleteFunc(slices.Clone(sv.view.Ring.ReadOwners(sv.partition, n)), isExcluded)
	for m, st := range s.fetchStates(ctx, sv, owners) {
		sv.states[m].RootHashes = st.RootHashes
	}
}

// checkDataLoss returns an error if any member has reported data loss. It uses the states of all
// members, because gossip may not yet have spread a recent report.
func (s *survey) checkDataLoss() error {
	for _, st := range s.states {
		if st.DataLoss != "" {
			return fmt.Errorf(`%w: %s; keep the older backups, and run "cartwheel data-loss" for the next steps`, ErrDataLoss, st.DataLoss)
		}
	}
	return nil
}

// excludeFailed excludes each member that has an error in errs, and reports whether there was any.
func (s *survey) excludeFailed(errs []error) (anyFailed bool) {
	for m, err := range errs {
		if err != nil {
			s.excluded[m], anyFailed = err, true
		}
	}
	return anyFailed
}

// readableOwners returns the owners that can be read for buckets with the n_val n. If they do not
// cover the partition, shortfall gives the reason.
func (s *survey) readableOwners(n int) (members []int, shortfall string) {
	all := s.view.Ring.Members()
	cover := coverage.Of(s.view.Ring.ReadOwners(s.partition, n))
	if s.view.HasLocalWrites(s.bucket, n) {
		cover = coverage.OfZones(s.view.Ring, cover.Readable)
	}
	for _, m := range cover.Readable {
		if s.excluded[m] != nil {
			cover = cover.Without(m, fmt.Sprintf("member %s: %v", all[m].Name, s.excluded[m]))
			continue
		}
		for fallback, err := range s.unreadHints {
			if err != nil && slices.Contains(s.states[fallback].HintOwners, all[m].UUID) {
				cover = cover.WithUnreadHints(m, fmt.Sprintf("member %s may be missing writes, because the hints for it on member %s could not be read: %v",
					all[m].Name, all[fallback].Name, err))
				break
			}
		}
	}
	if cover.IsCovered() {
		return cover.Readable, ""
	}
	return cover.Readable, fmt.Sprintf("n_val %d: %s", s.view.Ring.Count(n), cover.Reason())
}

func (s *survey) tooFewOwnersError(shortfall string) error {
	return fmt.Errorf("too few owners of partition %d can be read for buckets with %s", s.partition, shortfall)
}

// chooseSources returns the members whose replicas are merged into a page. For each n_val it
// chooses one owner if the root hashes agree, and otherwise all readable owners. hashes contains
// the hashes that agree. shortfall is not empty if the page may lack an acknowledged write.
func (s *survey) chooseSources(nVals []int) (members []int, hashes []uint64, shortfall string) {
	var shortfalls []string
	for _, n := range nVals {
		readable, short := s.readableOwners(n)
		if short != "" {
			members, shortfalls = append(members, readable...), append(shortfalls, short)
			continue
		}
		first := s.states[readable[0]].RootHashes[n]
		if slices.ContainsFunc(readable, func(m int) bool { sum, ok := s.states[m].RootHashes[n]; return !ok || sum != first }) {
			members = append(members, readable...)
			continue
		}
		switch hashes = append(hashes, first); {
		case slices.ContainsFunc(readable, func(m int) bool { return slices.Contains(members, m) }):
		case slices.Contains(readable, s.view.Self):
			members = append(members, s.view.Self)
		default:
			members = append(members, readable[0])
		}
	}
	slices.Sort(members)
	return slices.Compact(members), hashes, strings.Join(shortfalls, "; ")
}
