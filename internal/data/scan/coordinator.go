package scan

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/props"
)

// busyTimeout is how long a listing retries a busy member before it tries another owner.
const busyTimeout = 10 * time.Second

// Config configures a Coordinator. Zero limits and timeouts select the defaults.
type Config struct {
	View func() *cluster.View // returns nil before the ring is known
	// FetchPage sends an encoded page request to the member with the given UUID, which may be this
	// node. It blocks until the response arrives or ctx is done.
	FetchPage func(ctx context.Context, member string, payload []byte) ([]byte, error)
	// FetchIdleTime calls [IdleEndpoint] in the same way.
	FetchIdleTime func(ctx context.Context, member string, payload []byte) (time.Duration, error)
	// ReplicaStates collects the state of each member's replicas, indexed like the ring's members,
	// with root hashes for the given n_vals. Each state must have been read after the call started.
	//
	// A listing calls ReplicaStates once without n_vals to find the hints, and then up to three
	// times for the hashes.
	ReplicaStates func(ctx context.Context, v *cluster.View, nVals []int) []ReplicaState
	// IsLive reports whether a read would return a value for a key of the bucket, given the
	// versions that its replicas store (see [Walker.Versions]).
	IsLive func(typ, bucket string, versions []string) (bool, error)
	// NVal returns the current n_val of a bucket. The node may learn of a new n_val only while it
	// collects the replica states. If NVal is nil, Query.N is used.
	NVal func(typ, bucket string) int
	// Props returns the current bucket properties. Only queries with MayMissWrites need it.
	Props func() *props.Set

	// PageTimeout is how long a listing waits for a page that makes no progress, before it tries
	// another owner. The default is 5 s.
	PageTimeout time.Duration
	// PageBytes limits the size of a page. The default and maximum is 256 KiB. A stream starts with
	// smaller pages.
	PageBytes int
	// BufferBytes limits the total size of the pages that a sorted listing holds in memory. Hints
	// may use the same amount again. The default is 8 MiB.
	BufferBytes int
	// SortBytes limits the size of the bucket names that are sorted in one pass. More names require
	// more passes over the buckets. The default is 4 MiB.
	SortBytes int
}

// WithDefaults returns c with each zero limit set to its default.
func (c Config) WithDefaults() Config {
	c.PageTimeout = cmp.Or(c.PageTimeout, 5*time.Second)
	c.PageBytes = cmp.Or(c.PageBytes, maxPageBytes)
	c.BufferBytes = cmp.Or(c.BufferBytes, 8<<20)
	c.SortBytes = cmp.Or(c.SortBytes, 4<<20)
	return c
}

// Coordinator runs cluster-wide listings by fetching pages from the members. It implements [Lister]
// and is safe for concurrent use. The caller must limit the number of concurrent listings.
type Coordinator struct {
	cfg     Config
	running sync.WaitGroup

	mu      sync.Mutex // orders the start of a listing with Stop
	stopped context.Context
	stop    context.CancelFunc

	started, failed atomic.Uint64
}

var _ Lister = (*Coordinator)(nil)

// New returns a coordinator. Call Close to stop it.
func New(cfg Config) *Coordinator {
	stopped, stop := context.WithCancel(context.Background())
	return &Coordinator{cfg: cfg.WithDefaults(), stopped: stopped, stop: stop}
}

// Stop rejects new listings, and makes each running listing fail with ErrClosed as soon as its
// visitor returns. It does not wait, and may be called more than once.
func (c *Coordinator) Stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stop()
}

// Close calls Stop and waits for all listings to return, so a visitor must not call it. It may be
// called more than once.
func (c *Coordinator) Close() {
	c.Stop()
	c.running.Wait()
}

// Stats counts the listings of a Coordinator since its creation.
type Stats struct {
	Started uint64 // calls of List and Count
	Failed  uint64 // listings that timed out or returned an IncompleteError
}

// Stats returns the current counters. It does not block.
func (c *Coordinator) Stats() Stats { return Stats{c.started.Load(), c.failed.Load()} }

// startListing registers a new listing, or returns ErrClosed. The returned context is cancelled
// with the cause ErrClosed when the coordinator stops. The caller must call the returned function
// with the listing's result.
func (c *Coordinator) startListing(ctx context.Context) (context.Context, func(error), error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopped.Err() != nil {
		return nil, nil, ErrClosed
	}
	c.running.Add(1)
	c.started.Add(1)
	ctx, cancel := context.WithCancelCause(ctx)
	unwatch := context.AfterFunc(c.stopped, func() { cancel(ErrClosed) })
	return ctx, func(err error) {
		_, incomplete := errors.AsType[*IncompleteError](err)
		if incomplete || errors.Is(err, context.DeadlineExceeded) {
			c.failed.Add(1)
		}
		unwatch()
		cancel(nil)
		c.running.Done()
	}, nil
}

// contextError is like ctx.Err, but returns ErrClosed if the coordinator's shutdown cancelled ctx.
func contextError(ctx context.Context) error {
	if cause := context.Cause(ctx); errors.Is(cause, ErrClosed) {
		return cause
	}
	return ctx.Err()
}

// List implements [Lister].
func (c *Coordinator) List(ctx context.Context, q Query, visit func([]string) error) (err error) {
	ctx, done, err := c.startListing(ctx)
	if err != nil {
		return err
	}
	defer func() { done(err) }()
	q.Sorted = q.Sorted || q.Limit > 0
	switch {
	case q.Bucket == "" && q.Sorted:
		return c.listSortedBuckets(ctx, q, visit)
	case q.Bucket == "":
		return c.listBuckets(ctx, q, nil, visit)
	case q.Sorted:
		return c.runListing(ctx, q, keysSorted, func(r *run) error { return r.mergeAll(visit) })
	}
	return c.runListing(ctx, q, keysSequential, func(r *run) error {
		var b batch
		single, merged := r.splitPartitions()
		if err := r.readSequential(single, func(resp *response) error { return b.visitPage(resp.decodedNames, visit) }); err != nil {
			return err
		}
		return r.mergePartitions(merged, visit)
	})
}

// listBuckets visits bucket names in storage order, which is by length and then bytewise. If
// wanted is not nil, the listing may omit names that wanted would discard.
func (c *Coordinator) listBuckets(ctx context.Context, q Query, wanted *smallestNames, visit func([]string) error) error {
	return c.runListing(ctx, q, bucketNames, func(r *run) error {
		r.wanted = wanted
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
	ctx, done, err := c.startListing(ctx)
	if err != nil {
		return 0, err
	}
	defer func() { done(err) }()
	err = c.runListing(ctx, q, countKeys, func(r *run) error {
		single, merged := r.splitPartitions()
		if err := r.readSequential(single, func(resp *response) error { n += int64(resp.count); return nil }); err != nil {
			return err
		}
		return r.mergePartitions(merged, func(names []string) error { n += int64(len(names)); return nil })
	})
	return n, err
}

// maxBatchNames limits the number of names in one call of a visitor.
const maxBatchNames = 1024

// batch holds the slice of names that is passed to a visitor. The slice is reused for each call.
type batch struct{ names []string }

// visitPage decodes the names of a page and passes them to visit in batches. It stops at the first
// error of visit.
func (b *batch) visitPage(page string, visit func([]string) error) error {
	for page != "" {
		b.names = b.names[:0]
		for page != "" && len(b.names) < maxBatchNames {
			name, rest, _ := cutName(page) // decodeResponse has validated the page.
			b.names, page = append(b.names, name), rest
		}
		if err := visit(b.names); err != nil {
			return err
		}
	}
	return nil
}
