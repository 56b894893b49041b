package keyops

import (
	"context"
	"errors"

	"cartwheel/quorum"
)

// confirmSuperseded completes the precheck of a superseded retry, given its read and the result
// found. It returns the receipt for the write, or an error unless the write's quorums are met.
func (op *Op) confirmSuperseded(ctx context.Context, precheck *quorum.ReadPlan, found quorum.GetResult) (quorum.Receipt, error) {
	w := op.plannedWrite()

	var err error
	if w.NeedsConfirmation(precheck) {
		read := op.planRead(quorum.ForConfirmation)
		read.Sloppy = precheck.Sloppy
		found, err = op.repair(ctx, &read, found)
	}

	if err == nil && w.NeedsMoreReplies(found.Receipt) {
		read := op.planRead(quorum.ForWriteQuorums)
		found, err = op.repair(ctx, &read, found)
	}
	return found.Receipt, err
}

// repair runs a read that must bring the object of an earlier result to its own quorums.
func (op *Op) repair(ctx context.Context, read *quorum.ReadPlan, earlier quorum.GetResult) (quorum.GetResult, error) {
	got, err := read.Run(ctx, op.Config.Coordinator.Get, &op.Options.Timeout)
	op.Result.Receipt = got.Receipt

	// With fallback nodes, two reads may have no owner in common.
	hasMissedObject := err == nil && !got.Object.Clock.Descends(earlier.Object.Clock)

	// The error of a missed quorum would name a level of the read, which the client has not set.
	_, hasMissedQuorum := errors.AsType[*quorum.UnsatisfiedError](err)
	if hasMissedObject || hasMissedQuorum {
		return got, errRetryUnconfirmed
	}
	return got, err
}
