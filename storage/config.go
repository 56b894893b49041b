package storage

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"cartwheel/vclock"
)

// Durability says when a write is acknowledged.
type Durability uint8

const (
	// Fsync acknowledges a write when it is on the disk. It is the default.
	Fsync Durability = iota
	// OS acknowledges a write when it is in the operating system's page cache: it survives a
	// crash of the process, not one of the machine.
	OS
)

// String returns the name used in configuration: "fsync" or "os".
func (d Durability) String() string {
	if d == OS {
		return "os"
	}
	return "fsync"
}

const (
	mib = 1 << 20

	// minMemTableBytes keeps a Badger transaction (15 % of it) large enough for a name and a chunk.
	minMemTableBytes = 1 * mib
	// maxMemTableBytes keeps a table and a write-ahead log (twice as long) within 32-bit offsets.
	maxMemTableBytes = 512 * mib
)

// Config configures a Store. A zero field means its default.
type Config struct {
	// Dir is the directory of the database; it is created. Required.
	Dir string
	// Durability is Fsync by default.
	Durability Durability
	// Run names this life of the process in the dots that it mints: 64 random bits. 0 draws them.
	// Open refuses the run of the directory's former life. It cannot recognize an even older run,
	// which would repeat dots.
	Run uint64

	// Owner names the node whose objects these are. The database remembers the owner and refuses
	// another one. "" is any owner.
	Owner string
	// MustExist refuses a directory without a database of Owner. The node sets it when it knows
	// that it has stored something there.
	MustExist bool

	// MemTableBytes is the least size of one Badger memtable, 8 MiB by default; each owner's store
	// has up to half more. Most memory scales with it: at most 4 memtables at 2 times this, two
	// batches and the buffers that build tables. So do the largest transaction (15 % of it), the
	// sizes of tables and levels, and the free-space reserve. Each life may have another
	// value.
	MemTableBytes int64
	// CacheBytes bounds the memory for records that were written or read last: 32 MiB by default.
	CacheBytes int64
	// DigestBytes bounds the memory for digests, of which each takes 19 to 24 bytes: 16 MiB by default.
	DigestBytes int64
	// LargeReads is how many records in chunks Get puts together at once: 8 by default. Further ones wait.
	LargeReads int
	// MinFreeBytes raises the free-space reserve (Stats.FloorBytes), below which the store is in
	// read-only mode. It does not limit deletes and compactions.
	MinFreeBytes int64
	// ReleaseSpace, if not nil, frees up to so many bytes on the disk, for example by shrinking a
	// ballast file of BallastBytes. The store calls it when another program has filled the disk, and
	// there is no room to start, to finish a commit or to close. Any goroutine may call it.
	ReleaseSpace func(bytes int64) error

	// MaxValueBytes, MaxObjectBytes (encoded, with all siblings) and MaxSiblings limit puts:
	// 1 MiB, 16 MiB and 100 by default. Merges are never refused for size.
	MaxValueBytes  int64
	MaxObjectBytes int64
	MaxSiblings    int

	// MaxHintBytes bounds the hints of all owners together, counted as in Hints: 1 GiB by default.
	// A Put or Merge that would make them grow beyond it fails with ErrHintsFull.
	MaxHintBytes int64

	// MaxQueueOps and MaxQueueBytes bound the operations that wait or are being committed, and
	// their memory: 16384 and 32 MiB by default. Beyond, operations fail with ErrBusy; merges only beyond twice the bytes. One
	// operation of more than half of MaxQueueBytes does not count, however large.
	MaxQueueOps   int
	MaxQueueBytes int64

	// CommitTimeout is how long one batch may take before the disk counts as hung and the store
	// fails; 30 s by default.
	CommitTimeout time.Duration

	// Observers are notified of commits and of corruption.
	Observers []Observer
	// BeforeRun, if not nil, is called by Open with the previous run id, before Run replaces that id
	// in the database. If BeforeRun returns an error, Open fails with that error.
	BeforeRun func(former uint64) error

	// Changed is called like Observer.Committed, but without the objects. This callback and the
	// five that follow act as one more observer at the end of Observers.
	//
	// Deprecated: Use Observer.Committed.
	Changed func(Change)
	// Replaced is called with the objects after each call of Changed.
	//
	// Deprecated: Use Observer.Committed.
	Replaced func(partition uint16, name string, before, after vclock.Object)
	// Deprecated: Use Observer.RecordCorrupt.
	Damaged func(Key)
	// Deprecated: Use Observer.HintCorrupt.
	DamagedHint func(name string)
	// Deprecated: Use Observer.StoreCorrupt.
	DamagedAll func(name string)
	// Deprecated: Use Observer.Reverted.
	Reverted func(partitions []uint16, all bool)

	// Commit, FreeBytes and Now, if not nil, replace the machine in simulations. The batch writer
	// calls Commit for each transaction; Commit makes the transaction durable by calling store, and
	// may take its time, or fail before or after that. FreeBytes returns the free space of the
	// disk, Now the time.
	Commit    func(store func() error) error
	FreeBytes func() int64
	Now       func() time.Time

	// Logger receives changes of state and damage found; nil discards them.
	Logger *slog.Logger
}

