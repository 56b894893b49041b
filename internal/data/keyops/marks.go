package keyops

import (
	"cmp"
	"context"

	"cartwheel/internal/data/claims"
	"cartwheel/quorum"
)

// The mark of an acknowledged write lets a retry succeed although the owners have forgotten the write. The mark can also reach
// owners that the write has not reached yet, so it must not stand for more owners than have acknowledged the write:
//
//  1. n1 is cut off, and acknowledges "milk" with w=1. Only the mark reaches n2 and n3.
//  2. The client retries "milk" with w=2. The precheck reads n2 and n3, and does not find it.
//
// If the retry succeeded, a read of n2 and n3 would miss a write that two owners have supposedly acknowledged.

// markOfAcknowledgement returns the mark for an attempt that has been acknowledged.
func (op *Op) markOfAcknowledgement() claims.Mark {
	receipt := cmp.Or(op.deleteReceipt, op.Result.Receipt)

	switch {
	case op.Kind != OrdinaryType:
		return claims.OnMajority // A linearizable write always has a majority.
	case receipt.Primaries == 0:
		return claims.OnFallbacks
	case !receipt.HasOwnerMajority():
		return claims.OnMinority
	}
	return claims.OnMajority
}

// mayHaveMissedMarkedWrite reports whether the acknowledged attempt may be only on the nodes that a precheck has left out.
func (op *Op) mayHaveMissedMarkedWrite(got quorum.GetResult) bool {
	overlapsWithWrite := op.history.Mark == claims.OnMajority
	return op.history.WasApplied() && !overlapsWithWrite && !op.hasFoundAttempt(got)
}

func (op *Op) hasFoundAttempt(got quorum.GetResult) bool {
	return got.Did || op.hasAppliedRequest(got.Object) || got.Object.Replaced(op.RequestID)
}

// confirmMarkedWrite repeats such a precheck with all owners, and thereby repairs those that lack the write. A retry that accepts
// one replica needs only a mark of its own scope.
func (op *Op) confirmMarkedWrite(ctx context.Context, read quorum.ReadPlan, got quorum.GetResult) (quorum.GetResult, error) {
	isInScope := op.history.Mark != 0
	isOnOwner := op.history.Mark >= claims.OnMinority
	if w := op.plannedWrite(); isInScope && w.AcceptsOneReplica(isOnOwner) {
		got.Receipt = got.Receipt.OfOneReplica(isOnOwner)
		return got, nil
	}

	read.WantedR = quorum.LevelAll
	wide, err := read.Run(ctx, op.Config.Coordinator.Get, &op.Options.Timeout)
	if err != nil {
		return wide, err
	}
	op.advanceSession(wide.Object)

	// A sloppy read with r=all has no wanted owners, and the counts of a local receipt cover only one zone.
	hasAllOwners := !wide.Receipt.FellShort && wide.Receipt.Primaries >= wide.Receipt.N
	wide.Receipt.FellShort = got.Receipt.FellShort
	isOnAnyOwner := op.history.Anywhere == claims.OnMinority
	if op.hasFoundAttempt(wide) || hasAllOwners && isOnAnyOwner {
		return wide, nil
	}

	// The hints may have brought the write long ago, in which case a later retry would not find it either.
	if hasAllOwners && op.mayHaveForgottenAttempt(wide.Object) {
		op.Result.Outcome = OutcomeUnknown
		return wide, errForgotten
	}
	return wide, errRetryUnconfirmed
}
