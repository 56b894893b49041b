package keyops

import (
	"cmp"
	"context"
	"errors"
	"time"

	"cartwheel/internal/data/crdt"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// precheckReasons says why the object must be read before a write. The zero value means that no
// read is needed.
type precheckReasons struct {
	conditional     bool // the write has conditions
	contextMissing  bool // the write has no context, and the bucket requires one
	idempotent      bool // the write has an idempotency key, and may be a retry
	deletesCurrent  bool // the write deletes the values that the read finds
	replacesCurrent bool // the write replaces the values that the read finds
}

// onlyDetectsRetry reports whether the write needs nothing else from the read.
func (why precheckReasons) onlyDetectsRetry() bool { return why == precheckReasons{idempotent: true} }

// isOptional reports whether the write proceeds if too few replicas reply to the read.
func (why precheckReasons) isOptional() bool {
	return !why.conditional && !why.contextMissing && !why.deletesCurrent
}

// tolerates reports whether the write proceeds after this error of the read.
func (why precheckReasons) tolerates(err error) bool {
	return why.onlyDetectsRetry() || why.isOptional() && lacksReplicas(err)
}

func (op *Op) precheckReasonsForPut() precheckReasons {
	why := precheckReasons{replacesCurrent: op.replacesCurrent()}
	why.idempotent = op.IdempotencyKey != "" || why.replacesCurrent && op.RequestID != vclock.RequestID{}
	if !op.KeyGenerated { // Only this request and its retries can have written to a generated key.
		why.conditional = op.Conditional
		why.contextMissing = len(op.Context) == 0 && op.Bucket.RequireContext
	}
	return why
}

// PutReadsFirst reports whether a put to an ordinary key has a precheck, to which the read quorums apply.
func (op *Op) PutReadsFirst() bool { return op.precheckReasonsForPut() != precheckReasons{} }

// retryState says what a precheck has found of an earlier attempt.
type retryState uint8

const (
	writeNew        retryState = iota // no earlier attempt is known
	writeRepeated                     // the write is a retry, and its value is still stored
	writeSuperseded                   // the write is a retry, and its value has been replaced
)

// optionalReadTime limits a precheck without which the write can proceed.
const optionalReadTime = time.Second

// nonAtomicWarning is the warning for a conditional write in an ordinary bucket.
const nonAtomicWarning = "This conditional write is not atomic, so concurrent writers can all succeed; " +
	"for a compare-and-set, use a consistent bucket type such as /types/consistent."

// precheck reads the object if there is a reason to, and returns an error if the write must not proceed. It takes no lock,
// so two concurrent writers can both pass.
//
// The conditions of a repeated write are skipped, because they referred to the object before
// the first attempt. The write should still be sent. The replica that has it assigns no new dot,
// and forwards the object to any replicas that the first attempt missed.
func (op *Op) precheck(ctx context.Context, why precheckReasons) (state retryState, got quorum.GetResult, err error) {
	if why == (precheckReasons{}) {
		return writeNew, got, nil
	}
	if why.conditional {
		op.warn(nonAtomicWarning)
	}
	var seen vclock.Clock
	if why.replacesCurrent {
		got, seen, err = op.readToReplace(ctx, why)
	} else {
		got, err = op.readBeforeWrite(ctx, why)
	}
	switch {
	case err != nil && why.tolerates(err):
		if why.onlyDetectsRetry() || why.idempotent && op.Options.Lossy {
			// Only owners remember request ids. With PW >= 1, an owner assigns the dot, so a retry is still detected.
			op.Options.PW = cmp.Or(op.Options.PW, 1)
		}
	case err != nil:
		op.Result.Receipt = got.Receipt
		return writeNew, got, err
	case got.Object.HasRequest(op.RequestID), op.Bucket.DataType != crdt.None && crdt.HasRequest(got.Object, op.RequestID):
		return writeRepeated, got, nil
	case got.Did, op.KeyGenerated && !got.Object.Missing():
		got, err = op.confirmInZones(ctx, precheckOptions(op.Options, op.Bucket.Replicas(), why), got)
		return writeSuperseded, got, err
	case !why.isOptional():
		current := op.view(got.Object, got.Receipt)
		if err = op.checkCurrent(current, why); err != nil {
			op.Result.View = current
			return writeNew, got, err
		}
	}
	if why.replacesCurrent {
		// The put keeps only the context, so that the old values take no memory while the client sends the new one.
		// This context also overrides that of a condition, because a retry can satisfy a condition with a later write.
		op.Context, got = seen, quorum.GetResult{}
	}
	return writeNew, got, nil
}

// confirmInZones completes the precheck of a superseded retry, whose read had the options o and the result got. Such a retry
// is acknowledged without a write, so read repair must have reached the majorities that the write asks for. A majority
// of the cluster may include only one owner of a zone, so confirmInZones reads again with each_quorum if necessary.
func (op *Op) confirmInZones(ctx context.Context, o quorum.Options, got quorum.GetResult) (quorum.GetResult, error) {
	needsZones := o.W.IsZoned() || o.DW.IsZoned()
	if op.Bucket.PerZone {
		needsZones = !o.CountsOneZone(true)
	}
	if !needsZones || o.R.IsZoned() {
		return got, nil
	}
	o.R, o.Timeout = quorum.LevelEachQuorum, op.Options.Timeout
	start := time.Now()
	confirmed, err := op.Config.Coordinator.Get(ctx, quorum.GetRequest{Key: op.Key, Room: op.Config.WriteQuota, Options: o})
	op.Options.Timeout -= time.Since(start)
	got.Receipt, op.Result.Receipt = confirmed.Receipt, confirmed.Receipt
	return got, err
}

// checkCurrent returns an error if the key's current values rule out a new write. Conditions that hold update op.Context.
func (op *Op) checkCurrent(current View, why precheckReasons) (err error) {
	if why.conditional {
		if op.Context, err = op.Source.CheckConditions(current); err != nil {
			return err
		}
	}
	switch {
	case why.deletesCurrent && !why.idempotent && !current.Exists(): // An idempotent delete writes its tombstone anyway.
		return ErrNotFound
	case why.contextMissing && current.Exists():
		return errContextRequired
	}
	return nil
}

// readBeforeWrite runs the read of a precheck, and subtracts its duration from the write's timeout. A read that only detects
// a retry does not have to satisfy the session, but its result still enters the token, because it may be the write's result.
func (op *Op) readBeforeWrite(ctx context.Context, why precheckReasons) (got quorum.GetResult, err error) {
	read := quorum.GetRequest{Key: op.Key, RequestID: op.RequestID, Room: op.Config.WriteQuota, Options: precheckOptions(op.Options, op.Bucket.Replicas(), why)}
	read.Partial = why.replacesCurrent && why.isOptional()
	if read.Partial && why.idempotent && op.mayHaveChangedZones() {
		read.R = quorum.LevelEachQuorum
	}
	start := time.Now()
	if !why.onlyDetectsRetry() {
		got, err = op.readInSession(ctx, read)
	} else if got, err = op.Config.Coordinator.Get(ctx, read); err == nil {
		op.advanceSession(got.Object)
	}
	op.Options.Timeout -= time.Since(start)
	if missed, ok := errors.AsType[*quorum.UnsatisfiedError](err); ok && why.idempotent {
		missed.R1Suffices = false // precheckOptions would raise r=1 to a majority again.
	}
	return got, err
}

// precheckOptions returns the options of the read before a write that has the options o. To detect
// a retry, the read uses at least a majority of the owners that the write counts. It also repairs the
// replicas before it returns, because one of them will probably assign the write's dot.
func precheckOptions(o quorum.Options, replicas int, why precheckReasons) quorum.Options {
	if why.isOptional() {
		o.Timeout = min(o.Timeout/2, optionalReadTime)
	}
	if !why.idempotent {
		return o
	}
	if o.R == quorum.LevelLocalQuorum || o.R >= 0 && int(o.R) <= replicas/2 {
		o.R = quorum.LevelQuorum
		if o.WritesLocally() {
			o.R = quorum.LevelLocalQuorum
		}
	}
	o.RepairBefore = true
	if why.replacesCurrent && why.isOptional() {
		o.Sloppy = false // A fallback node cannot rule out an earlier attempt.
	}
	return o
}
