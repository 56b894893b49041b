package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// ErrRequest is wrapped by the errors of requests that would fail again. All other errors may pass.
var ErrRequest = errors.New("the request was rejected")

// ErrDataLoss is wrapped by the error of a page while the cluster has data loss that is not acknowledged.
// A backup that succeeded would let a rotation delete the older backups, which still have the lost data.
var ErrDataLoss = errors.New("the cluster has lost data")

var errNoRing = errors.New("this node has not joined a cluster yet")

// A Visitor receives records in the order of their names, and returns false to end the scan. The
// error is not nil if the record is corrupt.
type Visitor = func(name string, o vclock.Object, err error) bool

// Store has this node's own copies.
type Store interface {
	Get(partition uint16, name string) (vclock.Object, error)
	Scan(partition uint16, after string, began func(), visit Visitor) error
}

// Properties are those of buckets and types.
type Properties interface {
	Encode() ([]byte, error)
	// Lossy reports whether the last write wins in the bucket of a name.
	Lossy(name string) bool
	// Restore sets what a document of Encode has and the cluster lacks, and returns a sentence for each bucket or type.
	Restore(ctx context.Context, document []byte, o Options) ([]string, error)
}

// Config connects a Service. All fields are required.
type Config struct {
	MaxBlockBytes int64 // the largest unpacked block that this node restores; see [BlockLimit]

	ErrCorrupt error // what an error of Store wraps if a record is corrupt

	View       func() *cluster.View // nil before the ring is known
	Call       cluster.Call         // answered by [Service.Serve], also that of this node
	Store      Store
	Properties Properties

	Sum    func(partition uint16, n int) (sum uint64, ok bool) // of this node's tree
	Unsure func(partition uint16) bool                         // this node may lack acknowledged objects
	Hinted func(partition uint16) ([]string, error)            // the members for which this node keeps hints
	// ScanHints visits the hints of a partition that this node stores for an owner, starting after a
	// name. It returns an error if the hints must not be served.
	ScanHints func(owner string, partition uint16, after string, visit Visitor) error

	// Paced and Fast send to any member, this node included. Only the first lets members ask for pauses.
	Paced, Fast cluster.Sender
	Wait        func(ctx context.Context, n int) error // until n more copies may be moved
	Missed      func(member string, partition uint16)  // the member lacks something, and repair is to bring it

	// DataLoss describes data loss that no operator has acknowledged, or returns "".
	DataLoss func() string
	// ReapNumber rises on all members before a tombstone of the partition is dropped.
	ReapNumber func(partition uint16) uint64
	// HoldReaping keeps the tombstones that are written from now on, until release is called.
	HoldReaping func() (release func())
}

const (
	// atOnce is how many pages a node makes at once, and how many it restores. Other requests wait.
	atOnce = 8
	// readWithin is how long a member may take to read a page. Then the others are asked.
	readWithin = 15 * time.Second
)

// Service makes and restores pages for this node's clients, and answers other nodes that do.
type Service struct {
	cfg               Config
	codec             archive.Codec
	clock             vclock.HybridClock
	making, restoring turns
	restoringLarge    turns // held for a block that exceeds archive.OrdinaryBytes
}

// New returns a Service.
func New(cfg Config) *Service {
	return &Service{cfg: cfg, making: make(turns, atOnce), restoring: make(turns, atOnce), restoringLarge: make(turns, 1)}
}

// BlockLimit returns the size of the largest unpacked block that a node with so much memory restores. The lower bound
// leaves room for every object that a write can create. Only the merging of replicas creates larger objects.
func BlockLimit(memory int64) int64 {
	if memory == 0 { // no limit is configured
		return archive.MaxBytes
	}
	return min(max(memory/8, 32<<20), archive.MaxBytes)
}

type turns chan struct{}

func (t turns) take(ctx context.Context) error {
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for other backups or restores to finish: %w", ctx.Err())
	}
}

func (t turns) give() { <-t }

// askAll puts one question to some members at once. Answers and errors are by member.
func askAll[T any](ctx context.Context, s *Service, v *cluster.View, members []int, endpoint rpc.RawEndpoint, q question,
	decode func([]byte) (T, error),
) ([]T, []error) {
	q.ring, q.placement = v.Ring.Version(), v.Placement
	uuids := make([]string, len(members))
	for i, m := range members {
		uuids[i] = v.UUID(m)
	}
	// Decoding in the codec keeps it parallel: a response can hold a whole page of objects.
	typed := rpc.Endpoint[[]byte, T]{Kind: endpoint.Kind, Request: endpoint.Request, Response: rpc.Codec[T]{Decode: decode}}
	answers, errs := make([]T, len(v.Alive)), make([]error, len(v.Alive))
	for i, r := range typed.Broadcast(ctx, s.cfg.Call, uuids, readWithin, q.encode()) {
		answers[members[i]], errs[members[i]] = r.Response, r.Err
	}
	return answers, errs
}

// readers returns the owners that reads ask. While owners change, the others may lack objects. Shared, read-only.
func readers(r *ring.Ring, partition uint16, n int) []int {
	return r.Preference(partition)[:r.EffectiveN(n)]
}
