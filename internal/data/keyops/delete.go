package keyops

import (
	"context"
	"encoding/hex"
	"errors"
	"time"

	"cartwheel/quorum"
	"cartwheel/vclock"
)

// ShortDeleteWarning is the warning for a delete that has met rw, but not its bucket's r or w.
const ShortDeleteWarning = "Fewer owners than the bucket's r or w took part in this delete, so a read may still find a value; " +
	"repeat the delete with a new request id when all owners are up, unless the key has been written again. " +
	"The property rw sets how many replicas a delete must reach."

// deleteAndWarn is like delete, and warns if the result depends on fewer owners than it should.
func (op *Op) deleteAndWarn(ctx context.Context) error {
	err := op.delete(ctx)

	if errors.Is(err, ErrNotFound) && !op.Result.Receipt.FellShort {
		op.confirmTombstone(ctx)
	}

	hasSucceeded := err == nil || errors.Is(err, ErrNotFound)
	if hasSucceeded && (op.readFellShort || op.Result.Receipt.FellShort) {
		op.warn(ShortDeleteWarning)
	}
	return err
}

// confirmTombstone repairs the wanted owners after a delete has found only a tombstone. The delete
// that wrote the tombstone may have fallen short, and its client may now be repeating it.
func (op *Op) confirmTombstone(ctx context.Context) {
	if op.Options.WantedW == 0 || op.Result.Object.Missing() {
		return
	}

	read := op.planRead(quorum.ForRetry)
	read.WantedR = op.Options.WantedW
	got, err := read.Run(ctx, op.Config.Coordinator.Get, &op.Options.Timeout)
	op.readFellShort = op.readFellShort || err != nil || got.Receipt.FellShort
}

// delete deletes an ordinary key, or a key with a data type.
func (op *Op) delete(ctx context.Context) error {
	if _, err := op.admitWrite(); err != nil {
		return err
	}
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
	del := quorum.DeleteRequest{Key: op.Key, RequestID: op.RequestID, Attempt: op.Attempt, Room: op.Config.WriteQuota, Options: op.Options,
		Context: op.Context, HasContext: op.HasContext || why.Has(quorum.ForDeletion), HasRead: why != 0,
		ReturnBody: w.IsIdempotentDelete()} // isOutdatedDelete needs the object.
	op.Result.Submitted = true
	done, err := op.deleteInSession(ctx, del)
	op.Result.Receipt = done.Receipt
	op.warnOfCaveats(done.Receipt.Caveats)
	switch {
	case err != nil:
		return err
	case done.NotFound:
		op.Result.View = op.view(done.Object, done.Receipt)
		return ErrNotFound
	case state == writeNew && why.Has(quorum.ForDeletion):
		// An idempotent delete has written a tombstone even if there was no value. The replicas would otherwise not remember
		// the request id, and a retry could delete a newer value.
		got.Receipt.FellShort = done.Receipt.FellShort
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

// identifyDelete derives the request id of a delete. The retry of a delete could remove newer values, so the owners
// must remember its id for as long as they remember an idempotency key.
func (op *Op) identifyDelete() {
	if op.RequestID != (vclock.RequestID{}) {
		op.RequestID = deriveRequestID(purposeDelete, op.Key, hex.EncodeToString(op.RequestID[:]))
	}
	op.applyIdempotencyKey(purposeDelete)
}
