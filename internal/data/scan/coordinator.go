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

// Config configures a Coordinator. Zero limits and timeouts select the defaults.
type Config struct {
	View func() *cluster.View // returns nil before the ring is known
	Call cluster.Call         // calls any member, including this node
	// Survey collects the state of each member, indexed like the ring's members. Each state must
	// have been read after the call started. [Surveyor.Collect] implements it.
	Survey func(ctx context.Context, v *cluster.View, q Question) []MemberState
	// Buckets returns the distinct properties of one bucket, of a type's buckets if bucket is "", or
	// of all buckets if isAll is set. [BucketsIn] implements it. The node may learn of new
	// properties only during a survey.
	Buckets func(typ, bucket string, isAll bool) []props.Properties
	// ReapEpoch returns a number that increases before any tombstone of the partition is reaped.
	ReapEpoch func(partition uint16) uint64
	// HasWaitingPages reports whether pages of lists are queued on this node. [Server.HasWaitingPages] implements it.
	HasWaitingPages func() bool

	// PageTimeout is how long a read waits for a page that makes no progress, before it tries
	// another owner. The default is 5 s.
	PageTimeout time.Duration
	// PageBytes limits the size of a page of names, and a page with values may be valuePageFactor times as large. The default
	// and maximum is 256 KiB. A stream starts with smaller pages.
	PageBytes int
	// BufferBytes limits the total size of the pages that a sorted read holds in memory. Hints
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

// BucketsIn returns a Config.Buckets for the properties that current returns.
func BucketsIn(current func() *props.Set) func(typ, bucket string, isAll bool) []props.Properties {
	return func(typ, bucket string, isAll bool) []props.Properties {
		switch set := current(); {
		case isAll:
			return set.InUse()
		case bucket == "":
			return set.InType(typ)
		default:
			return []props.Properties{set.Bucket(typ, bucket)}
		}
	}
}

// Coordinator reads ranges from the cluster by fetching pages from the members. It implements [Lister]
// and is safe for concurrent use. The caller must limit the number of concurrent reads.
type Coordinator struct {
	cfg     Config
	running sync.WaitGroup
	starter starter
	reads   atomic.Uint64 // numbers the reads, so that they prefer different members

	mu      sync.Mutex // orders the start of a read with Stop
	stopped context.Context
	stop    context.CancelFunc

	started, failed atomic.Uint64
}

var _ Lister = (*Coordinator)(nil)

// New returns a coordinator. Call Close to stop it.
func New(cfg Config) *Coordinator {
	c := &Coordinator{cfg: cfg.WithDefaults()}
	c.stopped, c.stop = context.WithCancel(context.Background())
	c.starter.isBusy = cfg.HasWaitingPages
	return c
}

// Stop rejects new reads, and makes each running read fail with ErrClosed as soon as its
// visitor returns. It does not wait, and may be called more than once.
func (c *Coordinator) Stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stop()
}

// Close calls Stop and waits for all reads to return, so a visitor must not call it. It may be
// called more than once.
func (c *Coordinator) Close() {
	c.Stop()
	c.running.Wait()
}

// Stats counts the lists of a Coordinator since its creation.
type Stats struct {
	Started uint64 // calls of List, Count and Rows
	Failed  uint64 // lists that timed out or returned an IncompleteError
}

// Stats returns the current counters. It does not block.
func (c *Coordinator) Stats() Stats { return Stats{c.started.Load(), c.failed.Load()} }

// whileOpen calls read, unless the coordinator has stopped. read's context is cancelled with the
// cause ErrClosed when the coordinator stops.
func (c *Coordinator) whileOpen(ctx context.Context, read func(context.Context) error) error {
	c.mu.Lock()
	isOpen := c.stopped.Err() == nil
	if isOpen {
		c.running.Add(1)
	}
	c.mu.Unlock()

	if !isOpen {
		return ErrClosed
	}
	defer c.running.Done()

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(c.stopped, func() { cancel(ErrClosed) })()
	return read(ctx)
}

// asList is like whileOpen for a list, which waits for its turn and is counted.
func (c *Coordinator) asList(ctx context.Context, read func(context.Context) error) error {
	return c.whileOpen(ctx, func(ctx context.Context) error {
		c.started.Add(1)
		err := c.starter.run(ctx, read)

		_, isIncomplete := errors.AsType[*IncompleteError](err)
		if isIncomplete || errors.Is(err, context.DeadlineExceeded) {
			c.failed.Add(1)
		}
		return err
	})
}

// contextError is like ctx.Err, but returns ErrClosed if the coordinator's shutdown cancelled ctx.
func contextError(ctx context.Context) error {
	if cause := context.Cause(ctx); errors.Is(cause, ErrClosed) {
		return cause
	}
	return ctx.Err()
}
