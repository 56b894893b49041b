package keyops

import (
	"context"
	"encoding/hex"
	"time"

	"cartwheel/internal/data/crdt"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// delete deletes an ordinary key, or a key with a data type.
func (op *Op) delete(ctx context.Context) error {
	if _, err := op.admitWrite(); err != nil {
		return err
	}
	idempotent := op.identifyDelete()
	// The replicas recognize the retry of a typed delete. Only its conditions need to know about the first attempt.
	why := reasonIf(op.Conditional, quorum.ForCondition) | reasonIf(idempotent && (op.Bucket.DataType == crdt.None || op.Conditional), quorum.ForRetry)
	// Without any other reason for a precheck, the coordinator reads the current values itself.
	why |= reasonIf(!op.HasContext && why != 0, quorum.ForDeletion)
	state, got, err := op.precheck(ctx, why)
	switch {
	case err != nil:
		return err
	case state == writeSuperseded:
		op.Result.Receipt = got.Receipt
		op.warn(replayWarning)
		return nil
	case state == writeNew && len(op.Context) == 0 && !op.HasContext:
		op.Context = got.Object.Context()
	}
	del := quorum.DeleteRequest{Key: op.Key, RequestID: op.RequestID, Attempt: op.Attempt, Room: op.Config.WriteQuota, Options: op.Options,
		Context: op.Context, HasContext: op.HasContext || why.Has(quorum.ForDeletion),
		ReturnBody: idempotent} // isOutdatedDelete needs the object.
	op.Result.Submitted = true
	done, err := op.deleteInSession(ctx, del)
	op.Result.Receipt = done.Receipt
	switch {
	case err != nil:
		return err
	case done.NotFound:
		op.Result.View = op.view(done.Object, done.Receipt)
		return ErrNotFound
	case state == writeNew && why.Has(quorum.ForDeletion):
		// An idempotent delete has written a tombstone even if there was no value. The replicas would otherwise not remember
		// the request id, and a retry could delete a newer value.
		if before := op.view(got.Object, got.Receipt); !before.Exists() {
			op.Result.View = before
			return ErrNotFound
		}
	}
	if isOutdatedDelete(&del, state, done.Written, time.Now()) {
		op.warn(replayWarning)
	}
	return nil
}

// identifyDelete derives the request id of a delete, and reports whether a retry must be recognized.
//
// A delete with a context always removes the same values. A delete without a context, or in a
// last-write-wins bucket, removes the current values, so its retry could remove newer ones. Such a
// delete with a request id is therefore treated like one with an idempotency key: the owners
// remember the id even after the tombstone is replaced, and the precheck asks them for it.
func (op *Op) identifyDelete() (idempotent bool) {
	if op.IdempotencyKey == "" && op.RequestID != (vclock.RequestID{}) {
		op.RequestID = deriveRequestID(purposeDelete, op.Key, hex.EncodeToString(op.RequestID[:]))
		return !op.HasContext || op.Options.Lossy
	}
	op.applyIdempotencyKey(purposeDelete)
	return op.IdempotencyKey != ""
}
