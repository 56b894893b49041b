package keyops

import (
	"context"
	"errors"
	"slices"
	"time"

	"cartwheel/internal/base/sender"
	"cartwheel/internal/data/ageing"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// maxPutRounds limits how often a put reads and writes while concurrent puts keep filling the key with siblings.
const maxPutRounds = 10

// put writes a value to an ordinary key. If concurrent puts reach the limit of siblings after its read, a put that replaces
// the current values starts again, because its next read covers those siblings.
func (op *Op) put(ctx context.Context, expiry int64) error {
	op.identifyTimedRetry()
	if err := op.identifyPut(ctx); err != nil {
		return err
	}

	start := time.Now()
	deadline := start.Add(op.Options.Timeout)
	mayStartAgain := op.describeWrite().ReplacesCurrent()
	warnings := len(op.Result.Warnings)

	err := op.putOnce(ctx, expiry)
	if !mayStartAgain || !isSiblingLimit(err) {
		return err
	}

	endTurn, hasTurn := op.Config.Restarts.await(ctx, op.Key, deadline)
	if !hasTurn {
		return err
	}
	defer endTurn()

	delay := sender.DelayOf(ctx)
	delay.Waited += time.Since(start)
	delay.MayBeLate = delay.MayBeLate || delay.Waited >= sender.LateAfter
	ctx = sender.WithDelay(ctx, delay)

	for round := 2; round <= maxPutRounds && isSiblingLimit(err); round++ {
		op.Options.Timeout = time.Until(deadline)
		if op.Options.Timeout <= 0 {
			break
		}

		op.Context = nil
		op.Result.Warnings = op.Result.Warnings[:warnings]
		err = op.putOnce(ctx, expiry)
	}
	return err
}

func isSiblingLimit(err error) bool {
	refusal, isRefused := errors.AsType[*quorum.RefusedError](err)
	return isRefused && refusal.Reason == quorum.TooManySiblings
}

// putOnce runs the precheck and the write. It asks for the value only after the precheck, so that a client need not send a
// value that would be rejected.
func (op *Op) putOnce(ctx context.Context, expiry int64) error {
	why := op.describeWrite().ReasonsForPut()
	state, got, err := op.precheck(ctx, why)
	if err != nil {
		return err
	}
	if err := op.Source.Retain(got.Object); err != nil {
		return err
	}
	put := quorum.PutRequest{Context: op.Context, Expiry: expiry, ContentType: op.ContentType, Meta: op.Meta, HasRead: why != 0}
	put.IsContextShort = op.IsContextShort
	if put.Value, err = op.admitWrite(); err != nil {
		return err
	}
	if expiry != 0 && state == writeNew && len(put.Context) == 0 && op.givenID != (vclock.RequestID{}) && op.IdempotencyKey == "" {
		put.Context = op.RequestID.BriefContext() // The put has replaced nothing, so its id need not delay reaping.
	}
	r := &op.Result
	if state == writeSuperseded {
		err = op.skipSupersededPut(ctx, put.Value, got)
	} else {
		err = op.write(ctx, &put)
	}
	if r.Stored {
		op.noteExpiry(expiryOfPut(&put, got.Object, r.Object))
		op.warnOfManySiblings()
	}
	if err != nil || !op.ReturnBody {
		return err
	}
	if op.checkTimeFor(r.Object) != nil {
		return reject(Unavailable, "The write was stored, but "+cannotTellExpiry+"\n")
	}

	r.View = op.view(r.Object, r.Receipt)
	r.Notes += r.expiredNote()
	r.Notes += r.mergeSiblings(op.Resolve)
	return nil
}

// skipSupersededPut handles the retry of a put whose value has since been replaced, given the result of its precheck. It
// writes nothing, because that would resurrect the old value.
func (op *Op) skipSupersededPut(ctx context.Context, value []byte, got quorum.GetResult) error {
	if got.Object.Contradicts(&vclock.Write{RequestID: op.RequestID, ContentType: op.ContentType, Meta: op.Meta, Value: value}) {
		return &quorum.RefusedError{Reason: quorum.RequestIDReused}
	}
	if op.ReturnBody {
		if err := op.readResult(ctx); err != nil {
			return err
		}
	}
	op.Result.Receipt = got.Receipt // The read of the result says nothing about the write.
	op.warn(replayWarning)
	return nil
}

const shortReadWarning = "Fewer owners than the bucket's r replied to the read before this write, so that read may have missed a value."

// write completes a put or update from the fields of op, and sends it to the coordinator. An error with Result.Stored means
// that Result.Object lacks writes which the session has seen, and must not be shown.
func (op *Op) write(ctx context.Context, put *quorum.PutRequest) error {
	if err := op.awaitClaim(); err != nil {
		return err
	}

	put.Key, put.RequestID, put.Attempt, put.Options = op.Key, op.RequestID, op.Attempt, op.Options
	put.HasReadMajority = op.hasReadMajority
	put.Since = op.retriesSince
	// A session needs the resulting object, because a forwarded put reports its dot in no other way.
	put.ReturnBody = op.ReturnBody || mayBeReplay(put) || op.Session != nil
	op.Result.Submitted = true
	var deadline time.Time
	if op.Session != nil {
		deadline = time.Now().Add(put.Timeout)
		if err := op.addSessionToWrite(ctx, put); err != nil {
			return err
		}
	}
	done, err := op.Config.Coordinator.Put(ctx, *put)
	op.Result.Object, op.Result.Receipt = done.Object, done.Receipt
	if err != nil {
		return err
	}
	op.Result.Stored = true
	if op.readFellShort || done.Receipt.FellShort {
		op.warn(shortReadWarning)
	}
	op.Result.Symptom = ageing.Of(done.Object, op.Config.MaxDataTypeBytes)
	op.advanceSession(done.Object)
	if mayBeReplay(put) && isOutdatedReplay(put, done.Object, op.now()) {
		op.warn(replayWarning)
	}
	if op.Session != nil && op.ReturnBody {
		return op.addSessionToResult(ctx, deadline)
	}
	return nil
}

// ContextAfterPut returns the context for the client's next write after a successful put. It returns "" unless the put's
// value is the only sibling, because the context would otherwise overwrite values that the client has not seen.
func (op *Op) ContextAfterPut() string {
	if op.Kind != OrdinaryType {
		return op.Result.Context
	}
	o := op.Result.Object
	siblings := o.Siblings
	if len(siblings) > 1 {
		// A context that covers an expired value does not cover the tombstone that has since freed it.
		siblings = slices.DeleteFunc(slices.Clone(siblings), func(s vclock.Sibling) bool { return s.IsFreed() })
	}
	if len(siblings) != 1 || siblings[0].RequestID != op.RequestID || siblings[0].Deleted {
		return ""
	}
	return op.contextOf(o)
}
