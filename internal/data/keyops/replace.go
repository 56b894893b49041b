package keyops

import (
	"context"
	"encoding/hex"
	"errors"

	"cartwheel/quorum"
	"cartwheel/vclock"
)

// With Op.Replace, a put without a context takes the context of its precheck. Each attempt of such a put reads again, so
// a second attempt may find a write that followed the first attempt. A put with a request id therefore replaces values only
// if a majority of the owners confirm that they know no earlier attempt. Every acknowledgement by a majority of the owners
// overlaps with that read.

const (
	partialReadWarning     = "The read before this write missed its quorum, so values that the read did not find stay as siblings."
	nothingReplacedWarning = "This write may be a retry, and too few owners replied to rule that out, so earlier values stay as siblings."
)

// replacesCurrent reports whether the put replaces the values that its precheck finds.
func (op *Op) replacesCurrent() bool { return op.Replace && !op.HasContext && !op.KeyGenerated }

// identifyPut derives the request id of a put. As in identifyDelete, the owners must remember the id of a write that
// replaces the current values for as long as they remember an idempotency key.
func (op *Op) identifyPut() {
	if op.replacesCurrent() && op.RequestID != (vclock.RequestID{}) {
		op.RequestID = deriveRequestID(purposePut, op.Key, hex.EncodeToString(op.RequestID[:]))
	}
	op.applyIdempotencyKey(purposePut)
}

// readToReplace is like readBeforeWrite, but also returns the context that the put may use.
func (op *Op) readToReplace(ctx context.Context, why precheckReasons) (got quorum.GetResult, seen vclock.Clock, err error) {
	got, err = op.readBeforeWrite(ctx, why)
	seen = got.Object.Context()
	if why.idempotent && isOwnerMajority(got.Receipt) && !got.Unanimous && !got.Did {
		// One owner may have replied before another attempt arrived, and the next owner after a later write. Only replies
		// that follow all the values in the context can rule that out.
		got, err = op.readBeforeWrite(ctx, why)
	}
	switch {
	case got.Did:
		seen = nil
	case why.idempotent && !isOwnerMajority(got.Receipt):
		seen = nil
		op.warnOfSiblings(why, err, nothingReplacedWarning)
	case err != nil:
		op.warnOfSiblings(why, err, partialReadWarning)
	}
	return got, seen, err
}

// warnOfSiblings adds a warning, unless the precheck's error ends the write or the bucket has no siblings.
func (op *Op) warnOfSiblings(why precheckReasons, err error, warning string) {
	if !op.Options.Lossy && (err == nil || why.tolerates(err)) {
		op.warn(warning)
	}
}

func isOwnerMajority(r quorum.Receipt) bool { return r.Primaries > r.N/2 }

// lacksReplicas reports whether a read has failed only because some replicas did not reply.
func lacksReplicas(err error) bool {
	_, missed := errors.AsType[*quorum.UnsatisfiedError](err)
	return missed || errors.Is(err, quorum.ErrTimeout) || errors.Is(err, quorum.ErrSessionUnsatisfied)
}
