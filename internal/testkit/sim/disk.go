package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// objectsDir is the subdirectory of a data directory that holds the store.
	objectsDir = "objects"
	// unpluggedDir is the name of the store's directory while the disk is unplugged.
	unpluggedDir = "unplugged"
	// commitTimeout is the time after which a simulated node treats its disk as hung. It is shorter
	// than in production, so that it expires within a history.
	commitTimeout = 4 * time.Second
)

// disk injects delays, errors and lack of space into a machine's store. It is safe for concurrent
// use.
type disk struct {
	mu           sync.Mutex
	rng          *rand.Rand
	nextDelay    time.Duration // duration of the next commit, if not 0
	nextFailure  commitFailure // how the next commit fails
	pausedUntil  time.Time     // no commit completes before this time
	full         bool
	freeWhenFull int64 // free bytes while full is set

	onTable      func()      // if not nil, learns of each table that waits to be installed; must not block
	isUnreadable atomic.Bool // makes all reads fail in the copy phase

	isFast atomic.Bool   // turns the random slow commits off
	freeze processFreeze // blocks commits while the node's process is frozen
}

// commitFailure is the way in which a commit fails.
type commitFailure uint8

const (
	noFailure    commitFailure = iota
	writeFailure               // the commit fails and stores nothing
	syncFailure                // the commit stores the data, but returns an error
)

var errDisk = errors.New("sim: input/output error")

// commit is the store's commit hook. It calls store, and injects any pending delay or failure.
// About every third commit is slow, so that power cuts also hit writes that were sent to other
// replicas but are not yet stored locally.
func (d *disk) commit(store func() error) error {
	d.mu.Lock()
	duration, fail := d.nextDelay, d.nextFailure
	d.nextDelay, d.nextFailure = 0, noFailure
	if duration == 0 && d.rng.IntN(3) == 0 && !d.isFast.Load() {
		duration = time.Duration(d.rng.IntN(60)) * time.Millisecond
	}
	d.mu.Unlock()
	time.Sleep(duration)
	time.Sleep(d.remainingPause())
	d.freeze.waitForThaw()
	defer d.freeze.waitForThaw()
	if fail == writeFailure {
		return errDisk
	}
	if err := store(); err != nil {
		return err
	}
	if fail == syncFailure {
		return errDisk
	}
	return nil
}

// maxTableDelay is the longest time that the store needs to write a table of copied records.
const maxTableDelay = 200 * time.Millisecond

// delayTable is the store's hook between writing a table of copied records and installing it.
func (d *disk) delayTable() {
	d.mu.Lock()
	duration := time.Duration(d.rng.Int64N(int64(maxTableDelay)))
	onTable := d.onTable
	d.mu.Unlock()

	if onTable != nil {
		onTable()
	}
	time.Sleep(duration)
	time.Sleep(d.remainingPause())
	d.freeze.waitForThaw()
}

// watchTables sets d.onTable.
func (d *disk) watchTables(onTable func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.onTable = onTable
}

// read is the store's hook before a read.
func (d *disk) read() error {
	if d.isUnreadable.Load() {
		return syscall.EIO
	}
	return nil
}

// freeBytes returns the free space that the store sees: the value given to limitSpace, or otherwise
// 1 TiB.
func (d *disk) freeBytes() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.full {
		return d.freeWhenFull
	}
	return 1 << 40
}

// limitSpace makes the disk report only freeBytes of free space, until restoreSpace is called.
func (d *disk) limitSpace(freeBytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.full, d.freeWhenFull = true, freeBytes
}

// restoreSpace undoes limitSpace.
func (d *disk) restoreSpace() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.full = false
}

// failNext makes the next commit fail in the given way.
func (d *disk) failNext(how commitFailure) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.nextFailure = how
}

// clock is a machine's wall clock, which is the bubble's time plus an offset. It is safe for
// concurrent use.
type clock struct {
	offset atomic.Int64 // the injected skew
	leap   atomic.Int64 // the same on all machines; see leapClocks
}

const maxClockSkew = 24 * time.Hour

// now returns the machine's wall-clock time, including its injected skew.
func (c *clock) now() time.Time {
	return time.Now().Add(time.Duration(c.offset.Load() + c.leap.Load()))
}

// hangFor makes the next commit take the given time.
func (d *disk) hangFor(duration time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.nextDelay = duration
}

// pauseUntil makes all commits wait until the given time.
func (d *disk) pauseUntil(end time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pausedUntil = end
}

func (d *disk) remainingPause() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return max(0, time.Until(d.pausedUntil))
}

// unplugDisk simulates the removal of a disk by renaming the directory of a running store, so that
// the node exits.
func unplugDisk(dir string) error {
	return os.Rename(filepath.Join(dir, objectsDir), filepath.Join(dir, unpluggedDir))
}

// replugDisk undoes unplugDisk. It does nothing if the disk is not unplugged.
func replugDisk(dir string) error {
	err := os.Rename(filepath.Join(dir, unpluggedDir), filepath.Join(dir, objectsDir))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// hasStore reports whether a data directory may contain a store.
func hasStore(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, objectsDir))
	return !errors.Is(err, os.ErrNotExist)
}

// wipeObjects deletes the store of a stopped node, and keeps its metadata files.
func wipeObjects(dir string) error { return os.RemoveAll(filepath.Join(dir, objectsDir)) }

// valuePattern lets flipBit find values in a table. It matches a part of every value that
// kvClient.writeKey writes, and of the content type of every typed value.
var valuePattern = regexp.MustCompile(" of c|riak_")

const valuePatternBytes = 5

// flipBit flips one bit of a random value in the Badger tables of a stopped node. It returns false
// if the tables contain no value.
func flipBit(dir string, rng *rand.Rand) (bool, error) {
	tables, err := filepath.Glob(filepath.Join(dir, objectsDir, "*.sst"))
	if err != nil {
		return false, err
	}
	type place struct {
		table  string
		offset int
	}
	var places []place
	for _, table := range tables {
		data, err := os.ReadFile(table)
		if err != nil {
			return false, err
		}
		for _, match := range valuePattern.FindAllIndex(data, -1) {
			places = append(places, place{table, match[0]})
		}
	}
	if len(places) == 0 {
		return false, nil
	}
	p := places[rng.IntN(len(places))]
	data, err := os.ReadFile(p.table)
	if err != nil {
		return false, err
	}
	data[p.offset+rng.IntN(valuePatternBytes)] ^= 1 << rng.IntN(8)
	if err := os.WriteFile(p.table, data, 0o644); err != nil {
		return false, fmt.Errorf("flip a bit: %w", err)
	}
	return true, nil
}
