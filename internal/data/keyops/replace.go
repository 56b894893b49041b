package keyops

import (
	"context"
	"encoding/hex"

	"cartwheel/quorum"
	"cartwheel/vclock"
)

// With Op.Replace, a put without a context takes the context of its precheck. Each attempt of such a put reads again, so
// a second attempt may find a write that followed the first attempt. A put with a request id therefore replaces values only
// if a majority of the owners confirm that they know no earlier attempt. Every acknowledgement by a majority of the owners
// overlaps with that read.

const (
	partialReadWarning     = "The read before this write missed its quorum, so values that the read did not find stay as siblings."
	nothingReplacedWarning = "This write may be a retry, and too few owners replied to rule that out, so earlier values stay as siblings; " +
		"a write with the context of a read replaces them."
	mayOverwriteWarning = "Too few owners replied to rule out that this write is a retry, and the last write wins in this bucket."
)

var errRetryUnconfirmed = reject(Unavailable, "this write is a retry, and too few owners replied to apply it safely; "+
	"try again later or at another node\n")

// replacesCurrent reports whether the put replaces the values that its precheck finds.
func (op *Op) replacesCurrent() bool { return op.Replace && !op.HasContext && !op.KeyGenerated }

// identifyPut derives the request id of a put. As in identifyDelete, the owners must remember the id of a write that
// replaces the current values for as long as they remember an idempotency key.
func (op *Op) identifyPut() {
	if op.replacesCurrent() && op.RequestID != (vclock.RequestID{}) {
		op.givenID, op.RequestID = op.RequestID, deriveRequestID(purposePut, op.Key, hex.EncodeToString(op.RequestID[:]))
	}
	op.applyIdempotencyKey(purposePut)
}

// findValuesToReplace completes the precheck of a replacement, given the result of its read. It also returns the context
// that the put may use.
func (op *Op) findValuesToReplace(ctx context.Context, read *quorum.ReadPlan, got quorum.GetResult, err error) (quorum.GetResult, vclock.Clock, error) {
	seen, hasID := got.Object.Context(), read.Reasons.Has(quorum.ForRetry)
	if hasID && isOwnerMajority(got.Receipt) && !got.Unanimous && !got.Did {
		// One owner may have replied before another attempt arrived, and the next owner after a later write. Only replies
		// that follow all the values in the context can rule that out.
		got, err = op.runRead(ctx, read)
	}
	if op.givenID != (vclock.RequestID{}) && objectKnows(got.Object, op.givenID) { // An earlier attempt did not use Replace.
		op.RequestID, got.Did = op.givenID, true
	}
	if err != nil && !read.Tolerates(err) {
		return got, nil, err
	}
	mayBeRetry := hasID && (!isOwnerMajority(got.Receipt) || err != nil && read.MayHaveChangedZones)
	switch {
	case got.Did && err != nil && !objectKnows(got.Object, op.RequestID):
		// Only the memory of some replica knows the earlier attempt, so another replica would apply the write again.
		return got, nil, errRetryUnconfirmed
	case got.Did:
		return got, nil, err
	case mayBeRetry && op.Options.Lossy && op.Attempt > 1:
		return got, nil, errRetryUnconfirmed // Even without a context, the retry would win against later writes.
	case mayBeRetry && op.Options.Lossy:
		op.warn(mayOverwriteWarning)
		return got, nil, err
	case mayBeRetry:
		op.warn(nothingReplacedWarning)
		return got, nil, err
	case err != nil && !op.Options.Lossy:
		op.warn(partialReadWarning)
	}
	return got, seen, err
}

func objectKnows(o vclock.Object, id vclock.RequestID) bool {
	return o.HasRequest(id) || o.Replaced(id)
}

func isOwnerMajority(r quorum.Receipt) bool { return r.Primaries > r.N/2 }
