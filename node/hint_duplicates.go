package node

import (
	"cmp"
	"context"

	"cartwheel/hintedhandoff"
	"cartwheel/internal/data/crdt"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// prepareHint returns the object to deliver for a hint. If the hint is a busy counter that this node
// has incremented, it first merges the owners' objects into the hint. An increment could otherwise
// count twice:
//
//  1. n4 is cut off from all owners, and applies an increment to its hint.
//  2. The client retries the increment at the owner n1.
//  3. n4 applies so many other increments that the hint forgets the request id.
//  4. n4 delivers the hint, in which n1 cannot recognize the first attempt.
//
// n4 still has the id in memory, and n1's object keeps the ids of retries for longer. The merge
// therefore cancels the duplicate. An owner needs no such step, because repair brings it the objects
// of the other owners.
func (n *Node) prepareHint(ctx context.Context, owner string, hint hintedhandoff.Hint) vclock.Object {
	if !crdt.TypeOf(hint.Object).HasIncrements() {
		return hint.Object
	}

	key := storage.Key{Hint: owner, Partition: hint.Partition, Name: hint.Name}
	prepared, err := n.cancelDuplicatesInHint(ctx, key, hint.Object)
	if err == nil {
		return prepared
	}

	// The delivery must not wait, because the hint may be the only copy of its increments.
	if ctx.Err() == nil {
		n.log.Warn("could not compare a hint with its owners, so a retried increment may count twice", "key", hint.Name, "err", err)
	}
	return hint.Object
}

// cancelDuplicatesInHint returns the object of the hint, which was o before the call.
func (n *Node) cancelDuplicatesInHint(ctx context.Context, hint storage.Key, o vclock.Object) (vclock.Object, error) {
	isBusy, err := n.store.HasForgottenIncrements(hint)
	if err != nil || !isBusy {
		return o, err
	}

	ofOwners, err := n.readRespondingOwners(ctx, hint.Name)
	if err != nil {
		return vclock.Object{}, err
	}

	done := make(chan error, 1)
	n.store.Merge(storage.Merge{Key: hint, Object: ofOwners, Cold: true, Unlogged: true, Done: func(err error) { done <- err }})

	select {
	case err = <-done:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		return vclock.Object{}, err
	}
	return n.store.Get(hint)
}

// readRespondingOwners returns the merge of the owners' objects. It fails only if no owner replies.
func (n *Node) readRespondingOwners(ctx context.Context, name string) (vclock.Object, error) {
	key, err := ring.ParseName(name)
	if err != nil {
		return vclock.Object{}, err
	}

	replicas, err := n.coordinator.Explain(ctx, key, n.props.NVal(name))

	var merged vclock.Object
	hasReply := false
	for _, r := range replicas {
		merged, _ = vclock.Merge(merged, r.Object)
		hasReply = hasReply || r.Err == nil
		err = cmp.Or(err, r.Err)
	}

	if !hasReply {
		return vclock.Object{}, err
	}
	return merged, nil
}
