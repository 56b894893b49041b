package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// A counter without a bucket type is in the type "counters". The type "default" can have one of Riak's counters under the
// same name. The client looks for that counter, because it would otherwise seem to have returned to zero.

const (
	countersType = "counters"
	defaultType  = "default"

	// maxCheckedCounters limits the memory of checkedCounters.
	maxCheckedCounters = 10_000
)

// checkedCounters remembers the keys that have none of Riak's counters. It forgets all keys when it knows too many.
type checkedCounters struct {
	mu   sync.Mutex
	keys map[Key]bool
}

func (s *checkedCounters) has(key Key) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.keys[key]
}

func (s *checkedCounters) add(key Key) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.keys == nil || len(s.keys) >= maxCheckedCounters {
		s.keys = map[Key]bool{}
	}
	s.keys[key] = true
}

// impliesCounters reports whether a request for a data type at key goes to the type "counters" for lack of a type.
func (c *Client) impliesCounters(key Key) bool { return key.Type == "" && !c.usesRiakPaths }

// checkBeforeIncrement is like refuseRiakCounter, but reads each key only once.
func (c *Client) checkBeforeIncrement(ctx context.Context, key Key, q Quorum) error {
	if c.counters.has(key) {
		return nil
	}
	if err := c.refuseRiakCounter(ctx, key, q); err != nil {
		return err
	}

	c.counters.add(key)
	return nil
}

// refuseRiakCounter returns an error if the type "default" has a counter with the bucket and name of key, or if that is unknown.
func (c *Client) refuseRiakCounter(ctx context.Context, key Key, q Quorum) error {
	key.Type = defaultType

	// The quorums of the caller are meant for another bucket type, and a write must stay as available as they make it.
	read := TypedGetOptions{Quorum: Quorum{Timeout: q.Timeout}}
	if q.hasLocalQuorum() {
		read.R = LocalQuorum
	}
	_, err := c.GetTyped(ctx, key, read)
	if missedReadQuorum(err) {
		read.R = "1"
		read.PR = "0"
		_, err = c.GetTyped(ctx, key, read)
	}

	rejection, isRejected := errors.AsType[*StatusError](err)
	switch {
	case err == nil:
		return fmt.Errorf(`client: %v is a counter in the bucket type "default", but a counter without a type is in the type "counters"; `+
			`give the type "default" to use the stored counter, or the type "counters" to use a separate one: %w`, key, ErrWrongType)
	case errors.Is(err, ErrNotFound), errors.Is(err, ErrWrongType), isRejected && rejection.Code == "lossy_counter":
		return nil
	case errors.Is(err, ErrForbidden):
		return nil // A caller that may not read that bucket cannot have used a counter in it.
	}
	return err
}
