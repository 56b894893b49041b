package testdisk

import (
	"cmp"
	"errors"
	"sync"
	"testing"
	"time"
)

// FileSystem is the kernel's name for a type of file system.
type FileSystem string

// The file systems that a disk can have.
const (
	Ext4 FileSystem = "ext4"
	XFS  FileSystem = "xfs"
)

// Config describes a new disk.
type Config struct {
	FileSystem FileSystem // Ext4 if empty
	Size       int64      // in bytes, or 0 for 16 GiB; only written sectors take up space

	// WriteCache gives the disk a volatile cache, which costs some CPU time. A power cut then loses
	// a random half of the sectors that were written since the last flush.
	WriteCache bool

	// ErrorLatency is the additional time that a failing operation takes. A real disk retries or
	// times out before it reports an error.
	ErrorLatency time.Duration
}

// Speed limits a disk's reads and writes together. A field that is zero sets no limit. An operation
// transfers at most 256 KiB, flushes are free, and unused capacity is kept for 100 ms.
type Speed struct {
	Latency     time.Duration
	IOPS        int
	MBPerSecond int
}

// Speeds for [Disk.SetSpeed]. Standard imitates an ordinary cloud volume, and Small a cheap volume.
var (
	Unlimited = Speed{}
	Standard  = Speed{Latency: time.Millisecond, IOPS: 3000, MBPerSecond: 125}
	Small     = Speed{Latency: 2 * time.Millisecond, IOPS: 500, MBPerSecond: 60}
)

// Counts describes the operations that a disk has received since [Disk.ResetCounts].
type Counts struct {
	Reads, ReadBytes     int64
	Writes, WrittenBytes int64
	Flushes              int64
	Failed               int64 // operations of any kind that returned an error

	// Reads overlap only while the disk is slow or paused.
	ReadsInFlight, MaxReadsInFlight int64
}

// Disk is a mounted test disk. It is safe for concurrent use, except for [Disk.Remount].
type Disk struct {
	Dir string // the mount point

	device *device
}

// errUnavailable marks the errors that make a test skip.
var errUnavailable = errors.New("this machine cannot provide a test disk")

// New returns an empty, working disk of unlimited speed, which is removed at the end of the test.
// Create the disk before the processes that use it, so that their cleanups run first.
func New(tb testing.TB, cfg Config) *Disk {
	tb.Helper()
	cfg.FileSystem = cmp.Or(cfg.FileSystem, Ext4)
	cfg.Size = cmp.Or(cfg.Size, 16<<30)
	dir := tb.TempDir()

	device, err := openDevice(dir, cfg)
	if errors.Is(err, errUnavailable) {
		tb.Skip(err)
	}
	must(tb, err)

	d := &Disk{Dir: dir, device: device}
	tb.Cleanup(func() { must(tb, device.close()) })
	d.ResetCounts(tb)

	// A process that waits for a paused disk cannot be killed. The disk must therefore resume
	// before the cleanups run, which is when the test's context ends.
	resumed := make(chan error, 1)
	go func() {
		<-tb.Context().Done()
		_, err := device.send(command{State: new(working), Speed: &Unlimited})
		resumed <- err
	}()
	tb.Cleanup(func() { must(tb, <-resumed) })
	return d
}

// Pause makes every operation wait until the disk resumes or fails.
func (d *Disk) Pause(tb testing.TB) {
	tb.Helper()
	d.send(tb, command{State: new(paused)})
}

// Freeze blocks all changes to the file system, as a snapshot tool does, until thaw is called or the
// test ends. If the test's process is killed meanwhile, the file system stays frozen.
func (d *Disk) Freeze(tb testing.TB) (thaw func()) {
	tb.Helper()
	must(tb, d.device.setFrozen(true))

	thaw = sync.OnceFunc(func() { must(tb, d.device.setFrozen(false)) })
	tb.Cleanup(thaw)
	return thaw
}

// Fail makes every operation return an I/O error. The file system may then need a [Disk.Remount].
func (d *Disk) Fail(tb testing.TB) {
	tb.Helper()
	d.send(tb, command{State: new(failing)})
}

// FailReads makes every read return an I/O error, while writes succeed. Files in the page cache
// stay readable, so call [Disk.Evict] first.
func (d *Disk) FailReads(tb testing.TB) {
	tb.Helper()
	d.send(tb, command{State: new(failingReads)})
}

// Resume ends the effect of Pause, Fail or FailReads. Bad sectors and the speed stay as they are.
func (d *Disk) Resume(tb testing.TB) {
	tb.Helper()
	d.send(tb, command{State: new(working)})
}

// CutPower makes every operation fail, and loses a part of the write cache. Kill the processes that
// use the disk, and then call [Disk.Remount], which discards the page cache and restores the power.
func (d *Disk) CutPower(tb testing.TB) {
	tb.Helper()
	d.send(tb, command{State: new(powerless)})
}

// BreakSectors makes the 4 KiB sectors under a range of a file unreadable. As on a real disk, a
// sector stays bad until it is overwritten. Call [Disk.Evict] too.
func (d *Disk) BreakSectors(tb testing.TB, path string, offset, length int64) {
	tb.Helper()
	sectors, err := findSectors(path, offset, length)
	must(tb, err)

	d.send(tb, command{BadSectors: sectors})
}

// SetSpeed sets the limits for the operations that arrive from now on.
func (d *Disk) SetSpeed(tb testing.TB, speed Speed) {
	tb.Helper()
	d.send(tb, command{Speed: &speed})
}

// Counts returns the current counts, which include the file system's own operations.
func (d *Disk) Counts(tb testing.TB) Counts {
	tb.Helper()
	return d.send(tb, command{})
}

// ResetCounts starts counting again. Reads that are in flight still count as such.
func (d *Disk) ResetCounts(tb testing.TB) {
	tb.Helper()
	d.send(tb, command{ResetCounts: true})
}

// Remount unmounts the file system, resumes the disk and mounts the file system again. All data and
// metadata are then cold, as after a reboot. The disk must not be paused, and no file may be open.
func (d *Disk) Remount(tb testing.TB) {
	tb.Helper()
	must(tb, d.device.unmount())
	d.Resume(tb)
	must(tb, d.device.mount())
}

// Evict syncs the disk's files and removes their contents from the page cache, as a lack of memory
// would. Mapped pages are removed only from the given processes, which keep running. The file
// system's metadata and any pages that are busy stay in memory. The disk must be working.
func (d *Disk) Evict(tb testing.TB, pids ...int) {
	tb.Helper()
	must(tb, evict(d.Dir, pids))
}

func (d *Disk) send(tb testing.TB, c command) Counts {
	tb.Helper()
	counts, err := d.device.send(c)
	must(tb, err)
	return counts
}

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatalf("test disk: %v", err)
	}
}
