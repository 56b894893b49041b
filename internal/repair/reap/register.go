package reap

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"cartwheel/storage"
)

// The record of a linearizable key may be reaped only if it is a tombstone that is clean on all
// owners, which proves that it was chosen. Repair also spreads deletes that have lost to a later
// proposal, and reaping such a delete would make the key look deleted until that proposal is chosen.
// An expired value is not reaped either, because only a proposer decides that a value has expired.
//
// The leader has a Paxos round run for each such key. That leaves a clean tombstone on all owners,
// which a later reaping round removes.

const (
	// maxSettlesPerRound limits the Paxos rounds of one reaping round. The next round follows at once.
	maxSettlesPerRound = 4096
	parallelSettles    = 16
	settleCost         = 4 // a Paxos round, in the throttle's unit of one transferred object
)

// These are an owner's responses for one record in KindReapVerify. An older leader treats a
// response that it does not know as a refusal.
const (
	verifyRefused byte = iota
	verifyConfirmed
	verifyUnsettled // the record is identical and due, but needs a Paxos round
	verifyMustStay  // the record is identical and its values may be freed, but its request ids are needed
)

// verifyRegister returns this owner's response for a linearizable key that is due.
func (r *Reaper) verifyRegister(key storage.Key, digest uint64) (byte, error) {
	switch replica, err := r.cfg.Store.Peek(key); {
	case err != nil:
		return verifyRefused, err
	case replica.Object.Digest() != digest:
		return verifyRefused, nil
	case !replica.IsClean() || !isTombstone(replica.Object):
		return verifyUnsettled, nil
	}
	return verifyConfirmed, nil
}

// settle runs a Paxos round for the unsettled keys of the search results, up to maxSettlesPerRound,
// at the rate that the throttle allows. It stops after the first group of keys with a failure. more is
// true if keys may be left.
func (rnd *round) settle(ctx context.Context, results []*searchResult) (more bool, err error) {
	var names []string
	for _, f := range results {
		names = append(names, f.unsettled[:min(len(f.unsettled), maxSettlesPerRound-len(names))]...)
	}
	for group := range slices.Chunk(names, parallelSettles) {
		if err := rnd.cfg.Wait(ctx, settleCost*len(group)); err != nil {
			return false, err
		}
		if err := cmp.Or(runParallel(len(group), func(i int) error { return rnd.cfg.Settle(ctx, group[i]) })...); err != nil {
			return false, fmt.Errorf("confirm the deletion or expiry of a linearizable key: %w", err)
		}
	}
	return len(names) == maxSettlesPerRound, nil
}
