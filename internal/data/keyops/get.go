package keyops

import (
	"context"
	"fmt"
	"strconv"

	"cartwheel/internal/model/crdt"
	"cartwheel/internal/model/register"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// get reads an ordinary key, or a key with a data type.
func (op *Op) get(ctx context.Context) error {
	if err := op.readResult(ctx); err != nil {
		return err
	}
	r := &op.Result
	r.View = op.view(r.Object, r.Receipt)
	if r.Exists() {
		op.Config.ObserveSiblings(float64(len(r.Visible)))
		op.warnOfManySiblings()
	}
	if op.Replace && r.Context == "" {
		// Without a context, the client's next put would replace a value that another client has created meanwhile.
		r.Context = op.EncodeContext(nil)
	}
	r.Notes += r.expiredNote()
	r.Notes += r.mergeSiblings(op.Resolve)
	return nil
}

// getTyped reads a key, and joins its siblings into Result.Typed. It reads even if the built-in type is missing, because the
// type may exist on other members.
func (op *Op) getTyped(ctx context.Context) error {
	t, err := op.DataType()
	if err != nil {
		return err
	}
	if err := op.readResult(ctx); err != nil {
		return err
	}
	if op.Result.Typed, err = crdt.Read(t, op.Result.Object, op.now()); err != nil {
		return reject(WrongDataType, err.Error()+"\n")
	}
	return nil
}

// readResult reads the key into Result.Object, and sets the receipt.
func (op *Op) readResult(ctx context.Context) error {
	got, err := op.readInSession(ctx, quorum.GetRequest{Key: op.Key, Room: op.Config.ResultQuota, Options: op.Options})
	op.Result.Object, op.Result.Receipt = got.Object, got.Receipt
	op.Result.RefusedBytes = got.RefusedBytes
	return err
}

// ViewOfStored returns what a get would show if it had found the given object. The only error is an object in a consistent
// type that is not a register.
func (op *Op) ViewOfStored(object vclock.Object) (View, error) {
	if op.Kind == OrdinaryType {
		v := op.view(object, quorum.Receipt{})
		v.mergeSiblings(op.Resolve)
		return v, nil
	}
	v := View{Key: op.Key}
	state, err := register.ValueOf(object)
	if err != nil {
		return v, fmt.Errorf("a key of the bucket %.64q cannot be read: %w", op.Key.Bucket, err)
	}
	if state.Value == nil || state.Value.HasExpired(op.now()) {
		state.Value = nil
	} else {
		v.Version = strconv.FormatUint(state.Version, 10)
	}
	op.showVersion(&v, state.CurrentVersion(), state.Value)
	return v, nil
}

// manySiblings is half of the store's default limit.
const manySiblings = 50

// warnOfManySiblings warns before a key refuses writes. A client whose reads merge the siblings has no other way to notice them.
func (op *Op) warnOfManySiblings() {
	if o := op.Result.Object; len(o.Siblings) >= manySiblings && !op.Options.Lossy && op.Bucket.DataType == crdt.None {
		if len(o.At(op.now()).Shown()) >= manySiblings { // The text has no count, so that a client can print it once.
			op.warn(fmt.Sprintf("This key has at least %d siblings, and refuses writes when it has too many; write it with the context of a read.", manySiblings))
		}
	}
}
