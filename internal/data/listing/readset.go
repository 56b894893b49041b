package listing

import (
	"slices"

	"cartwheel/internal/cluster"
)

// ReplicaState describes the replicas and hints of one member, as far as a listing knows them. The
// zero value describes a member that is up, stores no hints and has reported no hashes.
type ReplicaState struct {
	Down         bool               // the member is down and was not contacted
	Unresponsive bool               // the member was contacted and did not respond
	Legacy       bool               // the member sent no hashes; its release also lacks mode keysWithVersions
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

// isReadable reports whether the member's replica of a partition can be read.
func (s *ReplicaState) isReadable(n int, partition uint16) bool {
	return !s.Down && !s.Unresponsive && s.rootHash(n, partition) != HashRecovering
}

// rootHash returns the hash that the member reported for an n_val and a partition, or HashUnknown.
func (s *ReplicaState) rootHash(n int, partition uint16) RootHash {
	if list := s.RootHashes[n]; int(partition) < len(list) {
		return list[partition]
	}
	return HashUnknown
}

// A readSet is the set of owners from which a partition may be listed.
type readSet struct {
	members  []int // in preference order; empty if the partition cannot be listed
	merge    bool  // whether to read and merge all members, instead of reading any one
	required int   // number of members that must respond
}

// isSatisfiedBy reports whether reading the given members of the set is enough to list the
// partition.
//
// An owner whose hints could not be read is still merged, but does not count, because a fallback
// may have acknowledged a write in its place. If the replicas are equal, chooseReadSet has already
// applied this rule.
func (c *readSet) isSatisfiedBy(members []int, states []ReplicaState) bool {
	count := 0
	for _, m := range members {
		if !c.merge || states[m].hintsErr == nil {
			count++
		}
	}
	return count >= max(1, c.required)
}

// chooseReadSet decides which owners of a partition are read. hinted says whether the listing has
// found hints in the partition.
//
// A write quorum is a majority of the owners, where a hint counts for the owner that it is stored
// for. Any half of the owners (rounded up), together with their hints, therefore has every
// acknowledged write. The listing merges all owners that respond. If their replicas are equal and
// there is no hint to merge with, reading one owner gives the same result.
func chooseReadSet(owners []int, states []ReplicaState, n int, partition uint16, hinted bool) readSet {
	all := readSet{members: owners, merge: true, required: (len(owners) + 1) / 2}
	if down := func(m int) bool { return !states[m].isReadable(n, partition) }; slices.ContainsFunc(owners, down) {
		all.members = slices.DeleteFunc(slices.Clone(owners), down)
	}
	if !all.isSatisfiedBy(all.members, states) {
		return readSet{required: all.required}
	}
	first := states[all.members[0]].rootHash(n, partition)
	differs := func(m int) bool { return first == HashUnknown || states[m].rootHash(n, partition) != first }
	if hinted || slices.ContainsFunc(all.members[1:], differs) {
		return all
	}
	return readSet{members: all.members, required: 1}
}

// maxHashRounds limits how often the members' hashes are collected while those of any partition
// differ. In a busy cluster, writes in flight make some partitions differ at any moment, but rarely
// the same partitions twice in a row.
const maxHashRounds = 3

// chooseReadSets reads the next window of hints, and then decides which owners are read for each
// partition and n_val.
//
// The order matters. A fallback deletes a hint only after the owner has stored it, so a write that
// has left the hints is included in every hash and page that is requested afterwards. In the
// opposite order, a hint could be delivered between the two steps and be missed by both.
func (r *run) chooseReadSets(v *cluster.View) {
	r.readSets = make([][]readSet, v.Ring.Partitions())
	r.states = make([]ReplicaState, len(v.Ring.Members()))
	if r.coordinator.cfg.ReplicaStates == nil {
		for p := range r.readSets {
			for _, n := range r.nVals {
				down := func(m int) bool { return !v.Usable(m) }
				usable := slices.DeleteFunc(slices.Clone(v.Ring.ReadOwners(uint16(p), n)), down)
				r.readSets[p] = append(r.readSets[p], readSet{usable, false, 1})
			}
		}
		return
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
				if round == 0 || set.merge {
					*set = chooseReadSet(v.Ring.ReadOwners(uint16(p), n), r.states, n, uint16(p), hinted)
				}
				differ = differ || set.merge && !hinted
			}
		}
		if !differ {
			break
		}
	}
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
