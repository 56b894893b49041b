package bulk

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/stabletext"
)

// typedTarget is the state of a key into which a value of a data type is to be written.
type typedTarget struct {
	value *client.TypedValue // nil if the key has no value
	// version is the context of the key's object. It changes with every update and delete, and is empty
	// if the key was never written or has been reaped.
	version string
}

// typedWrite holds the operations that remain to be applied to one key. Retries keep the typedWrite,
// so that each operation keeps its request id.
type typedWrite struct {
	key        client.Key
	target     typedTarget
	operations []client.Operation
	expires    time.Time
}

// mayFitAfterRemovals reports whether err may only mean that the old and the new elements do not fit into the key together.
// A single operation has removed the old ones too.
func (w *typedWrite) mayFitAfterRemovals(err error) bool {
	return errors.Is(err, client.ErrTooLarge) && len(w.operations) > 1
}

// readTypedTarget reads a key whose bucket has the data type t. It reads all owners, to see a write
// that an interrupted run has left on only one owner. Once that has failed, it reads a majority.
func (s *storer) readTypedTarget(ctx context.Context, key client.Key, t client.DataType) (typedTarget, error) {
	q := strictQuorum()
	q.Timeout = s.opts.Timeout
	if !s.ownerWasMissing.Load() {
		all := q
		all.R, all.PR, all.NotFoundOK = "all", "all", "true"
		target, err := s.readTypedTargetAt(ctx, key, t, all)
		if _, missed := errors.AsType[*client.QuorumError](err); !missed {
			return target, err
		}
		s.ownerWasMissing.Store(true)
	}
	return s.readTypedTargetAt(ctx, key, t, q)
}

// readTypedTargetAt reads the version before the value. If two runs then plan the same change because
// neither has seen the other's write, they have also read the same version.
func (s *storer) readTypedTargetAt(ctx context.Context, key client.Key, t client.DataType, q client.Quorum) (target typedTarget, err error) {
	head, err := s.client.Head(ctx, key, client.GetOptions{Quorum: q, Resolve: client.ResolveSiblings})
	if missing, ok := errors.AsType[*client.NotFoundError](err); ok {
		return typedTarget{version: missing.Context}, nil
	}
	if isUnknownType(err) { // The first operation creates a built-in type.
		return target, nil
	}
	if err != nil {
		return target, err
	}
	target.version = head.Context
	target.value, err = s.client.GetTyped(ctx, key, client.TypedGetOptions{Quorum: q, IncludeSketch: t == client.TypeHLL})
	if errors.Is(err, client.ErrNotFound) {
		err = nil
	}
	return target, err
}

// isUnknownType reports whether a request for a key or for properties has failed because the bucket
// type does not exist.
func isUnknownType(err error) bool {
	e, ok := errors.AsType[*client.StatusError](err)
	return ok && e.Status == http.StatusNotFound
}

// applyTyped applies the remaining operations of w in order, and removes those that succeed. Each
// request id is derived from the operation and the version of the key, so that a concurrent or
// repeated run cannot apply the same increment again.
func (s *storer) applyTyped(ctx context.Context, w *typedWrite, q client.Quorum) error {
	opts := client.ApplyOptions{Quorum: q, ExpireAt: w.expires}
	if v := w.target.value; v != nil && !v.Expires.IsZero() && w.expires.IsZero() {
		opts.TTL = client.Never
	}
	if v := w.target.value; v != nil && (v.Type == client.TypeSet || v.Type == client.TypeMap) {
		opts.Context = v.Context
	}
	for ; len(w.operations) > 0; w.operations = w.operations[1:] {
		id := sha256.Sum256(stabletext.Format("%q %q %#v", w.key, w.target.version, w.operations[0]))
		opts.RequestID = requestIDOf(id)
		if _, err := s.client.Apply(ctx, w.key, w.operations[0], opts); err != nil {
			return err
		}
	}
	return nil
}

// checkDataType returns an error unless the bucket can hold values of the data type t. A node would
// not notice every mismatch, because sets, grow-only sets and sketches share an operation. Only a
// positive result is cached.
func (s *storer) checkDataType(ctx context.Context, t client.DataType) error {
	if s.dataType.Load() == t {
		return nil
	}
	props, err := s.client.Properties(ctx, s.bucket)
	builtIn := string(t) + "s"
	switch actual, _ := props["datatype"].(string); {
	case isUnknownType(err) && s.bucket.Type == builtIn:
	case isUnknownType(err):
		return fmt.Errorf(`the bucket type %q does not exist; use --type %s, or create the type with the data type %s`, s.bucket.Type, builtIn, t)
	case err != nil:
		return err
	case actual == string(t), t == client.TypeCounter && !isCustomType(s.bucket.Type):
	default:
		return fmt.Errorf("the record has the data type %s, but the bucket has %s; use a bucket type for that data type, such as --type %s",
			t, describeDataType(actual), builtIn)
	}
	s.dataType.Store(t)
	return nil
}

// describeDataType names the value of the bucket property datatype in a message.
func describeDataType(name string) string {
	if name == "" {
		return "no data type"
	}
	return "the data type " + name
}
