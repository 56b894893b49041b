package scan

import (
	"slices"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/coverage"
	"cartwheel/ring"
)

// A readSet is the set of owners from which a partition may be read.
type readSet struct {
	coverage.Cover
	owners int // the number of owners in the scope of the read, whether or not they are readable
	// isEqual says that the owners covered the partition with equal replicas and without hints, so
	// that any one of them is enough. Otherwise all readable owners are merged.
	isEqual bool
	hash    RootHash // of the equal replicas; it may be unknown if there is only one
	// compared holds the owners whose hashes were compared, including those that have failed since.
	compared []int
}

// isEnough reports whether enough owners of the partition can be read.
func (s readSet) isEnough() bool { return s.isEqual && len(s.Readable) > 0 || s.IsCovered() }

// hintState is what a run knows about the hints of one partition.
type hintState struct {
	areFound  bool     // the run has read hints, which the merge must include
	unreadFor []string // the UUIDs of the owners for which members store hints that the run has not read
	readErr   error    // why they are unread, if the run has tried to read them
}

func (h hintState) problem() string {
	if h.readErr != nil {
		return "could not be read (" + h.readErr.Error() + ")"
	}
	return "have not been delivered yet"
}

// chooseReadSet decides which owners of a partition are read.
func chooseReadSet(members []ring.Member, cover coverage.Cover, states []MemberState, n int, partition uint16, hints hintState) readSet {
	set := readSet{owners: len(cover.Readable), hash: HashUnknown}
	areAllEqual, isFirst := true, true

	for _, m := range cover.Readable {
		state := &states[m]
		hash := state.RootHash(n, partition)
		if problem := state.problem(hash); problem != "" {
			cover = cover.Without(m, "member "+members[m].Name+" "+problem)
			continue
		}

		if slices.Contains(hints.unreadFor, members[m].UUID) {
			cover = cover.WithUnreadHints(m, "the hints for member "+members[m].Name+" "+hints.problem())
		}

		areAllEqual = areAllEqual && (isFirst || hash == set.hash && hash != HashUnknown)
		set.hash, isFirst = hash, false
	}

	set.Cover = cover
	if !hints.areFound && cover.IsCovered() {
		set.isEqual = areAllEqual
		set.compared = cover.Readable
	}
	return set
}

// problem says why the member's replica with this hash cannot be read, or returns "".
func (s *MemberState) problem(hash RootHash) string {
	switch {
	case s.Down:
		return "is down"
	case s.Unresponsive:
		return "is unresponsive"
	case hash == HashRecovering:
		return "is recovering, and may lack acknowledged writes until anti-entropy has finished"
	case s.Index != nil && !s.Index.IsReady:
		return "is still building the index"
	}
	return ""
}

// hintedOwners returns the UUIDs of the owners for which the members store hints in a partition.
func hintedOwners(states []MemberState, partition uint16) (owners []string) {
	for m := range states {
		for owner, partitions := range states[m].Hints {
			if partitions.Has(partition) && !slices.Contains(owners, owner) {
				owners = append(owners, owner)
			}
		}
	}
	return owners
}

// hadNoHints reports whether no member that has responded has stored a hint since the start of a
// survey that took the given time. The margin allows for clocks that run at different rates.
func hadNoHints(states []MemberState, surveyTime time.Duration) bool {
	return !slices.ContainsFunc(states, func(s MemberState) bool { return s.HasReported() && s.WithoutHints <= 2*surveyTime })
}

// maxHashRounds limits how often the members' hashes are compared while those of any partition
// differ. In a busy cluster, writes in flight make some partitions differ at any moment, but rarely
// the same partitions twice in a row.
const maxHashRounds = 3

// chooseReadSets reads the next window of hints, and then decides which owners are read for each
// unfinished partition and n_val. Package coverage explains why the order matters.
func (r *run) chooseReadSets() {
	v := r.view
	r.states = make([]MemberState, len(v.Ring.Members()))
	for m := range r.states {
		r.states[m].Down = coverage.Ignores(v.Ring, r.Zone, m)
	}

	start := time.Now()
	r.refreshStates()
	areHashesCurrent := hadNoHints(r.states, time.Since(start))
	r.readHints()

	r.readSets = make([][]readSet, v.Ring.Partitions())
	sets := make([]readSet, len(r.open)*len(r.nVals))
	for i, p := range r.open {
		r.readSets[p] = sets[i*len(r.nVals):][:len(r.nVals)]
	}

	rounds := maxHashRounds
	if r.mode == indexHits { // A further owner costs a query only one more seek.
		rounds = 1
	}

	for round := range rounds {
		if round > 0 || !areHashesCurrent {
			r.refreshStates()
		}
		if mayBecomeEqual := r.compareReplicas(); !mayBecomeEqual {
			return
		}
	}
}

// compareReplicas chooses the read sets that are not known to be equal yet.
func (r *run) compareReplicas() (mayBecomeEqual bool) {
	members := r.view.Ring.Members()

	for _, p := range r.open {
		hints := r.hints.stateOf(p)
		for i, n := range r.nVals {
			set := &r.readSets[p][i]
			if set.isEqual {
				continue
			}

			*set = chooseReadSet(members, fullCover(r.view, r.Zone, r.bucketName, p, n), r.states, n, p, hints)
			mayBecomeEqual = mayBecomeEqual || !set.isEqual && set.compared != nil
		}
	}
	return mayBecomeEqual
}

// fullCover returns the cover of a partition in which all owners count. name is the name of a key in
// the bucket, or "" for any bucket.
func fullCover(v *cluster.View, zone, name string, partition uint16, n int) coverage.Cover {
	owners := v.Ring.ReadOwners(partition, n)

	switch {
	case zone != "":
		return coverage.Of(coverage.InZone(v.Ring, owners, zone))
	case v.HasLocalWrites(name, n):
		return coverage.OfZones(v.Ring, owners)
	}
	return coverage.Of(owners)
}

// refreshStates updates the members' states. It skips members that were already down or unresponsive
// in this run, so that the read waits for each of them only once.
func (r *run) refreshStates() {
	q := Question{NVals: r.nVals, Partition: r.partition}
	if r.mode == indexHits {
		q.Index = new(r.indexTarget())
	}

	remaining := *r.view
	remaining.Answers = func(m int) bool { return r.states[m].HasReported() && r.view.Usable(m) }

	for m, state := range r.coordinator.cfg.Survey(r.ctx, &remaining, q) {
		if r.states[m].HasReported() {
			state.Down = state.Down || !r.view.Usable(m)
			r.states[m] = state
		}
	}
}
