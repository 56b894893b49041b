package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// UpdateOptions are the options of [Client.Update]. Outside a consistent bucket type, either Merge or Resolve must be set.
type UpdateOptions struct {
	Quorum // applies to both the reads and the writes
	// Merge combines siblings into the one value that the change function receives. Its result must
	// not depend on the order of the siblings. It receives every sibling, even identical ones, and
	// whatever the bucket's property "resolve" says. The attributes that it leaves unset are those of
	// the newest sibling, and the result expires with the sibling that lives longest.
	Merge func(siblings []Value) (Value, error)
	// Resolve is an alternative to Merge. It is the rule with which the server merges siblings, which is
	// "union" or "max".
	Resolve string
	// Attempts is the maximum number of read-modify-write cycles if the write is refused because of
	// other clients. The default is to continue until ctx is done.
	Attempts int
}

// validate returns an error if the options contradict each other, or could lose a change.
func (o UpdateOptions) validate() error {
	switch {
	case o.Attempts < 0:
		return fmt.Errorf("client: the number of attempts (%d) is negative: %w", o.Attempts, ErrBadRequest)
	case o.Merge != nil && o.Resolve != "":
		return fmt.Errorf("client: an update can have Merge or Resolve, but not both: %w", ErrBadRequest)
	case o.Resolve != "" && !slices.Contains(mergingRules, o.Resolve):
		return fmt.Errorf("client: the rule %q does not merge concurrent changes; %s: %w", o.Resolve, updateRemedies, ErrBadRequest)
	}
	return nil
}

// mergingRules are the values of Resolve that keep concurrent changes. With "json_merge", the later update would win every
// field, because an update writes all fields. The value "default" could stand for any rule.
var mergingRules = []string{"union", "max"}

const updateRemedies = `use the bucket type "consistent", in which an update is atomic, or set UpdateOptions.Merge in a bucket that keeps siblings`

// Update changes the value of a key without losing a concurrent change. It reads the key, calls change
// with the value, and writes the result. If the key has no value, exists is false. The returned object
// has the written value, the receipt and the version, but no context.
//
// In a consistent bucket type, Update is atomic, so the change is applied to the latest value, and at
// most once. If another client changes the key between the read and the write, Update backs off and
// starts again, so change must have no side effects. After opts.Attempts cycles, it fails with an error
// that matches [ErrPrecondition]. After an [*IndeterminateError] the change may or may not have been
// applied, and another Update could apply it a second time.
//
// In other bucket types, concurrent updates become siblings, which the next Update merges with opts.Merge
// or opts.Resolve. Without either option, or in a bucket in which the last write wins, Update fails
// with [ErrBadRequest] before it calls change. After a [*QuorumError] or an [*IndeterminateError] from
// the write, the change may have been stored.
//
// The new value keeps the content type, the metadata, the index terms and the expiry time, unless
// change sets them. An empty map clears Meta or Extra. A TTL renews the expiry time, and [Never] clears it.
//
// If change or opts.Merge returns an error, Update writes nothing and returns that error unwrapped.
// To skip the write, return an error of your own.
func (c *Client) Update(
	ctx context.Context, key Key, change func(current Value, exists bool) (Value, error), opts UpdateOptions,
) (*Object, error) {
	if err := opts.validate(); err != nil {
		return nil, err
	}

	for cycle := 0; ; cycle++ {
		current, put, err := c.readForUpdate(ctx, key, opts)
		if err != nil {
			return nil, err
		}

		value, err := applyChange(current, change)
		if err != nil {
			return nil, err
		}

		obj, err := c.Put(ctx, key, value, put)
		if err == nil {
			obj.Values = []Value{value.asWritten()}
			return obj, nil
		}
		if !isOvertaken(err) {
			return nil, err
		}

		if cycle+1 == opts.Attempts {
			return nil, fmt.Errorf("client: could not update %v in %d attempts, because it kept changing: %w", key, opts.Attempts, err)
		}
		if sleepBackoff(ctx, cycle) != nil {
			return nil, fmt.Errorf("client: update %v: %w", key, ctx.Err())
		}
	}
}

