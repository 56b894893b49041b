package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
)

// defaultUpdateAttempts is the default of UpdateOptions.Attempts.
const defaultUpdateAttempts = 10

// UpdateOptions are the options of [Client.Update].
type UpdateOptions struct {
	Quorum // applies to both the reads and the writes
	// Merge combines siblings into the one value that the change function receives. Its result must
	// not depend on the order of the siblings. It receives every sibling, even identical ones, but no
	// tombstones. If Merge is nil, identical siblings count as one value, and Update fails with a
	// [*SiblingsError] when it finds different values.
	Merge func(siblings []Value) (Value, error)
	// Attempts is the maximum number of read-modify-write cycles if the write is refused because of
	// other clients. In a consistent bucket type, the default is to continue until ctx is done. In a
	// bucket with require_context, the default is 10.
	Attempts int
}

// SiblingsError reports that [Client.Update] found siblings, and that [UpdateOptions.Merge] is nil.
type SiblingsError struct {
	Key    Key
	Object *Object // all siblings, even identical ones, and their context
}

func (e *SiblingsError) Error() string {
	return fmt.Sprintf("client: %v has %d siblings; merge them, and write the result with the context that was read", e.Key, len(e.Object.Values))
}

// Update performs a read-modify-write cycle on a key. It reads the key, merges any siblings with
// opts.Merge, and calls change with the value. If the key has no value, exists is false. Update
// then writes the result with the context of the read, and returns the object after the write. That
// object shows identical siblings as one value, so call Update again instead of merging it yourself.
//
// If change or opts.Merge returns an error, Update writes nothing and returns that error unwrapped.
// To skip the write, return an error of your own.
//
// In a consistent bucket type, Update is atomic, so the change is applied to the latest value, and at
// most once. If another client changes the key between the read and the write, Update backs off and
// starts again, so change must have no side effects. After opts.Attempts cycles, it fails with an error
// that matches [ErrPrecondition]. After an [*IndeterminateError] the change may or may not have been
// applied, and another Update could apply it a second time.
//
// In other bucket types, concurrent updates become siblings, which the next Update merges.
//
// If too few replicas respond to confirm that a key is missing, as when two of its three owners are
// down, Update reads one replica (r=1). change may then see an old value, or none although the
// key exists. The values that it did not see become siblings, so nothing is lost. Update does
// this only if the bucket keeps siblings and returns them, and if neither opts nor the bucket's
// property r asks for a particular read quorum. Set opts.R to "quorum" to get the [*QuorumError]
// instead.
func (c *Client) Update(
	ctx context.Context, key Key, change func(current Value, exists bool) (Value, error), opts UpdateOptions,
) (*Object, error) {
	attempts := cmp.Or(opts.Attempts, defaultUpdateAttempts)
	if attempts < 0 {
		return nil, fmt.Errorf("client: the number of attempts (%d) is negative: %w", attempts, ErrBadRequest)
	}
	for n := 0; ; n++ {
		current, put, err := c.readForUpdate(ctx, key, opts)
		if err != nil {
			return nil, err
		}
		exists := current != nil
		if !exists {
			current = &Value{}
		}
		value, err := change(*current, exists)
		if err != nil {
			return nil, err
		}
		obj, err := c.Put(ctx, key, value, put)
		_, unknown := errors.AsType[*IndeterminateError](err)
		if unknown || !errors.Is(err, ErrPrecondition) && !errors.Is(err, ErrContextRequired) {
			return obj, err
		}
		if _, atomic := errors.AsType[*ConditionError](err); n+1 >= attempts && (!atomic || opts.Attempts != 0) {
			return nil, fmt.Errorf("client: could not update %v in %d attempts, because other clients kept changing it: %w", key, attempts, err)
		}
		if sleepBackoff(ctx, n) != nil {
			return nil, fmt.Errorf("client: update %v: %w", key, ctx.Err())
		}
	}
}

// missedDefaultR reports whether a read reached some replicas but fewer than R, and the caller left
// the choice of R to the bucket.
func missedDefaultR(err error, q Quorum) bool {
	quorumErr, ok := errors.AsType[*QuorumError](err)
	return ok && quorumErr.Requirement == "R" && quorumErr.Got > 0 && isDefault(q.R) && isDefault(q.Consistency)
}

// toleratesStaleReads reports whether a bucket with these properties has the default read quorum,
// and shows a write that is based on a stale read as a sibling instead of letting it win.
func toleratesStaleReads(props map[string]any) bool {
	rule, _ := props["resolve"].(string) // The property may be absent.
	return props["r"] == "quorum" && props["allow_mult"] == true && props["last_write_wins"] != true &&
		props["consistent"] != true && (rule == "" || rule == ResolveSiblings)
}

// readForUpdate reads a key and merges its siblings. It returns the value, or nil if there is none,
// and the options for the write that replaces the value. If the read misses the default quorum and
// the bucket tolerates stale reads, it reads again with r=1.
func (c *Client) readForUpdate(ctx context.Context, key Key, opts UpdateOptions) (*Value, PutOptions, error) {
	put := PutOptions{Quorum: opts.Quorum, ReturnBody: true}
	obj, err := c.Get(ctx, key, GetOptions{Quorum: opts.forRead(), KeepIdentical: true})
	if missedDefaultR(err, opts.Quorum) {
		props, propsErr := c.Properties(ctx, Bucket{Type: key.Type, Name: key.Bucket})
		if propsErr != nil {
			return nil, put, errors.Join(err, propsErr)
		}
		if toleratesStaleReads(props) {
			opts.R = "1"
			return c.readForUpdate(ctx, key, opts)
		}
	}
	if missing, ok := errors.AsType[*NotFoundError](err); ok {
		if put.IfAbsent = missing.Receipt.Consistency == ConsistencyLinearizable; put.IfAbsent {
			return nil, put, nil
		}
		put.Context = missing.Context
		return nil, put, nil
	}
	if err != nil {
		return nil, put, err
	}
	if put.IfVersion = obj.Version; put.IfVersion != 0 {
		return &obj.Values[0], put, nil
	}
	put.Context = obj.Context
	if !obj.Siblings {
		return &obj.Values[0], put, nil
	}
	// Tombstones have no content to merge. The context covers them, so the write replaces them.
	live := slices.DeleteFunc(slices.Clone(obj.Values), func(v Value) bool { return v.Deleted })
	if opts.Merge == nil {
		live = distinctValues(live)
	}
	switch {
	case len(live) == 0:
		return nil, put, nil
	case len(live) == 1:
		return &live[0], put, nil
	case opts.Merge == nil:
		return nil, put, &SiblingsError{Key: key, Object: obj}
	}
	merged, err := opts.Merge(live)
	return &merged, put, err
}
