package diskwait

import (
	"os"
	"sync/atomic"
	"time"

	"cartwheel/storage/internal/disk"
)

const (
	// epochLength is the longest time for which a page is assumed to stay in memory.
	epochLength = time.Second
	// recentPeriod is how long a read from the disk suggests that further reads will need the disk too.
	recentPeriod = 5 * time.Second

	// A disk counts as slow from the moment when a read has taken slowRead, until slowPeriod after
	// the end of that read.
	slowRead   = time.Second
	slowPeriod = 30 * time.Second
	// maxPasses limits how often one load reads its range.
	maxPasses = 3
)

// Disk limits the reads that wait for one disk, each of which occupies a thread. It is safe for
// concurrent use.
type Disk struct {
	slots chan struct{}
	opens chan struct{} // limits the opens that may wait for a directory or an inode

	readAt func(fd uintptr, buffer []byte, offset int64) (int, error)

	slowReads atomic.Int32              // in flight, or ended within slowPeriod
	lastRead  atomic.Pointer[time.Time] // nil if there was no recent read
	loads     atomic.Uint64

	// Knowledge about pages is valid during the epoch in which it was gained.
	epoch       atomic.Uint32
	isEpochUsed atomic.Bool
}

// NewDisk returns a Disk that has at most maxReads reads and maxOpens opens in flight.
func NewDisk(maxReads, maxOpens int) *Disk {
	d := &Disk{slots: make(chan struct{}, maxReads), opens: make(chan struct{}, maxOpens), readAt: readBlocking}
	d.epoch.Store(1)
	return d
}

// WasReadRecently reports whether a load has needed the disk during the last few seconds.
func (d *Disk) WasReadRecently() bool {
	last := d.lastRead.Load()
	if last == nil {
		return false
	}

	isRecent := len(d.slots) > 0 || time.Since(*last) < recentPeriod
	if !isRecent {
		d.lastRead.CompareAndSwap(last, nil) // Later calls need not read the clock.
	}
	return isRecent
}

// Loads returns how often a reader has had to wait for the pages of a table.
func (d *Disk) Loads() uint64 { return d.loads.Load() }

// ForgetPages discards all knowledge about which pages are in memory.
func (d *Disk) ForgetPages() { d.epoch.Add(1) }

// useEpoch returns the current epoch, and makes sure that it ends. An idle Disk has no timer.
func (d *Disk) useEpoch() uint32 {
	epoch := d.epoch.Load()
	if !d.isEpochUsed.Load() && !d.isEpochUsed.Swap(true) {
		time.AfterFunc(epochLength, d.endEpoch)
	}
	return epoch
}

func (d *Disk) endEpoch() {
	d.isEpochUsed.Store(false)
	d.epoch.Add(1)
}

// discarded receives the bytes of all loads. Nothing reads it.
var discarded [256 << 10]byte

// load reads a range of a file into the page cache, with the results of [Mapping.Load].
func (d *Disk) load(file *os.File, offset, end int) (failedAt int, ok bool) {
	d.loads.Add(1)
	d.slots <- struct{}{}
	defer func() { <-d.slots }()

	// While a read waits for its later pages, the kernel can evict the earlier pages. The readable
	// part of a slow read is therefore read again, which normally needs no disk.
	ok = true
	for range maxPasses {
		endWatch := d.watchRead()
		if stoppedAt, isComplete := d.read(file.Fd(), offset, end); !isComplete {
			failedAt, ok = stoppedAt, false
			end = stoppedAt
		}

		if wasSlow := endWatch(); !wasSlow {
			break
		}
	}
	return failedAt, ok
}

// watchRead makes the disk count as slow unless endWatch is called within slowRead.
func (d *Disk) watchRead() (endWatch func() (wasSlow bool)) {
	timer := time.AfterFunc(slowRead, func() { d.slowReads.Add(1) })

	return func() bool {
		wasSlow := !timer.Stop()
		if wasSlow {
			time.AfterFunc(slowPeriod, func() { d.slowReads.Add(-1) })
		}
		return wasSlow
	}
}

// isSlow reports whether a page fault could stop the process for seconds. Each access then asks
// the kernel for its pages, instead of relying on an earlier check.
func (d *Disk) isSlow() bool { return d.slowReads.Load() > 0 }

// read reads a range once, with the results of load. The caller must have a slot.
func (d *Disk) read(fd uintptr, offset, end int) (failedAt int, ok bool) {
	d.lastRead.Store(new(time.Now()))

	for offset < end {
		size := min(end-offset, len(discarded))
		n, err := d.readAt(fd, discarded[:size], int64(offset))
		if err != nil && !disk.IsIOError(err) {
			return 0, true // For example, a sandbox forbids the call. A page fault can still succeed.
		}

		offset += n
		if n < size {
			return offset, false
		}
	}
	return 0, true
}
