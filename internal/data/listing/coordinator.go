package listing

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/cluster"
)

// Config is what a Coordinator needs. A zero field means its default.
type Config struct {
	View func() *cluster.View // nil before the ring is known
	// Ask asks a member, by uuid, for a page; this node is asked in the same way. It blocks until
	// the answer comes or the context ends.
	Ask func(ctx context.Context, member string, payload []byte) ([]byte, error)
	// Standings asks the members how their copies stand, and returns the answers by the members'
	// index, with the sums for these n_vals. The answers must be of moments after the call. A list
	// calls it once without n_vals, to find the hints, and then up to three times for the sums. If it
	// is nil, every owner is assumed to be complete, and no hints are read.
	Standings func(ctx context.Context, v *cluster.View, levels []int) []Standing
	// Live reports whether a reader sees an object of the bucket, given the versions that several
	// owners have of it (Walker.Versions). It is required with Standings.
	Live func(typ, bucket string, versions []string) (bool, error)
	// N returns the n_val of a bucket, which the node may learn only from Standings. If it is nil, Query.N holds.
	N func(typ, bucket string) int

	// PageTimeout is how long the list waits for a page, before it asks another owner: 5 s.
	PageTimeout time.Duration
	// BusyFor is how long a member may refuse to make a page because it is busy, before the list
	// asks another owner: 10 s.
	BusyFor time.Duration
	// PageBytes bounds a page: 256 KiB, its maximum. The first ones are smaller.
	PageBytes int
	// BufferBytes bounds the pages that a sorted list has in memory: 8 MiB. Hints take up to as much
	// in addition.
	BufferBytes int
	// SortBytes bounds the names of buckets that are sorted at once: 4 MiB. For more names the
	// buckets are listed several times.
	SortBytes int
}

// WithDefaults returns c with the default in each field that is zero.
func (c Config) WithDefaults() Config {
	c.PageTimeout = cmp.Or(c.PageTimeout, 5*time.Second)
	c.BusyFor = cmp.Or(c.BusyFor, 10*time.Second)
	c.PageBytes = cmp.Or(c.PageBytes, maxPageBytes)
	c.BufferBytes = cmp.Or(c.BufferBytes, 8<<20)
	c.SortBytes = cmp.Or(c.SortBytes, 4<<20)
	return c
}

// Coordinator lists names by asking the members. It implements [Lister] and is safe for concurrent
// use. Its callers bound how many lists run at once.
type Coordinator struct {
	cfg     Config
	running sync.WaitGroup

	mu struct {
		sync.Mutex
		closed bool
	}
	closing chan struct{}

	started, failed atomic.Uint64
}

var _ Lister = (*Coordinator)(nil)

// New returns a coordinator.
func New(cfg Config) *Coordinator {
	return &Coordinator{cfg: cfg.WithDefaults(), closing: make(chan struct{})}
}

// Stop ends all lists with ErrClosed, as soon as their visitors return, and refuses further ones.
// It does not wait and may be called again.
func (c *Coordinator) Stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.mu.closed {
		c.mu.closed = true
		close(c.closing)
	}
}

// Close stops and waits for all lists, so a visitor must not call it. It may be called again.
func (c *Coordinator) Close() {
	c.Stop()
	c.running.Wait()
}

// Stats counts the listings of a Coordinator since it was made.
type Stats struct {
	Started uint64 // calls of List and Count
	Failed  uint64 // of these, ended by a deadline or with an IncompleteError
}

// Stats returns the counts as they are now. It does not block.
func (c *Coordinator) Stats() Stats { return Stats{c.started.Load(), c.failed.Load()} }

// register registers a list. It returns the context of the list, which is cancelled with ErrClosed as
// its cause when the coordinator is closed, and a function that must be called with the list's
// outcome.
func (c *Coordinator) register(ctx context.Context) (context.Context, func(error), error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.closed {
		return nil, nil, ErrClosed
	}
	c.running.Add(1)
	c.started.Add(1)
	ctx, cancel := context.WithCancelCause(ctx)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		select {
		case <-c.closing:
			cancel(ErrClosed)
		case <-ctx.Done():
		}
	}()
	return ctx, func(err error) {
		_, incomplete := errors.AsType[*IncompleteError](err)
		if incomplete || errors.Is(err, context.DeadlineExceeded) {
			c.failed.Add(1)
		}
		cancel(nil)
		<-watched
		c.running.Done()
	}, nil
}

// endCause returns why ctx has ended, nil if it has not.
func endCause(ctx context.Context) error {
	if ctx.Err() == nil {
		return nil
	}
	if cause := context.Cause(ctx); errors.Is(cause, ErrClosed) {
		return cause
	}
	return ctx.Err()
}

// List implements [Lister].
func (c *Coordinator) List(ctx context.Context, q Query, visit func([]string) error) (err error) {
	ctx, done, err := c.register(ctx)
	if err != nil {
		return err
	}
	defer func() { done(err) }()
	q.Sorted = q.Sorted || q.Limit > 0
	switch {
	case q.Bucket == "" && q.Sorted:
		return c.sortedBuckets(ctx, q, visit)
	case q.Bucket == "":
		return c.buckets(ctx, q, visit)
	case q.Sorted:
		return c.run(ctx, q, keysSorted, func(r *run) error { return r.mergeAll(visit) })
	}
	return c.run(ctx, q, keysInTurn, func(r *run) error {
		var b batch
		single, joint := r.split()
		if err := r.inTurn(single, func(a *answer) error { return b.visitPage(a.list, visit) }); err != nil {
			return err
		}
		return r.merge(joint, visit)
	})
}

// buckets visits buckets in the order of their records: by length, then by bytes.
func (c *Coordinator) buckets(ctx context.Context, q Query, visit func([]string) error) error {
	return c.run(ctx, q, buckets, func(r *run) error {
		return r.mergeAll(func(entries []string) error {
			for i, e := range entries {
				entries[i] = bucketOf(e)
			}
			return visit(entries)
		})
	})
}

// Count implements [Lister].
func (c *Coordinator) Count(ctx context.Context, q Query) (n int64, err error) {
	if q.Bucket == "" || q.Limit > 0 {
		q.Sorted = q.Limit > 0
		err = c.List(ctx, q, func(names []string) error { n += int64(len(names)); return nil })
		return n, err
	}
	ctx, done, err := c.register(ctx)
	if err != nil {
		return 0, err
	}
	defer func() { done(err) }()
	err = c.run(ctx, q, countKeys, func(r *run) error {
		single, joint := r.split()
		if err := r.inTurn(single, func(a *answer) error { n += int64(a.count); return nil }); err != nil {
			return err
		}
		return r.merge(joint, func(names []string) error { n += int64(len(names)); return nil })
	})
	return n, err
}

// batchNames bounds the names in one call of a visitor.
const batchNames = 1024

// batch is the slice of names that a visitor gets, used again for each call.
type batch struct{ names []string }

// visitPage visits all names of a page.
func (b *batch) visitPage(page string, visit func([]string) error) error {
	for page != "" {
		b.names = b.names[:0]
		for page != "" && len(b.names) < batchNames {
			name, rest, _ := cutName(page) // checked by decodeAnswer
			b.names, page = append(b.names, name), rest
		}
		if err := visit(b.names); err != nil {
			return err
		}
	}
	return nil
}
