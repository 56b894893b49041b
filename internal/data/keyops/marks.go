package keyops

import (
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

// acknowledgement holds the facts about an acknowledged attempt on which its mark depends.
type acknowledgement struct {
	receipt        quorum.Receipt
	earlier        claims.History
	isLinearizable bool
	countsOneZone  bool
}

func (op *Op) describeAcknowledgement(earlier claims.History) acknowledgement {
	return acknowledgement{
		receipt:        op.Result.Receipt,
		earlier:        earlier,
		isLinearizable: op.Kind != OrdinaryType,
		countsOneZone:  op.Options.CountsOneZone(op.Bucket.PerZone),
	}
}

// mark returns "" if only fallback nodes have the write. No read of the owners could confirm such a write, so it keeps its claim.
func (a acknowledgement) mark() claims.Mark {
	wasOnMajority := a.earlier.WasApplied && !a.earlier.MayBeOnMinority
	isOnMajority := a.receipt.HasOwnerMajority() && !a.countsOneZone

	switch {
	case a.isLinearizable, wasOnMajority, isOnMajority:
		return claims.OnMajority
	case a.receipt.Primaries > 0:
		return claims.OnMinority
	}
	return ""
}

// mayHaveMissedMarkedWrite reports whether the acknowledged attempt may be only on the owners that a read has left out.
func (op *Op) mayHaveMissedMarkedWrite(got quorum.GetResult) bool {
	return op.history.MayBeOnMinority && !op.hasFoundAttempt(got)
}

func (op *Op) hasFoundAttempt(got quorum.GetResult) bool {
	return got.Did || op.hasAppliedRequest(got.Object) || got.Object.Replaced(op.RequestID)
}

// confirmMarkedWrite repeats such a read with all owners, and thereby repairs those that lack the write. A retry that accepts
// one replica needs only the mark.
func (op *Op) confirmMarkedWrite(ctx context.Context, read quorum.ReadPlan, got quorum.GetResult) (quorum.GetResult, error) {
	if w := op.plannedWrite(); w.AcceptsOneOwner() {
		got.Receipt = got.Receipt.OfOneOwner()
		return got, nil
	}

	read.WantedR = quorum.LevelAll
	wide, err := read.Run(ctx, op.Config.Coordinator.Get, &op.Options.Timeout)
	if err != nil {
		return wide, err
	}

	isConfirmed := !wide.Receipt.FellShort || op.hasFoundAttempt(wide)
	wide.Receipt.FellShort = got.Receipt.FellShort
	if isConfirmed {
		return wide, nil
	}

	// A local write has chosen not to depend on the other zones.
	if op.Options.CountsOneZone(op.Bucket.PerZone) {
		op.warn(shortRetryWarning)
		return wide, nil
	}
	return wide, errRetryUnconfirmed
}
