package cleanup

import (
	"context"
	"log/slog"

	"cartwheel/internal/cluster"
	"cartwheel/vclock"
)

// Misplaced describes the records of one partition that this node stores but does not own.
type Misplaced struct {
	Partition uint16
	Records   int64
	Sum       uint64 // a hash of their names and digests, which changes when any record does
}

// Record is a record of the local store.
type Record struct {
	Name   string // "" if the name is unreadable
	Object vclock.Object
	Err    error // why the record is unreadable, in which case Object is zero
}

// Store gives access to the node's records, excluding hints.
type Store interface {
	// Scan calls visit with the records of a partition in ascending order of name, until visit
	// returns false. It starts after the given name, or at the first record if after is "".
	Scan(partition uint16, after string, visit func(Record) bool) error
	// Drop deletes a record if its object has the given digest. The digest 0 matches an unreadable
	// record. Drop must not block. It calls done once, from any goroutine, with false if the digest
	// did not match.
	Drop(partition uint16, name string, digest uint64, done func(dropped bool, err error))
}

// Config connects a [Cleaner] to the node. Grace and Logger are optional.
type Config struct {
	View      func() *cluster.View // returns nil before there is a ring, and while this node is not a member
	Misplaced func() []Misplaced   // returns the partitions with misplaced records; must be cheap
	Store     Store
	Grace     *cluster.Grace // held while records are in memory
	// ConfirmOwners queries all members. It returns an error if a member does not respond, or if
	// its ring or n_vals differ from those of v. isRecovering reports whether a member's replica of
	// a partition may lack acknowledged writes.
	ConfirmOwners func(ctx context.Context, v *cluster.View) (isRecovering func(member int, partition uint16) bool, err error)
	// HasVersions reports, for each item, whether the owner with the given UUID has durably stored
	// that version or a newer one. See [NewHasVersions].
	HasVersions func(ctx context.Context, owner string, items []cluster.Item) ([]bool, error)
	Sender      cluster.Sender
	// WaitToRead blocks until the throttle allows more records with the given total size to be read.
	WaitToRead func(ctx context.Context, records, bytes int) error

	Logger *slog.Logger // nil discards the log
}

// Status is a snapshot of a Cleaner's state.
type Status struct {
	Records     int64  // misplaced records in the partitions that have been counted
	Waiting     string // why the last pass left records, or "" if it left none
	Transferred uint64 // records deleted since New, after all owners had them
}
