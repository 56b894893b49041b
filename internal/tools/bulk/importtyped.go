package bulk

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"cartwheel/client"
	"cartwheel/internal/tools/recordfile"
)

// errRiakCounter is returned by checkForCounter for a counter of Riak 1.4, which getTyped can read.
var errRiakCounter = errors.New("the value is a Riak counter")

// riakCounterTag is the first byte of a counter, or of any other data type, that Riak has encoded.
const riakCounterTag = 69

// checkForCounter returns errRiakCounter if the values of a key in an ordinary bucket are the siblings
// of a counter. It returns another error if only some of them are, because Riak would silently omit the
// others from the counter's value.
func checkForCounter(key client.Key, values []client.Value) error {
	hasContentType := func(v client.Value) bool { return v.ContentType == counterContentType }
	isOther := func(v client.Value) bool {
		return !hasContentType(v) || !bytes.HasPrefix(v.Body, []byte{riakCounterTag})
	}
	switch {
	case !slices.ContainsFunc(values, hasContentType):
		return nil
	case isCustomType(key.Type) || slices.ContainsFunc(values, isOther):
		return errors.New("the key has the content type of a Riak counter, but Riak cannot read all of its values as one counter; " +
			"rewrite or delete the key in Riak")
	}
	return errRiakCounter
}

// getTyped returns the value of a key with the data type t in Riak, or nil if the key has no value. In
// the default bucket type, it reads a counter of Riak 1.4.
func (r *Riak) getTyped(ctx context.Context, key client.Key, t client.DataType, fromAllPrimaries bool) (v *client.TypedValue, err error) {
	read := func(q client.Quorum) (*client.TypedValue, error) {
		return r.objects.GetTyped(ctx, key, client.TypedGetOptions{Quorum: q})
	}
	if fromAllPrimaries {
		v, err = read(allPrimaries())
	} else {
		v, err = readAnyReplica(read)
	}

	switch {
	case errors.Is(err, client.ErrNotFound):
		return nil, nil
	case err != nil:
		return nil, newRiakError(err)
	case v.Type != t:
		return nil, riakError{fmt.Errorf("the value has the data type %.40q, but its bucket has the data type %s", v.Type, t)}
	}
	if err := recordfile.CheckTypedValue(t, v.JSON); err != nil {
		return nil, riakError{err}
	}
	return v, nil
}

// copyTypedOnce is copyOnce for a key with a data type.
func (c *keyCopy) copyTypedOnce(ctx context.Context) (err error) {
	if c.typed == nil {
		if c.typed, err = c.from.getTyped(ctx, c.key, c.dataType, !c.isQuick); c.typed == nil {
			c.values = nil // The next attempt reads the object again.
			return cmp.Or[error](err, riakError{errChanged})
		}
	}
	if c.typedWrite == nil {
		if c.typedWrite, err = c.planTypedWrite(ctx); err != nil {
			return err
		}
		c.wrote = len(c.typedWrite.operations) > 0
	}

	err = c.to.applyTyped(ctx, c.typedWrite, strictQuorum())
	if c.replace && !c.removesFirst && c.typedWrite.mayFitAfterRemovals(err) {
		c.typedWrite, c.removesFirst = nil, true
		return c.copyTypedOnce(ctx)
	}
	return err
}

// planTypedWrite compares the key in Cartwheel with c.typed, and returns the write that makes them equal.
func (c *keyCopy) planTypedWrite(ctx context.Context) (*typedWrite, error) {
	target, err := c.to.readTypedTarget(ctx, c.key, c.dataType)
	if errors.Is(err, client.ErrWrongType) && !c.replace {
		return nil, errDiffers
	}
	if err != nil {
		return nil, err
	}
	operations, err := planInOrder(target.value, c.typed, true, c.removesFirst)
	switch {
	case c.replace, err == nil && len(operations) == 0:
	case target.value == nil && target.version != "":
		return nil, errGone
	case target.value != nil && (err != nil || !c.continuesImport(operations)):
		return nil, errDiffers
	case c.wasFinished:
		return nil, errMayBeGone
	}
	if err != nil {
		return nil, err
	}
	return &typedWrite{key: c.key, target: target, operations: operations}, nil
}

// continuesImport reports whether the operations are the last ones of those that copy the whole value.
// An import was then interrupted between two operations of a large value. Any other difference may be
// a client's change in Cartwheel.
func (c *keyCopy) continuesImport(operations []client.Operation) bool {
	all, err := planOperations(nil, c.typed, true)
	return err == nil && len(operations) < len(all) && reflect.DeepEqual(operations, all[len(all)-len(operations):])
}

// refuseSketches counts the keys of a bucket with the data type hll as failed, and sets
// ImportResult.Refused.
func (b *bucketImport) refuseSketches(ctx context.Context) error {
	if err := b.spoolKeys(ctx); err != nil {
		return err
	}
	var count int64
	err := b.list.eachStep(func(keys []rankedKey) error {
		count += int64(len(keys))
		return nil
	})
	if err != nil {
		return err
	}
	b.updateResult(func(p *ImportResult) {
		p.Failed = count
		p.Refused = errors.New("the HyperLogLog sketches of Riak use a different hash function, and cannot be converted; " +
			"add the original elements again in Cartwheel")
	})
	return nil
}
