package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/props"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/model/crdt"
	"cartwheel/vclock"
)

// ErrRequest is wrapped by the errors of requests that must not be retried. All other errors may be
// temporary.
var ErrRequest = errors.New("the request was rejected")

// ErrDataLoss is wrapped by the error of Page while the cluster has unacknowledged data loss. A
// successful backup would let a rotation delete the older backups, which still have the lost data.
var ErrDataLoss = errors.New("the cluster has lost data")

var errNoRing = errors.New("this node has not joined a cluster yet")

// A Visitor receives records in the order of their names, and returns false to stop the scan. The
// error is not nil if the record is corrupt.
type Visitor = func(name string, o vclock.Object, err error) bool

// Store gives access to the local replicas.
type Store interface {
	Get(partition uint16, name string) (vclock.Object, error)
	Scan(partition uint16, after string, started func(), visit Visitor) error
}

// Ranges reads from the whole cluster. *scan.Coordinator implements it.
type Ranges interface {
	Records(context.Context, scan.RecordQuery) (page []scan.Record, next string, err error)
	Owners(ctx context.Context, v *cluster.View, partition uint16, name string, nVal int, countsHints bool) coverage.Cover
}

// Properties gives access to the properties of buckets and bucket types.
type Properties interface {
	Set() *props.Set
	Encode() ([]byte, error)
	// Lossy reports whether an object's name belongs to a last-write-wins bucket.
	Lossy(name string) bool
	// DataType returns the data type that an object with this name can have. That is the data type of
	// its bucket, or crdt.Counter in an ordinary bucket that can hold the counters of Riak 1.4.
	DataType(name string) crdt.Type
	// AllowLifetime prepares the bucket of the named object for a value that lives this long, so that
	// no node discards the value's tombstone merely because the bucket's ttl has passed.
	AllowLifetime(ctx context.Context, name string, lifetime time.Duration) error
	// Restore applies those properties in a document from Encode that the cluster lacks. It returns
	// a message for each bucket or type that it changes. isComplete says that all saved properties are in force.
	Restore(ctx context.Context, document []byte, o Options) (messages []string, isComplete bool, err error)
}

// Config holds the dependencies of a Service. All fields are required.
type Config struct {
	MaxBlockBytes int64  // the largest unpacked block that this node restores; see [BlockLimit]
	MaxPageBytes  uint64 // see Report.MaxPageBytes and [PageLimit]

	ErrCorrupt error // wrapped by the errors of Store for a corrupt record

	View         func() *cluster.View // returns nil before the ring is known
	Call         cluster.Call         // calls [Service.Serve] on any member, including this node
	Ranges       Ranges
	Store        Store
	Properties   Properties
	Linearizable Linearizable

	// IsUnavailable reports whether the local replica of a partition is recovering or stale.
	IsUnavailable func(partition uint16) bool

	// Throttled and Unthrottled send objects to any member, including this node. Only Throttled
	// lets the receiver slow the sender down.
	Throttled, Unthrottled cluster.Sender
	// SendSorted sends objects of one partition to a member in one batch, without charging any
	// throttle. If it returns false and no error, the objects must be sent in ordinary batches.
	SendSorted func(ctx context.Context, member string, ringVersion uint64, items []cluster.Item) (isStored bool, err error)
	// Wait blocks until the repair throttle allows n more objects to be written. Relay does the same
	// for objects that this node only passes on.
	Wait, Relay func(ctx context.Context, n int) error
	// Charge charges the throttles of members, by UUID, and blocks until those allow more work.
	Charge func(ctx context.Context, units map[string]int) error
	// Missed records that a member has missed writes to a partition, so that anti-entropy repairs
	// it.
	Missed func(member string, partition uint16)

	// IsEmptied reports whether all replicas of a partition and an n_val have been lost, and no
	// tombstone has been reaped since.
	IsEmptied func(partition uint16, n int, reapEpoch uint64) bool
	// ReapEpoch returns the reap epoch of a partition. The epoch increases on all members before
	// any of the partition's tombstones is reaped.
	ReapEpoch func(partition uint16) uint64
	// HoldReaping prevents the reaping of tombstones that are written from now on, until release is
	// called.
	HoldReaping func() (release func())

	// Now and MayStepBack are passed to the [vclock.HybridClock] that gives revived values their timestamps. Both may be nil.
	Now         func() time.Time
	MayStepBack func(now, last time.Time) bool
}

const (
	// maxConcurrentPages limits the concurrent calls of Page, and separately those of Restore.
	// Further requests wait.
	maxConcurrentPages = 8
	// readTimeout is how long a member may take to respond to a fetch. After that, the
	// other owners are used. Large responses extend this time.
	readTimeout = 15 * time.Second
)

// Service produces and restores backup pages for this node's clients, and serves the requests of
// other nodes that do the same.
type Service struct {
	cfg                 Config
	codec               archive.Codec
	clock               vclock.HybridClock
	pageSem, restoreSem semaphore
	largeBlockSem       semaphore // held for a block that exceeds archive.OrdinaryBytes
}

// New returns a Service.
func New(cfg Config) *Service {
	return &Service{
		cfg:           cfg,
		clock:         vclock.HybridClock{Wall: cfg.Now, MayStepBack: cfg.MayStepBack},
		pageSem:       make(semaphore, maxConcurrentPages),
		restoreSem:    make(semaphore, maxConcurrentPages),
		largeBlockSem: make(semaphore, 1),
	}
}

// BlockLimit returns the size of the largest uncompressed block that a node with the given memory
// budget restores. Even the minimum fits every object that a write can create. Only merging
// replicas can create larger objects.
func BlockLimit(memory int64) int64 {
	if memory == 0 { // No limit is configured.
		return archive.MaxBytes
	}
	return min(max(memory/8, 32<<20), archive.MaxBytes)
}

// PageLimit returns the size up to which a node asks for several blocks in one page, given its memory
// for the batches that it receives. A restore has four such pages in flight, and they must fit.
func PageLimit(transferBytes int64) uint64 {
	if transferBytes == 0 { // No limit is configured.
		return archive.MaxPageBytes
	}
	return uint64(min(transferBytes/5, archive.MaxPageBytes))
}

type semaphore chan struct{}

func (t semaphore) acquire(ctx context.Context) error {
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("stopped waiting for other backups or restores to finish: %w", ctx.Err())
	}
}

func (t semaphore) release() { <-t }
