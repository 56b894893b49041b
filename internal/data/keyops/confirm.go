package keyops

import (
	"context"
	"errors"

	"cartwheel/quorum"
)

const unconfirmedText = "this write has already been applied, but too few owners have confirmed it; " +
	"try again later with the same id\n"

// confirmSuperseded completes the precheck of a superseded retry, given its read and the result
// found. It returns the receipt for the write, or an error unless the write's quorums are met.
func (op *Op) confirmSuperseded(ctx context.Context, precheck *quorum.ReadPlan, found quorum.GetResult) (quorum.Receipt, error) {
	if w := op.plannedWrite(); !w.NeedsConfirmation(precheck, found.Receipt) {
		return found.Receipt, nil
	}

	read := op.planRead(quorum.ForConfirmation)
	got, err := read.Run(ctx, op.Config.Coordinator.Get, &op.Options.Timeout)
	op.Result.Receipt = got.Receipt

	// The error itself would name a level of the read, which the client has not set.
	if missed, hasMissedQuorum := errors.AsType[*quorum.UnsatisfiedError](err); hasMissedQuorum {
		return got.Receipt, &Error{Code: Unavailable, Text: unconfirmedText, Causes: missed.Causes}
	}

	// The owners of this read may lack the object, because the precheck may have found it elsewhere.
	hasMissedObject := err == nil && !got.Object.Clock.Descends(found.Object.Clock)
	if hasMissedObject {
		return got.Receipt, reject(Unavailable, unconfirmedText)
	}
	return got.Receipt, err
}
