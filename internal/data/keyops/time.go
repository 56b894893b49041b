package keyops

import (
	"errors"
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/vclock"
)

// A node whose time the other members have not confirmed serves only the operations that do not depend on the time.

// cannotTellExpiry is why such a node does not return the result of a write to a key that has an expiring value.
const cannotTellExpiry = "the other members have not confirmed this node's clock, so it cannot tell which values have expired; " +
	"read the key at another node."

func (op *Op) now() time.Time { return op.Config.Clock.Now() }

// confirmTime returns an error if the time is unconfirmed, and the operation would use it whatever the key holds.
func (op *Op) confirmTime() error {
	op.timeErr = nil
	err := op.Config.Clock.Confirm()
	if err == nil {
		return nil
	}
	op.timeErr = reject(NotReady, "this node is not ready: "+err.Error()+"\n")

	if op.Kind != OrdinaryType {
		if op.Action.IsWrite() {
			op.Result.Outcome = OutcomeNotApplied
		}
		return op.timeErr
	}

	setsExpiry := op.Bucket.TTL != 0 || op.Expires != "" && op.Expires != NeverExpires
	isOrderedByTime := op.Options.Lossy || op.Bucket.Resolve == props.ResolveLWW || op.Bucket.Resolve == props.ResolveJSONMerge
	if op.Action.IsWrite() && (setsExpiry || isOrderedByTime) {
		return op.timeErr
	}
	return nil
}

// checkTimeFor returns an error if the time is unconfirmed, and decides which values of o are live.
func (op *Op) checkTimeFor(o vclock.Object) error {
	if op.timeErr != nil && o.Expires() {
		return op.timeErr
	}
	return nil
}

// mayHaveWritten reports whether an operation that has ended with err may have changed the key.
func (op *Op) mayHaveWritten(err error) bool {
	return op.Result.Submitted && !errors.Is(err, ErrNotFound)
}
