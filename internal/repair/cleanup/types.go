package cleanup

import (
	"context"
	"log/slog"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/vclock"
)

// Found is a partition with records that this node does not own.
type Found struct {
	Partition uint16
	Records   int64
	Sum       uint64 // of names and digests; it changes when a record does
}

// Record is one of the node's own records.
type Record struct {
	Name   string // "" if it cannot be read
	Object vclock.Object
	Err    error // why the record cannot be read; then Object is zero
}

// Store has the node's own records.
type Store interface {
	// Scan calls visit with the records of a partition after a name ("" is before all), ascending,
	// until visit returns false.
	Scan(partition uint16, after string, visit func(Record) bool) error
	// Drop deletes a record whose object has that digest; 0 stands for a record that cannot be
	// read. It must not block. done is called once, from any goroutine, with false if the object is
	// another one.
	Drop(partition uint16, name string, digest uint64, done func(dropped bool, err error))
}

// Config connects a [Handover]. Every and Logger may be left out.
type Config struct {
	View  func() *cluster.View // nil before there is a ring, and while this node is no member
	Found func() []Found       // the partitions with strays; it must be cheap
	Store Store
	Grace *cluster.Grace // has a hold while strays are in memory; may be nil
	// Agree asks all members. The error says which member has another ring or other n_vals than the
	// view, or did not answer. doubted reports whether a member's copy of a partition may lack
	// acknowledged data.
	Agree func(ctx context.Context, v *cluster.View) (doubted func(member int, partition uint16) bool, err error)
	// Has reports for each item whether an owner (by uuid) has it durably, or a later version: see [Ask].
	Has    func(ctx context.Context, owner string, items []cluster.Item) ([]bool, error)
	Sender cluster.Sender
	// Read waits until n more records may be read.
	Read func(ctx context.Context, n int) error

	Every  time.Duration // between two looks for strays, varying by a third; 3 s
	Logger *slog.Logger  // nil discards
}

// Status is the state of a Handover.
type Status struct {
	Records int64  // strays on this node, as far as they are counted
	Waiting string // why the latest pass left strays; "" if it left none
	Handed  uint64 // strays that all owners have and that were deleted here, since New
}
