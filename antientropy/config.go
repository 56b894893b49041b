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

// Store is the node's own store.
type Store interface {
	// Scan visits the own records of a partition whose names come after the given one ("" is before
	// all), ascending by name, as of one snapshot, until visit returns false. began, if not nil, is
	// called between two commits: every change before it is in the snapshot, every later one goes
	// to [Keeper.Update]. visit gets an error for a record that cannot be read. Scan blocks. The
	// objects belong to visit.
	Scan(partition uint16, after string, began func(), visit func(name string, o vclock.Object, err error) bool) error
	// Get returns an object, the zero one if it is missing. The object is the caller's.
	Get(partition uint16, name string) (vclock.Object, error)
	// Merge joins an object into the store. done is called once, with nil when the
	// object is durable and Update has been called. Merge does not block.
	Merge(partition uint16, name string, o vclock.Object, done func(error))
}

// Throttle limits the node's background work. A Sender waits for its own throttle.
type Throttle interface {
	// Wait blocks until n more objects may be read, or ctx ends.
	Wait(ctx context.Context, n int) error
	// Move does so for objects that are copied. An operator may hold them up for long.
	Move(ctx context.Context, n int) error
}

// Config says how a [Keeper] works. Durations and numbers of zero mean the default given with
// them; the other fields are required, except Fenced, LowOnSpace, UnsureChanged and Logger. N and View
// must not block.
type Config struct {
	View     func() *cluster.View  // the present view; nil before the ring is known
	N        func(name string) int // n_val of the bucket of a key; called for each commit
	Run      uint64                // the store's run, which stamps what Save returns
	Store    Store
	Sender   cluster.Sender
	Throttle Throttle
	Call     cluster.Call   // answered by Serve
	Grace    *cluster.Grace // has a hold while a partition is repaired; may be nil
	// Fenced returns why the store refuses writes, nil if it accepts them. It must not block. A nil
	// Fenced never refuses.
	Fenced func() error
	// LowOnSpace reports whether the store refuses writes only for lack of disk space, and so still
	// accepts tombstones. It must not block or call the Keeper.
	LowOnSpace func() bool
	// UnsureChanged is called with all unsure partitions soon after they have changed, once there
	// is a ring, so that the node can keep them for its next life. Calls never overlap. Exchanges
	// wait for each call, which may write a small file. The callee owns the slice.
	UnsureChanged func(partitions []uint16)
	Logger        *slog.Logger

	Interval     time.Duration // from one regular exchange to the next, on average; 10 s
	Pause        time.Duration // between two comparisons that must both find a difference; 1 s
	ScrubEvery   time.Duration // each record is read again once in this time; 7 days
	CallTimeout  time.Duration // for the answer to one message; 10 s
	MaxExchanges int           // exchanges that this node begins at once, and as many that it serves; 2
	Parallel     int           // partitions that one exchange repairs at once; 4
}

// WithDefaults returns c with the default in each field that is zero.
func (c Config) WithDefaults() Config {
	c.Interval = cmp.Or(c.Interval, 10*time.Second)
	c.Pause = cmp.Or(c.Pause, time.Second)
	c.ScrubEvery = cmp.Or(c.ScrubEvery, 7*24*time.Hour)
	c.CallTimeout = cmp.Or(c.CallTimeout, 10*time.Second)
	c.MaxExchanges = cmp.Or(c.MaxExchanges, 2)
	c.Parallel = cmp.Or(c.Parallel, 4)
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

// Validate reports every problem of a configuration that has its defaults.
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
		what  string
		value time.Duration
	}{
		{"interval", c.Interval}, {"pause", c.Pause},
		{"scrub interval", c.ScrubEvery}, {"call timeout", c.CallTimeout},
	} {
		check(d.value > 0, "the %s must be positive, got %v", d.what, d.value)
	}
	check(c.MaxExchanges > 0, "MaxExchanges must be positive, got %d", c.MaxExchanges)
	check(c.Parallel > 0, "Parallel must be positive, got %d", c.Parallel)
	return errors.Join(errs...)
}
