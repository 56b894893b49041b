package keyops

import (
	"context"
	"encoding/hex"

	"cartwheel/internal/model/crdt"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// delete deletes an ordinary key, or a key with a data type.
func (op *Op) delete(ctx context.Context) error {
	if _, err := op.admitWrite(); err != nil {
		return err
	}
	op.identifyTimedRetry()
	op.identifyDelete()

	w := op.describeWrite()
	why := w.ReasonsForDelete()
	if why == quorum.ForDeletion {
		why = 0 // Coordinator.Delete performs this read itself.
	}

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
	if err := op.awaitClaim(); err != nil {
		return err
	}

	del := quorum.DeleteRequest{Key: op.Key, RequestID: op.RequestID, Attempt: op.Attempt, Room: op.Config.WriteQuota, Options: op.Options,
		Context: op.Context, HasContext: op.HasContext || why.Has(quorum.ForDeletion), HasRead: why != 0,
		ReturnBody: w.IsIdempotentDelete()} // isOutdatedDelete needs the object.
	del.IsContextShort = op.IsContextShort
	del.HasReadCounter = !op.HasContext && crdt.HasState(crdt.Counter, got.Object)
	del.Since = op.retriesSince
	op.Result.Submitted = true
	done, err := op.deleteInSession(ctx, del)
	op.Result.Receipt, op.deleteReceipt = done.Receipt, done.Receipt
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
	if isOutdatedDelete(&del, state, done.Written, op.now()) {
		op.warn(replayWarning)
	}
	return nil
}

// identifyDelete derives the request id of a delete. The retry of a delete could remove newer values, so the owners
// must remember its id for as long as they remember an idempotency key.
func (op *Op) identifyDelete() {
	if op.RequestID != (vclock.RequestID{}) {
		op.RequestID = deriveRequestID(purposeDelete, op.Key, hex.EncodeToString(op.RequestID[:]))
	}
	op.applyIdempotencyKey(purposeDelete)
}