// WithDefaults returns the configuration with every zero field set to its default. Run stays.
func (c Config) WithDefaults() Config {
	c.MemTableBytes = cmp.Or(c.MemTableBytes, defaultMemTableBytes)
	c.CacheBytes = cmp.Or(c.CacheBytes, 32*mib)
	c.DigestBytes = cmp.Or(c.DigestBytes, 16*mib)
	c.LargeReads = cmp.Or(c.LargeReads, largeReads)
	c.MaxValueBytes = cmp.Or(c.MaxValueBytes, 1*mib)
	c.MaxObjectBytes = cmp.Or(c.MaxObjectBytes, 16*mib)
	c.MaxSiblings = cmp.Or(c.MaxSiblings, 100)
	c.MaxHintBytes = cmp.Or(c.MaxHintBytes, 1<<30)
	c.MaxQueueOps = cmp.Or(c.MaxQueueOps, 16384)
	c.MaxQueueBytes = cmp.Or(c.MaxQueueBytes, 32*mib)
	c.CommitTimeout = cmp.Or(c.CommitTimeout, 30*time.Second)
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// BallastBytes returns how much space ReleaseSpace should have to offer. It is enough to finish the commits in
// flight, and then to start after a crash.
func (c Config) BallastBytes() int64 { return 3 * c.WithDefaults().MemTableBytes }

// Validate reports every problem of a configuration that has its defaults.
func (c Config) Validate() error {
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf("storage: "+format, args...))
		}
	}
	check(c.Dir != "", "the directory is not set")
	check(c.Durability <= OS, "durability %d is unknown", c.Durability)
	check(c.MemTableBytes >= minMemTableBytes && c.MemTableBytes <= maxMemTableBytes,
		"the memtable size is %d bytes, but must be between %d and %d", c.MemTableBytes, minMemTableBytes, maxMemTableBytes)
	check(c.CacheBytes > 0, "the cache size must be positive, got %d", c.CacheBytes)
	check(c.DigestBytes > 0, "the digest cache size must be positive, got %d", c.DigestBytes)
	check(c.LargeReads > 0, "the limit of concurrent large reads must be positive, got %d", c.LargeReads)
	check(c.MinFreeBytes >= 0, "the free-space reserve must not be negative, got %d", c.MinFreeBytes)
	check(c.MaxValueBytes > 0, "the value limit must be positive, got %d", c.MaxValueBytes)
	check(c.MaxObjectBytes > 0, "the object limit must be positive, got %d", c.MaxObjectBytes)
	check(c.MaxSiblings > 0, "the sibling limit must be positive, got %d", c.MaxSiblings)
	check(c.MaxHintBytes > 0, "the hint space must be positive, got %d", c.MaxHintBytes)
	check(c.MaxQueueOps > 0, "the queue limit in operations must be positive, got %d", c.MaxQueueOps)
	check(c.MaxQueueBytes > 0, "the queue limit in bytes must be positive, got %d", c.MaxQueueBytes)
	check(c.CommitTimeout > 0, "the commit timeout must be positive, got %v", c.CommitTimeout)
	return errors.Join(errs...)
}
