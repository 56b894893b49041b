package quorum

import (
	"context"
	"errors"
	"slices"

	"cartwheel/internal/base/attempt"
	"cartwheel/internal/data/crdt"
	"cartwheel/vclock"
)

// An update is a put that carries an operation on a data type instead of a value. It differs from
// other puts in two ways:
//
//   - The first owner that is healthy and not slow coordinates it, even if the receiving node is an owner
//     too. A healthy cluster then keeps one sibling and one actor for the key, and a retry meets its
//     first attempt. Correctness does not depend on this.
//   - In some cases the coordinator first reads the key, and its store merges the result before it
//     applies the operation. The store asks for that read by refusing the update with ReadFirst.

// runUpdate is like runPut for a put with an Update. It repeats the put once if the local store
// asks for a read.
func (c *Coordinator) runUpdate(ctx context.Context, r PutRequest, mayForward, asFallback bool) (PutResult, error) {
	kind := attempt.Of(r.Attempt)
	if r.RequestID == (vclock.RequestID{}) {
		// The update may be sent to several nodes, which must recognize it as one operation.
		r.RequestID = vclock.NewRequestID()
		kind = attempt.First
	}
	deadline := c.peers.now() + r.Timeout
	result, err := c.runPut(ctx, &putOp{request: r, attempt: kind, mayForward: mayForward, asFallback: asFallback})
	if !hasReason(err, ReadFirst) {
		return result, err
	}
	// The error is an UnsatisfiedError if another node may have applied the update in the meantime.
	unknown, mayBeWritten := errors.AsType[*UnsatisfiedError](err)
	if r.Timeout = deadline - c.peers.now(); mayBeWritten {
		kind = attempt.CertainRetry
	}
	result, err = c.runPut(ctx, &putOp{request: r, attempt: kind, mayForward: mayForward, asFallback: asFallback, mustRead: true})
	if err != nil && mayBeWritten {
		failure := afterUnknownOutcome(unknown, err)
		return PutResult{Receipt: failure.Receipt}, failure
	}
	return result, err
}

// afterUnknownOutcome returns the error of an update whose second pass has failed with err. The first
// pass has failed with first, and may have applied the update, so the outcome is unknown in any case.
func afterUnknownOutcome(first *UnsatisfiedError, err error) *UnsatisfiedError {
	if second, ok := errors.AsType[*UnsatisfiedError](err); ok {
		failure := *second
		failure.Written = true
		return &failure
	}
	// err takes the place of the ReadFirst refusal, which means nothing to a client.
	failure := *first
	failure.Causes = append(slices.Clone(first.Causes[:len(first.Causes)-1]), err)
	return &failure
}

// hasReason reports whether err is a refusal with the given reason, or has such a refusal as its
// last cause.
func hasReason(err error, reason Reason) bool {
	if e, ok := err.(*UnsatisfiedError); ok && len(e.Causes) > 0 {
		err = e.Causes[len(e.Causes)-1]
	}
	e, ok := err.(*RefusedError)
	return ok && e.Reason == reason
}

// toUpdate returns the update for the local replica, or nil if the request is a plain put.
func (r *PutRequest) toUpdate(kind attempt.Kind) *crdt.Update {
	if r.Update == nil {
		return nil
	}
	u := *r.Update
	u.RequestID = r.RequestID
	u.Retry = kind == attempt.CertainRetry
	u.Expiry = r.Expiry
	return &u
}

// errPlainWrite rejects a plain value in a bucket with a data type.
func errPlainWrite(t crdt.Type) error {
	return &RefusedError{Reason: WrongType, Text: "this bucket has the data type " + t.String() +
		", so it does not accept plain values; POST an operation to .../datatypes/KEY instead"}
}
