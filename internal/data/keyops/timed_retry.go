package keyops

import (
	"cartwheel/internal/base/attempt"
	"cartwheel/internal/model/crdt"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

var errForgotten = reject(Conflict, "the outcome of this write is unknown, because the key's owners no longer remember whether an "+
	"earlier attempt was applied; this attempt has changed nothing; read the key, and decide whether to write again with a new id\n")

// identifyTimedRetry notes how far back an earlier attempt of a write to an ordinary key may lie. The first attempt of
// a timed id always has the number 1, so any other attempt is a retry. The id must not have been derived yet.
func (op *Op) identifyTimedRetry() {
	if attempt.Of(op.Attempt) == attempt.First {
		return
	}

	op.retriesSince = op.since()
	if op.retriesSince != 0 {
		op.Attempt = max(op.Attempt, attempt.CertainRetry.Number())
	}
}

// mayHaveForgottenAttempt reports whether the object may include an earlier attempt of a timed retry without showing its id.
func (op *Op) mayHaveForgottenAttempt(o vclock.Object) bool {
	if op.retriesSince == 0 || o.LatestTime().Wall().UnixMilli() < op.retriesSince {
		return false
	}

	if op.Bucket.DataType != crdt.None {
		return !crdt.RemembersUpdatesSince(o, op.retriesSince)
	}
	return !o.RemembersWritesSince(op.retriesSince)
}

// explainForgotten turns the owners' refusal of a timed retry into an unknown outcome. It returns any other error unchanged.
func (op *Op) explainForgotten(err error) error {
	refusal, isRefused := err.(*quorum.RefusedError) // A refusal among the causes of a missed quorum is not final.
	if !isRefused || refusal.Reason != quorum.Forgotten {
		return err
	}

	op.Result.Outcome = OutcomeUnknown
	return errForgotten
}
