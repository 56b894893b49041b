package node

import (
	"context"
	"fmt"
	"time"

	"cartwheel/hintedhandoff"
	"cartwheel/internal/data/crdt"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// prepareHint returns the object to deliver for a hint. If the hint is a busy counter that this node
// has incremented, it first merges the key's other copies into the hint. An increment could
// otherwise count twice:
//
//  1. n4 is cut off from all owners, and applies an increment to its hint.
//  2. The client retries the increment at the owner n1.
//  3. n4 applies so many other increments that the hint forgets the request id.
//  4. n4 delivers the hint, in which n1 cannot recognize the first attempt.
//
// n4 still has the id in memory, and n1's value keeps the ids of retries for longer. The merge
// therefore cancels the duplicate. An owner needs no such step, because repair brings it the values
// of the other owners.
//
// After an error, the hint is delivered but kept, so that a later pass can add the correction.
// When the errors have lasted for crdt.RecentRetryAge, the node warns and stops keeping the hint.
func (n *Node) prepareHint(ctx context.Context, owner string, hint hintedhandoff.Hint) (vclock.Object, error) {
	if !crdt.TypeOf(hint.Object).HasIncrements() {
		return hint.Object, nil
	}

	// The merge could store a value again that revalidation has just quarantined.
	if err := n.repair.recovery.CheckStore(); err != nil {
		return hint.Object, err
	}

	key := storage.Key{Hint: owner, Partition: hint.Partition, Name: hint.Name}
	prepared, err := n.cancelDuplicatesInHint(ctx, key, hint.Object)
	if err == nil {
		n.repair.hintFailures.forget(key)
		return prepared, nil
	}

	failingFor := n.repair.hintFailures.record(key, time.Now())
	if failingFor <= crdt.RecentRetryAge {
		return hint.Object, fmt.Errorf("could not compare the hint of a counter with its owners: %w", err)
	}

	n.repair.hintFailures.forget(key)
	n.log.Warn("could not compare a hint with its owners, so a retried increment may count twice", "key", hint.Name, "err", err)
	return hint.Object, nil
}

func (n *Node) cancelDuplicatesInHint(ctx context.Context, key storage.Key, hint vclock.Object) (vclock.Object, error) {
	isBusy, err := n.store.HasForgottenIncrements(key)
	if err != nil || !isBusy {
		return hint, err
	}

	// The retry may be in a hint for another owner. That owner has it before this node deletes that
	// hint, so the hints must be read first.
	ofHints, err := n.readLocalHints(key)
	if err != nil {
		return vclock.Object{}, err
	}
	ofOwners, err := n.readOwners(ctx, key.Name)
	if err != nil {
		return vclock.Object{}, err
	}
	others, _ := vclock.Merge(ofHints, ofOwners)

	// The hint space or the disk may be full. The hint must still grow, because it frees its space
	// only after this merge.
	done := make(chan error, 1)
	n.store.Merge(storage.Merge{
		Key: key, Object: others, Cold: true, Unlogged: true, Recovery: true,
		Done: func(err error) { done <- err },
	})

	select {
	case err = <-done:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		return vclock.Object{}, err
	}
	return n.store.Get(key)
}

// readLocalHints returns the merge of this node's hints of a key, for whichever owners they are.
func (n *Node) readLocalHints(key storage.Key) (merged vclock.Object, _ error) {
	for _, hints := range n.store.Hints() {
		key.Hint = hints.Owner
		o, err := n.store.Get(key)
		if err != nil {
			return vclock.Object{}, err
		}
		merged, _ = vclock.Merge(merged, o)
	}
	return merged, nil
}

// readOwners needs a majority of a key's owners, and also waits for the others that are up.
func (n *Node) readOwners(ctx context.Context, name string) (vclock.Object, error) {
	key, err := ring.ParseName(name)
	if err != nil {
		return vclock.Object{}, err
	}

	got, err := n.coordinator.Get(ctx, quorum.GetRequest{Key: key, Options: quorum.Options{
		N: n.props.NVal(name), R: quorum.LevelQuorum, WantedR: quorum.LevelAll, NotFoundOK: true,
		Timeout: hintedhandoff.PrepareTimeout,
	}})
	return got.Object, err
}
