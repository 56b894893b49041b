package keyops

import (
	"cmp"
	"context"
	"errors"

	"cartwheel/internal/base/attempt"
	"cartwheel/internal/data/claims"
	"cartwheel/internal/model/crdt"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// describeWrite collects the facts from which quorum/read_plan.go decides whether the write reads first.
func (op *Op) describeWrite() quorum.ReceivedWrite {
	return quorum.ReceivedWrite{
		HasContext:           op.HasContext,
		HasConditions:        op.Conditional,
		HasRequestID:         op.RequestID != vclock.RequestID{},
		HasIdempotencyKey:    op.IdempotencyKey != "",
		WasApplied:           op.history.WasApplied(),
		IsCertainRetry:       attempt.Of(op.Attempt) == attempt.CertainRetry,
		AsksToReplace:        op.Replace,
		LacksRequiredContext: op.Bucket.RequireContext && !op.HasContext && len(op.Context) == 0,
		IsKeyGenerated:       op.KeyGenerated,
		IsLastWriteWins:      op.Options.Lossy,
		HasDataType:          op.Bucket.DataType != crdt.None,
		HasSessionWrites:     op.Session != nil && len(op.Session.next) > 0,
	}
}

// PutReadsFirst reports whether a put to an ordinary key has a precheck, to which the read quorums apply.
func (op *Op) PutReadsFirst() bool { return op.describeWrite().ReasonsForPut() != 0 }

// retryState says what a precheck has found of an earlier attempt.
type retryState uint8

const (
	writeNew        retryState = iota // no earlier attempt is known
	writeRepeated                     // the write is a retry, and its value is still stored
	writeSuperseded                   // the write is a retry, and its value has been replaced
)

// precheck reads the object if there is a reason to, and returns an error if the write must not proceed. It takes no lock,
// so two concurrent writers can both pass.
//
// The conditions of a repeated write are skipped, because they referred to the object before
// the first attempt. The write should still be sent. The replica that has it assigns no new dot,
// and forwards the object to any replicas that the first attempt missed.
func (op *Op) precheck(ctx context.Context, why quorum.ReadReasons) (state retryState, got quorum.GetResult, err error) {
	if why == 0 {
		return writeNew, got, nil
	}
	read := op.planRead(why)
	got, err = op.runRead(ctx, &read)
	var seen vclock.Clock
	if why.Has(quorum.ForReplacement) {
		got, seen, err = op.findValuesToReplace(ctx, &read, got, err)
	}
	switch {
	case err != nil && op.describeWrite().MayRepeatPost():
		return writeNew, got, errRetryUnconfirmed
	case err != nil && read.Tolerates(err) && !op.history.WasApplied():
		reliesOnOwner := why == quorum.ForRetry || why.Has(quorum.ForRetry) && op.Options.Lossy
		if reliesOnOwner {
			// Only owners remember request ids. With PW >= 1, an owner assigns the dot, so a retry is still detected.
			op.Options.PW = cmp.Or(op.Options.PW, 1)
		}
	case err != nil:
		op.Result.Receipt = got.Receipt
		return writeNew, got, err
	case op.hasAppliedRequest(got.Object):
		return writeRepeated, got, nil
	case got.Did, op.KeyGenerated && !got.Object.Missing():
		got.Receipt, err = op.confirmSuperseded(ctx, &read, got)
		return writeSuperseded, got, err
	case !read.IsOptional:
		if err = op.checkTimeFor(got.Object); err != nil {
			return writeNew, got, err
		}
		current := op.view(got.Object, got.Receipt)
		if err = op.checkCurrent(current, why); err != nil {
			op.isRuledOut = true
			if op.mayHaveForgottenAttempt(got.Object) {
				op.Result.Outcome = OutcomeUnknown
				return writeNew, got, errForgotten
			}

			op.Result.View = current
			return writeNew, got, err
		}
	}
	if why.Has(quorum.ForReplacement) {
		// The put keeps only the context, so that the old values take no memory while the client sends the new one.
		op.Context, got = seen, quorum.GetResult{}
	}
	return writeNew, got, nil
}

// hasAppliedRequest reports whether the object itself shows that the write has been applied.
func (op *Op) hasAppliedRequest(o vclock.Object) bool {
	isUpdate := op.Action == Update || op.Bucket.DataType != crdt.None
	return o.HasRequest(op.RequestID) || isUpdate && crdt.HasRequest(o, op.RequestID)
}

// checkCurrent returns an error if the key's current values rule out a new write. Conditions that hold update op.Context.
func (op *Op) checkCurrent(current View, why quorum.ReadReasons) (err error) {
	if why.Has(quorum.ForCondition) {
		if op.Context, err = op.Source.CheckConditions(current); err != nil {
			return err
		}
	}
	switch {
	case why.Has(quorum.ForDeletion) && !why.Has(quorum.ForRetry) && !current.Exists(): // An idempotent delete writes its tombstone anyway.
		return ErrNotFound
	case why.Has(quorum.ForMissingContext) && current.Exists():
		return errContextRequired
	}
	return nil
}

func (op *Op) plannedWrite() quorum.PlannedWrite {
	return quorum.PlannedWrite{
		Options:      op.Options,
		Attempt:      op.Attempt,
		IsTimedRetry: op.retriesSince != 0,
		Replicas:     op.Bucket.Replicas(),
		PerZone:      op.Bucket.PerZone,
		WasPerZone:   op.Bucket.WasPerZone,
		IsOnMajority: op.history.Mark == claims.OnMajority,
	}
}

// planRead returns the plan for a read before the write.
func (op *Op) planRead(why quorum.ReadReasons) quorum.ReadPlan {
	w := op.plannedWrite()
	read := quorum.PlanRead(why, &w)
	read.Key, read.RequestID, read.Room = op.Key, op.RequestID, op.Config.WriteQuota
	return read
}

// runRead runs the read of a precheck. A read that only detects a retry does not have to satisfy the session, but its result
// still enters the token, because it may be the write's result.
func (op *Op) runRead(ctx context.Context, read *quorum.ReadPlan) (got quorum.GetResult, err error) {
	read.ValueBytes = int64(op.Bucket.MaxValueBytes)

	if read.Reasons != quorum.ForRetry {
		got, err = read.Run(ctx, op.readInSession, &op.Options.Timeout)
	} else if got, err = read.Run(ctx, op.Config.Coordinator.Get, &op.Options.Timeout); err == nil {
		op.advanceSession(got.Object)
	}
	if missed, ok := errors.AsType[*quorum.UnsatisfiedError](err); ok && read.Reasons.Has(quorum.ForRetry) {
		missed.R1Suffices = false // The plan would raise r=1 to a majority again.
	}
	if err == nil && op.mayHaveMissedMarkedWrite(got) {
		got, err = op.confirmMarkedWrite(ctx, *read, got)
	}
	got.Did = got.Did || op.history.WasApplied()
	op.readFellShort = op.readFellShort || got.Receipt.FellShort
	op.hasReadMajority = err == nil && read.Reasons.Has(quorum.ForRetry) && (read.R.IsZoned() || !op.Options.WritesLocally())
	return got, err
}