// applyChange returns the value that replaces current, which is nil if the key has no value.
func applyChange(current *Value, change func(Value, bool) (Value, error)) (Value, error) {
	if current == nil {
		return change(Value{}, false)
	}

	value, err := change(*current, true)
	if err != nil {
		return Value{}, err
	}

	value, err = value.withAttributesOf(*current)
	return value.withKeptExpiry(), err
}

// isOvertaken reports whether no attempt of an update's write was applied, because the value that was read has changed.
func isOvertaken(err error) bool {
	_, isUnknown := errors.AsType[*IndeterminateError](err)

	// A node of the PreviousRelease takes the context of a missing key for none. On Riak's paths, that key has no context.
	wasCreated := errors.Is(err, ErrContextRequired)
	return (errors.Is(err, ErrPrecondition) || wasCreated) && !isUnknown
}

// updateCanContinue is in the error of a read if the update may read one replica instead, because its write would still succeed.
const updateCanContinue = "can continue with r=1"

// readForUpdate reads a key and merges its siblings. It returns the value, or nil if there is none,
// and the options for the write that replaces exactly that value.
func (c *Client) readForUpdate(ctx context.Context, key Key, opts UpdateOptions) (*Value, PutOptions, error) {
	put := PutOptions{Quorum: opts.Quorum}

	obj, err := c.readMergeable(ctx, key, opts)
	if missed, hasMissed := errors.AsType[*QuorumError](err); hasMissed && strings.Contains(missed.Message, updateCanContinue) {
		opts.R = "1"
		obj, err = c.readMergeable(ctx, key, opts)
	}
	if missing, isMissing := errors.AsType[*NotFoundError](err); isMissing {
		obj = &Object{Context: missing.Context, Receipt: missing.Receipt}
	} else if err != nil {
		return nil, put, err
	}

	switch {
	case obj.Version != 0 || obj.Receipt.Consistency == ConsistencyLinearizable:
		put.IfVersion = &obj.Version
	case obj.Receipt.Lossy:
		return nil, put, fmt.Errorf("client: an update of %v could lose a concurrent change, because the last write wins in its bucket; %s: %w",
			key, updateRemedies, ErrBadRequest)
	default:
		put.Context = obj.Context
		put.AddSibling = obj.Context == "" // On Riak's paths, a missing key has no context.
	}

	live := obj.liveValues()
	switch {
	case len(live) == 0:
		return nil, put, nil
	case len(live) == 1:
		return &live[0], put, nil
	case opts.Merge == nil:
		return nil, put, &SiblingsError{Key: key, Object: obj}
	}

	merged, err := mergeSiblings(live, opts.Merge)
	return &merged, put, err
}

// readMergeable reads a key so that no concurrent change can be hidden. The read returns or merges all siblings, or
// else it is linearizable.
func (c *Client) readMergeable(ctx context.Context, key Key, opts UpdateOptions) (*Object, error) {
	atomic := GetOptions{Quorum: opts.forRead()}
	atomic.Consistency = ConsistencyLinearizable

	if opts.Merge == nil && opts.Resolve == "" {
		obj, err := c.Get(ctx, key, atomic)
		if isInvalidParameter(err) {
			return nil, fmt.Errorf("client: an update of %v could lose a concurrent change; %s: %w", key, updateRemedies, err)
		}
		return obj, err
	}

	obj, err := c.Get(ctx, key, GetOptions{Quorum: opts.forRead(), Resolve: cmp.Or(opts.Resolve, ResolveSiblings)})
	if !isInvalidParameter(err) || key.hasDefaultType() {
		return obj, err
	}

	// A consistent type has no siblings, and refuses the parameter resolve.
	obj, atomicErr := c.Get(ctx, key, atomic)
	if isInvalidParameter(atomicErr) {
		return nil, err
	}
	return obj, atomicErr
}

// isInvalidParameter reports whether a node has refused a parameter of the request.
func isInvalidParameter(err error) bool {
	rejection, ok := errors.AsType[*StatusError](err)
	return ok && rejection.Code == "invalid_parameter"
}
