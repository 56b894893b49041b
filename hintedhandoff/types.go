package hintedhandoff

import (
	"context"
	"log/slog"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/vclock"
)

// Hint is an object that this node stores on behalf of one of the key's owners.
type Hint struct {
	Partition uint16
	Name      string
	Object    vclock.Object
	Err       error // set if the record is unreadable, in which case Object is zero
}

// Prepared is the result of [Config.Prepare]. The recipients get the merge of its objects.
type Prepared struct {
	Stored vclock.Object // the stored hint, which Prepare may have changed
	Added  vclock.Object // other copies of the key, which are sent without taking hint space
}

// Count is the number and size of the hints that are stored for one owner.
type Count struct {
	Owner        string
	Hints, Bytes int64
}

// Store is the local storage of hints.
type Store interface {
	// Hints returns a Count for each owner that has hints, including unreadable hints. It is called
	// every few seconds, so it must be cheap.
	Hints() []Count
	// Scan calls visit with an owner's hints in a fixed order, until visit returns false. It starts
	// after the key (partition, name), or at the first hint if name is empty. visit may retain the
	// hint.
	Scan(owner string, partition uint16, name string, visit func(Hint) bool) error
	// Drop deletes a hint if its object still has the given digest. The digest 0 identifies an
	// unreadable hint. Drop must not block. It calls done once, from any goroutine. dropped is true
	// if the hint is durably deleted, and false if the hint has changed or an error occurred.
	Drop(owner string, partition uint16, name string, digest uint64, done func(dropped bool, err error))
}

// Config holds the dependencies and limits of a Handoff. Store, Sender, View and Merge are
// required. W needs HasVersions.
type Config struct {
	Store  Store
	Sender cluster.Sender
	View   func() *cluster.View // returns nil until the node has a ring
	// Merge merges an object into the local replica. It must not block. It calls done once, from
	// any goroutine, with a nil error if the object is durable.
	Merge func(partition uint16, name string, o vclock.Object, done func(error))
	// Grace is held during each pass, so that tombstones are not reaped while older hints are in
	// flight. It may be nil.
	Grace *cluster.Grace
	// N returns the n_val of the key's bucket. If N is nil, all keys use the cluster's default.
	N func(name string) int
	// W returns the write quorum of the key's bucket among a number of owners, from 1 to that number. A
	// hint is kept until so many owners have its write. If W is nil, the hint's own owner is enough.
	W func(name string, owners int) int
	// HasVersions asks an owner whether it has durably stored each item, or a newer version of it.
	HasVersions func(ctx context.Context, owner string, items []cluster.Item) ([]bool, error)
	// Missed is called when a member is missing a write in a partition and no readable hint
	// contains that write. It must not block, and it may be nil.
	Missed func(owner string, partition uint16)
	// Prepare is called before a readable hint is sent. After an error, its result is sent too, but
	// the hint is kept for another pass. Prepare may block until ctx ends, and it may be nil.
	Prepare func(ctx context.Context, owner string, hint Hint) (Prepared, error)

	Owners   int           // maximum number of concurrent passes; default 4
	Pipeline int           // maximum pages in flight per owner; default 3
	Every    time.Duration // interval between checks, with jitter of a third; default 3 s
	Logger   *slog.Logger  // nil discards the log
}

// WithDefaults returns a copy of c in which each zero field has its default value.
func (c Config) WithDefaults() Config {
	if c.N == nil {
		c.N = func(string) int { return 0 }
	}
	if c.W == nil {
		c.W = func(string, int) int { return 1 }
	}
	if c.Missed == nil {
		c.Missed = func(string, uint16) {}
	}
	if c.Prepare == nil {
		c.Prepare = func(_ context.Context, _ string, hint Hint) (Prepared, error) {
			return Prepared{Stored: hint.Object}, nil
		}
	}
	if c.Owners <= 0 {
		c.Owners = 4
	}
	if c.Pipeline <= 0 {
		c.Pipeline = 3
	}
	if c.Every <= 0 {
		c.Every = 3 * time.Second
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// OwnerStatus is the state of the hints for one owner.
type OwnerStatus struct {
	Owner      string
	Hints      int64 // stored hints, including unreadable ones
	Bytes      int64 // total size of their keys and objects
	Delivering bool  // a pass is running
	// Waiting lists the recipients that were down during the last complete pass, sorted by UUID. It
	// is empty before the first pass.
	Waiting []string
	// Unreadable counts the unreadable hints of the last complete pass. They are deleted when the
	// members in Waiting come back.
	Unreadable int
	Failures   int       // consecutive failed passes
	LastError  string    // the error of the last failed pass
	LastFailed time.Time // when that pass ended, or zero if no pass has failed
	NextTry    time.Time // when the backoff expires, or zero if the last pass succeeded
	Since      time.Time // since when every check has found hints, or zero before the first such check
}

// Stats holds the counters of a Handoff since its creation.
type Stats struct {
	Delivered  uint64 // hints that were acknowledged and deleted
	Retargeted uint64 // delivered hints that went to members other than their original owner
	Changed    uint64 // hints that were kept because they changed in flight
	Failures   uint64 // failed passes
	Unreadable uint64 // unreadable hints that were deleted
}
