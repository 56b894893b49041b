package antientropy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/vclock"
)

// Store is the part of the local store that anti-entropy uses. It covers the node's replicas, but
// not its hints.
type Store interface {
	// Scan calls visit with the records of a partition in ascending order of name, until visit
	// returns false. It starts after the given name, or at the first record if after is "". Scan
	// reads one snapshot, and blocks. visit receives an error for an unreadable record, and may
	// keep the objects.
	//
	// If onSnapshot is not nil, it is called between two commits. Every earlier change is in the
	// snapshot, and every later change is reported to [Manager.Update].
	Scan(partition uint16, after string, onSnapshot func(), visit func(name string, o vclock.Object, err error) bool) error
	// Get returns an object, or the zero object if the key is missing. The caller may keep the
	// object.
	Get(partition uint16, name string) (vclock.Object, error)
	// Merge merges an object into the store without blocking. It calls done once, with nil if the
	// object is durable and [Manager.Update] has been called.
	Merge(partition uint16, name string, o vclock.Object, done func(error))
}

// OutlineStore is a [Store] that can find the digest of a large object without reading its values.
type OutlineStore interface {
	Store
	// ScanOutlines is like Scan, but may first pass an outline to needsValues. An outline is an object
	// without its values, which has the same digest. If needsValues returns false, visit receives the outline.
	ScanOutlines(partition uint16, after string, onSnapshot func(), needsValues func(name string, outline vclock.Object) bool,
		visit func(name string, o vclock.Object, err error) bool) error
}

// Throttle limits the rate of the node's background work. Config.Sender throttles the objects that
// it sends by itself.
type Throttle interface {
	// Wait blocks until n more objects may be read, or ctx is done.
	Wait(ctx context.Context, n int) error
	// Move is like Wait for objects that are copied between nodes. It blocks for as long as an
	// operator has paused such transfers.
	Move(ctx context.Context, n int) error
}

// Config configures a [Manager]. A zero duration or number selects the default. The other fields
// are required, except for Grace, Floors, `Fenced`, LowOnSpace, UnsureChanged and Logger. N and View
// must not block.
type Config struct {
	View     func() *cluster.View  // returns the current view, or nil before the ring is known
	N        func(name string) int // returns the n_val of a key's bucket; called for every commit
	Run      uint64                // the store's run ID, which Save records with the trees
	Store    Store
	Sender   cluster.Sender
	Throttle Throttle
	Call     cluster.Call   // sends a request to another member's Serve
	Grace    *cluster.Grace // held while a partition is being repaired
	Floors   Floors         // may be nil only if the store has no linearizable keys
	// `Fenced` returns the reason why the store is read-only, or nil if the store accepts writes.
	// It must not block. By default, the store is never read-only.
	Fenced func() error
	// LowOnSpace reports whether the store refuses writes only for lack of disk space, and so still
	// accepts tombstones. It must not block or call the Manager.
	LowOnSpace func() bool
	// UnsureChanged is called with all recovering partitions soon after that set has changed,
	// provided that the ring is known, so that the node can persist the set across restarts. Calls
	// never overlap. The callback may write a small file, but sessions wait for it. It may keep the
	// slice.
	UnsureChanged func(partitions []uint16)
	Logger        *slog.Logger

	Interval     time.Duration // mean time between routine sessions; default 10 s
	Pause        time.Duration // delay before a difference is checked again; default 1 s
	ScrubEvery   time.Duration // time in which a scrub reads every record once; default 7 days
	CallTimeout  time.Duration // timeout of one request, which large responses extend; default 10 s
	MaxExchanges int           // limit on concurrent sessions, in each direction; default 2
	Parallel     int           // partitions that one session repairs concurrently; default 4
	HistoryBytes int64         // memory for the names of recently changed keys; default 16 MiB
	IngestBytes  int64         // memory in which the repair of one partition gathers objects; default 16 MiB
}

// WithDefaults returns a copy of c in which zero fields have their default values.
func (c Config) WithDefaults() Config {
	c.Interval = cmp.Or(c.Interval, 10*time.Second)
	c.Pause = cmp.Or(c.Pause, time.Second)
	c.ScrubEvery = cmp.Or(c.ScrubEvery, 7*24*time.Hour)
	c.CallTimeout = cmp.Or(c.CallTimeout, 10*time.Second)
	c.MaxExchanges = cmp.Or(c.MaxExchanges, 2)
	c.Parallel = cmp.Or(c.Parallel, 4)
	c.HistoryBytes = cmp.Or(c.HistoryBytes, 16<<20)
	c.IngestBytes = cmp.Or(c.IngestBytes, 16<<20)
	if c.Fenced == nil {
		c.Fenced = func() error { return nil }
	}
	if c.LowOnSpace == nil {
		c.LowOnSpace = func() bool { return false }
	}
	if c.UnsureChanged == nil {
		c.UnsureChanged = func([]uint16) {}
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// Validate returns all problems of a configuration to which WithDefaults has been applied.
func (c Config) Validate() error {
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf("antientropy: "+format, args...))
		}
	}
	check(c.View != nil, "View is required")
	check(c.N != nil, "N is required")
	check(c.Store != nil, "Store is required")
	check(c.Sender != nil, "Sender is required")
	check(c.Throttle != nil, "Throttle is required")
	check(c.Call != nil, "Call is required")
	for _, d := range []struct {
		name  string
		value time.Duration
	}{
		{"interval", c.Interval}, {"pause", c.Pause},
		{"scrub interval", c.ScrubEvery}, {"call timeout", c.CallTimeout},
	} {
		check(d.value > 0, "the %s must be positive, got %v", d.name, d.value)
	}
	check(c.MaxExchanges > 0, "MaxExchanges must be positive, got %d", c.MaxExchanges)
	check(c.Parallel > 0, "Parallel must be positive, got %d", c.Parallel)
	check(c.HistoryBytes > 0, "HistoryBytes must be positive, got %d", c.HistoryBytes)
	check(c.IngestBytes > 0, "IngestBytes must be positive, got %d", c.IngestBytes)
	return errors.Join(errs...)
}
