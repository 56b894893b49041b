package scan

import (
	"fmt"
	"slices"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/coverage"
	"cartwheel/ring"
)

// ReplicaState describes the replicas and hints of one member, as far as a listing knows them. The
// zero value describes a member that is up, stores no hints and has reported no hashes.
type ReplicaState struct {
	Down         bool               // the member is down or in an ignored zone, and was not contacted
	Unresponsive bool               // the member was contacted and did not respond
	HintsFor     []string           // UUIDs of the owners for which the member stores hints
	RootHashes   map[int][]RootHash // by n_val, then partition

	hintsErr error // set if another member's hints for this member could not be read
}

// RootHash is the root of the Merkle tree over one partition's objects in the buckets with a given
// n_val. Owners with equal hashes store equal objects.
type RootHash uint64

const (
	HashUnknown    RootHash = ^RootHash(0) - iota // the hash is currently unavailable
	HashRecovering                                // the replica may lack objects and must not be read
)

// rootHash returns the hash that the member reported for an n_val and a partition, or HashUnknown.
func (s *ReplicaState) rootHash(n int, partition uint16) RootHash {
	if list := s.RootHashes[n]; int(partition) < len(list) {
		return list[partition]
	}
	return HashUnknown
}

// A readSet is the set of owners from which a partition may be listed.
type readSet struct {
	coverage.Cover
	// isEqual says that the owners covered the partition with equal replicas and without hints, so
	// that any one of them is enough. Otherwise all readable owners are merged.
	isEqual bool
	// compared holds the owners whose hashes were compared, including those that have failed since.
	compared []int
}

// isEnough reports whether the partition can be listed completely.
func (s readSet) isEnough() bool { return s.IsCovered() || s.isEqual && len(s.Readable) > 0 }

// needsMerge reports whether the partition can be listed completely, but only by a merge.
func (s readSet) needsMerge() bool { return s.IsCovered() && !s.isEqual }

// chooseReadSet decides which owners of a partition are read. hinted says whether the listing has
// found hints in the partition.
func chooseReadSet(members []ring.Member, cover coverage.Cover, states []ReplicaState, n int, partition uint16, hinted bool) readSet {
	for _, m := range cover.Readable {
		switch s, name := &states[m], members[m].Name; {
		case s.Down:
			cover = cover.Without(m, "member "+name+" is down")
		case s.Unresponsive:
			cover = cover.Without(m, "member "+name+" is unresponsive")
		case s.rootHash(n, partition) == HashRecovering:
			cover = cover.Without(m, "member "+name+" is recovering, and may lack acknowledged writes until anti-entropy has finished")
		case s.hintsErr != nil:
			cover = cover.WithUnreadHints(m, fmt.Sprintf("the hints for member %s could not be read (%v)", name, s.hintsErr))
		}
	}
	if hinted || !cover.IsCovered() {
		return readSet{Cover: cover}
	}
	first := states[cover.Readable[0]].rootHash(n, partition)
	differs := func(m int) bool { return first == HashUnknown || states[m].rootHash(n, partition) != first }
	return readSet{Cover: cover, isEqual: !slices.ContainsFunc(cover.Readable[1:], differs), compared: cover.Readable}
}

// maxHashRounds limits how often the members' hashes are collected while those of any partition
// differ. In a busy cluster, writes in flight make some partitions differ at any moment, but rarely
// the same partitions twice in a row.
const maxHashRounds = 3

// chooseReadSets reads the next window of hints, and then decides which owners are read for each
// partition and n_val. Package coverage explains why the order matters.
func (r *run) chooseReadSets(v *cluster.View) {
	r.readSets = make([][]readSet, v.Ring.Partitions())
	r.states = make([]ReplicaState, len(v.Ring.Members()))
	for m := range r.states {
		r.states[m].Down = coverage.Ignores(v.Ring, r.query.Zone, m)
	}
	r.refreshStates(v, nil)
	r.readHints(v)
	for round := range maxHashRounds {
		r.refreshStates(v, r.nVals)
		differ := false
		for p := range r.readSets {
			if round == 0 {
				r.readSets[p] = make([]readSet, len(r.nVals))
			}
			hinted := r.hints.partitions[uint16(p)]
			for i, n := range r.nVals {
				set := &r.readSets[p][i]
				if round == 0 || set.needsMerge() {
					*set = chooseReadSet(v.Ring.Members(), r.fullCover(v, uint16(p), n), r.states, n, uint16(p), hinted)
				}
				differ = differ || set.needsMerge() && !hinted
			}
		}
		if !differ {
			break
		}
	}
}

// fullCover returns the cover of a partition in which all owners count.
func (r *run) fullCover(v *cluster.View, partition uint16, n int) coverage.Cover {
	owners := v.Ring.ReadOwners(partition, n)
	if r.query.Zone != "" {
		return coverage.Of(coverage.InZone(v.Ring, owners, r.query.Zone))
	}
	if v.HasLocalWrites(r.bucketName, n) {
		return coverage.OfZones(v.Ring, owners)
	}
	return coverage.Of(owners)
}

// refreshStates updates the members' replica states, with root hashes for the given n_vals. It
// skips members that were already down or unresponsive in this run, so that the listing waits for
// each of them only once.
func (r *run) refreshStates(v *cluster.View, nVals []int) {
	remaining := *v
	remaining.Answers = func(m int) bool { return !r.states[m].Down && !r.states[m].Unresponsive && v.Usable(m) }
	for m, state := range r.coordinator.cfg.ReplicaStates(r.ctx, &remaining, nVals) {
		if s := &r.states[m]; !s.Down && !s.Unresponsive {
			state.Down, state.hintsErr = state.Down || !v.Usable(m), s.hintsErr
			*s = state
		}
	}
}
