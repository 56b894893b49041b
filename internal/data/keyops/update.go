package keyops

import (
	"context"
	"fmt"

	"cartwheel/internal/model/crdt"
	"cartwheel/quorum"
)

// update applies an operation to the value of a data type. It needs no precheck, because an update has no conditions, and the
// replicas recognize a retry by its request id.
func (op *Op) update(ctx context.Context) error {
	t, err := op.DataType()
	if err != nil {
		return err
	}
	body, err := op.admitWrite()
	if err != nil {
		return err
	}
	var put quorum.PutRequest
	if put.Update, err = op.Source.ParseUpdate(t, body); err != nil {
		return err
	}
	if put.Expiry, err = op.computeUpdateExpiry(op.Expires, op.Bucket.TTL); err != nil {
		return err
	}
	if op.IsTypeMissing() {
		return ErrTypeMissing
	}
	put.Update.Precision = op.Bucket.HLLPrecision
	op.identifyTimedRetry()
	op.applyIdempotencyKey(purposeUpdate)
	if op.history.WasApplied() {
		if isSkipped, err := op.skipForgottenUpdate(ctx, t); isSkipped || err != nil {
			return err
		}
	}

	err = op.write(ctx, &put)
	if !op.Result.Stored {
		return err
	}
	op.noteExpiry(expiryOfUpdate(&put, op.Result.Object))
	if precision, isCoarse := put.Update.CoarseMerge(); isCoarse {
		op.warn(fmt.Sprintf("The merged sketch has the precision %d, which is below the bucket's "+
			"hll_precision, so the estimates of this key are less accurate until the key is deleted.", precision))
	}
	if op.ReturnBody {
		op.showUpdated(t, err != nil)
	}
	return nil
}

// skipForgottenUpdate acknowledges the replay of an update whose id the key has forgotten. If the key knows the id, the update
// is sent again, which changes nothing and reaches the replicas that have missed it.
func (op *Op) skipForgottenUpdate(ctx context.Context, t crdt.Type) (isSkipped bool, _ error) {
	state, got, err := op.precheck(ctx, quorum.ForRetry)
	if err != nil || state != writeSuperseded {
		return false, err
	}

	op.Result.Object, op.Result.Receipt = got.Object, got.Receipt
	op.warn(replayWarning)
	if op.ReturnBody {
		op.showUpdated(t, false)
	}
	return true, nil
}

// showUpdated makes the result show the value after an acknowledged update. If there is none to show, the result has a
// warning. That is no error, because the client must not repeat the update.
func (op *Op) showUpdated(t crdt.Type, behindSession bool) {
	const noValue = "The update succeeded, but there is no value to return, because "
	r := &op.Result
	switch value, err := crdt.Read(t, r.Object, op.now()); {
	case behindSession:
		op.warn(noValue + "this node could not read the writes that the session has seen; read the key later or at another node.")
	case op.checkTimeFor(r.Object) != nil:
		op.warn(noValue + cannotTellExpiry)
	case err != nil:
		op.warn(noValue + "a concurrent write has stored a value of another type under the key.")
	case !value.Exists():
		op.warn(noValue + "the value has expired or has been deleted.")
	default:
		r.Context = op.EncodeContext(r.Object.Context())
		r.Typed = value
		r.showJoined(value)
	}
}
