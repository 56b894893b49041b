package hintedhandoff

import (
	"log/slog"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/vclock"
)

// Hint is one stored hint.
type Hint struct {
	Partition uint16
	Name      string
	Object    vclock.Object
	Err       error // why the record cannot be read; then Object is zero
}

// Count says how much is stored for one owner.
type Count struct {
	Owner        string
	Hints, Bytes int64
}

// Store keeps the hints.
type Store interface {
	// Hints returns one Count per owner with hints, unreadable ones included. It is called every
	// few seconds, so it must be cheap.
	Hints() []Count
	// Scan calls visit with an owner's hints in a fixed order, from the first one after the key
	// (partition, name) on, or from the very first if name is empty, until visit returns false. The
	// hint belongs to visit.
	Scan(owner string, partition uint16, name string, visit func(Hint) bool) error
	// Drop deletes a hint whose object has that digest; 0 stands for a hint that cannot be read. It
	// must not block. done is called once, from any goroutine: with true when the hint is durably
	// deleted, with false when its object is another one or on an error.
	Drop(owner string, partition uint16, name string, digest uint64, done func(dropped bool, err error))
}

// Config connects and bounds a Handoff. Store, Sender, View and Merge are required.
type Config struct {
	Store  Store
	Sender cluster.Sender
	View   func() *cluster.View // nil before there is a ring
	// Merge merges an object into this node's own copy of the key. It must not block. done is
	// called once, from any goroutine, with nil when the object is durable.
	Merge func(partition uint16, name string, o vclock.Object, done func(error))
	// Grace has a hold for each pass. It may be nil.
	Grace *cluster.Grace
	// N returns the number of replicas of the key's bucket; nil: the cluster's for all.
	N func(name string) int
	// Missed is called when a member lacks a write of a partition that no readable hint has. It
	// must not block. It may be nil.
	Missed func(owner string, partition uint16)

	Owners   int           // owners served at once; 4
	Pipeline int           // pages under way per owner; 3
	Every    time.Duration // between two looks for hints, varying by a third; 3 s
	Logger   *slog.Logger  // nil discards
}

// WithDefaults returns c with the default in each field that is zero.
func (c Config) WithDefaults() Config {
	if c.N == nil {
		c.N = func(string) int { return 0 }
	}
	if c.Missed == nil {
		c.Missed = func(string, uint16) {}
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
	Hints      int64 // stored, unreadable ones included
	Bytes      int64 // of keys and objects
	Delivering bool  // a pass is under way
	// Waiting are the members that some of the hints are for and that were not alive in the latest
	// pass, sorted. It is empty before the first pass.
	Waiting    []string
	Unreadable int       // unreadable hints in the latest complete pass; they go when Waiting are back
	Failures   int       // failed passes in a row
	LastError  string    // of the latest failed pass
	LastFailed time.Time // when that pass ended; zero if none failed
	NextTry    time.Time // after a failure; zero if no pass is delayed
}

// Stats count what happened since the Handoff was made.
type Stats struct {
	Delivered  uint64 // hints that were acknowledged and deleted
	Retargeted uint64 // delivered hints that went to other members than the one they were stored for
	Changed    uint64 // hints that changed while they were sent, and stayed
	Failures   uint64 // failed passes
	Unreadable uint64 // hints that could not be read and were deleted
}
