package engine

import (
	"context"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/lsm"
)

// While the store is serving requests, a manual compaction checks its rate after every throttleBytes.
// Sleeping between compactions would not be enough, because one compaction can take seconds.
const (
	throttleBytes = 32 << 10
	// minCompactionRate applies unless Config.CompactionRate allows more bytes per second.
	minCompactionRate = 4 << 20
	// Delays are added up to minThrottleSleep, because shorter sleeps are too imprecise.
	minThrottleSleep = 4 * time.Millisecond
	// throttleEntryBytes is added to the size of each entry, because a small entry costs nearly as
	// much CPU time as a large one.
	throttleEntryBytes = 128
	// activityWindow is how long after its last operation the store still counts as serving
	// requests.
	activityWindow = time.Second
	// level0Unthrottled is the number of level 0 tables at which throttling stops. Those tables may
	// be waiting for the manual compaction, and writes would soon be rejected. The margin gives a
	// compaction that starts with a nearly full level 0 the time of a few flushes.
	level0Unthrottled = lsm.Level0Tables + 3
)

// FlushMemTable flushes the active memtable to a table and waits for the flush. It returns false if
// the store closes or fails first, or if the disk has no space for the table.
func (e *Engine) FlushMemTable() bool {
	return e.BetweenBatches(func(w *Batch) error {
		e.patched.FlushSoon()
		return w.AddDeletedBytes(0)
	}) && e.SleepWhile(func() bool { return e.patched.Flushing() && e.CanFlush() }) && e.CanFlush()
}

// RunCompaction requests one manual compaction (see lsm.PatchedDB.CompactSoon), waits for it, and
// reports whether it ran. It returns false early if ctx is canceled, or if the store closes or has
// failed.
func (e *Engine) RunCompaction(ctx context.Context, level int, table uint64) bool {
	select {
	case e.compactionSem <- struct{}{}:
		defer func() { <-e.compactionSem }()
	case <-ctx.Done():
		return false
	}
	if e.Failed() != nil {
		return false
	}
	select {
	// Pass no size limit, because StartCompaction checks the disk space, as it does for Badger's
	// own compactions.
	case done := <-e.patched.CompactSoon(level, table, math.MaxInt64, e.NewCompactionThrottle()):
		return done
	case <-e.Stop:
	case <-ctx.Done():
	}
	return false
}

// NewCompactionThrottle returns the pace function for one manual compaction. The function takes the
// size of each entry, and sleeps to limit the compaction's rate while the store is serving
// requests.
func (e *Engine) NewCompactionThrottle() func(int) {
	var used time.Time
	var delay time.Duration
	read, seen := 0, e.Operations()
	return func(n int) {
		if read += n + throttleEntryBytes; read < throttleBytes {
			return
		}
		if now := e.Operations(); now != seen {
			seen, used = now, time.Now()
		}
		// In read-only mode, clients are waiting for the space, so the compaction runs at full
		// speed.
		if time.Since(used) < activityWindow && e.LowOnSpace() == nil && e.db.Levels()[0].NumTables < level0Unthrottled {
			rate := float64(minCompactionRate)
			if e.CompactionRate != nil {
				rate = max(rate, e.CompactionRate(read))
			}
			if delay += time.Duration(float64(read) / rate * float64(time.Second)); delay >= minThrottleSleep {
				e.Sleep(delay)
				delay = 0
			}
		}
		read = 0
	}
}

// HasTable reports whether the table with this id still exists, which means that no compaction has
// replaced it.
func (e *Engine) HasTable(id uint64) bool {
	return slices.ContainsFunc(e.db.Tables(), func(t badger.TableInfo) bool { return t.ID == id })
}

// compactionSpace tracks the disk space of the running compactions. Only the patched Badger reports
// them.
type compactionSpace struct {
	admitMu  sync.Mutex   // held during admission, so that two compactions do not count on the same space
	reserved atomic.Int64 // bytes that the compactions may still write
	written  atomic.Int64 // bytes that the compactions have written, as far as deleting their input will still free them
	vetoed   atomic.Bool  // whether a compaction was rejected for lack of space since this flag was cleared
}

// StartCompaction admits a compaction if the disk has room for a copy of its input bytes, and
// reserves that space. Badger calls grew with the size of each new table, possibly from several
// goroutines, and then with the negative size of each table that it is about to delete. Finally it calls
// done, which releases the space. If ok is false, the compaction is vetoed, and Badger offers it again
// 20 times a second. It is also vetoed if the free space cannot be measured (see MeasureOrFail).
func (b badgerEvents) StartCompaction(input int64) (grew func(int64), done func(), ok bool) {
	c := &b.e.compactions
	c.admitMu.Lock()
	defer c.admitMu.Unlock()
	d, ok := b.e.MeasureOrFail()
	if !ok {
		return nil, nil, false
	}
	if input > d.SpareBytes() {
		c.vetoed.Store(true)
		return nil, nil, false
	}
	c.reserved.Add(input)

	var mu sync.Mutex
	var output, deleted, counted int64
	grew = func(n int64) {
		mu.Lock()
		defer mu.Unlock()

		if n > 0 {
			output += n
			c.reserved.Add(-n)
		} else {
			deleted -= n
		}

		// The output can be far smaller than the input, and space that is already free must count as free.
		stillFreed := min(output, input-deleted)
		c.written.Add(stillFreed - counted)
		counted = stillFreed
	}
	done = func() {
		c.written.Add(-counted)
		c.reserved.Add(output - input)
	}
	return grew, done, true
}

// DiskFull reports whether badgerErr only means that another program has filled the disk
// while Badger was writing a table. Badger has then deleted the incomplete table and will retry, so
// the store need not fail. If the file system reports enough free space and still refuses to write,
// its figure is unreliable, and the error counts as a failure.
func (b badgerEvents) DiskFull(badgerErr error) bool {
	// Badger flattens wrapped errors into text, so errors.Is does not work.
	if !strings.Contains(badgerErr.Error(), syscall.ENOSPC.Error()) {
		return false
	}
	d, err := b.e.MeasureDisk()
	return err == nil && (d.Free < d.Reserve() || d.LowOnInodes(false))
}

// splitWideTables rewrites the tables that span too much of the level below. Scattered deletes make such tables:
// compacting a single one may rewrite the whole next level, for which a full disk has no room. Rewriting a table
// in place needs room only for that table, and Badger cuts the output into narrow tables.
func (e *Engine) splitWideTables() {
	for _, t := range lsm.WideTables(e.db.Tables()) {
		// If the table is busy or does not fit either, the next vetoed compaction triggers another
		// attempt.
		e.RunCompaction(context.Background(), t.Level, t.ID)
	}
}

// Level0Busy is the number of level 0 tables at which writes are rejected. The memtables that wait
// to be flushed may soon raise the number to lsm.Level0Stall, and a commit would then block until
// compactions have caught up.
const Level0Busy = lsm.Level0Stall - lsm.MemTables - 2

// tableState is a sample of the tables, which is used to detect the progress of compactions.
//
// With the constants in package lsm, level 0 has these thresholds:
//
//	20 tables   a compaction starts
//	36 tables   writes are rejected with ErrBusy (Level0Busy)
//	40 tables   flushes stop, and commits block once all memtables are full
type tableState struct {
	level0 int
	bytes  int64 // total size of the tables; measured only around a stall
}

// checkLevel0 makes the queue reject writes if level 0 has at least Level0Busy tables, and accept
// them otherwise. It returns the number of tables in level 0.
func (e *Engine) checkLevel0() int {
	n := e.db.Levels()[0].NumTables
	e.SetStalled(n >= Level0Busy)
	return n
}

// trackCompactionProgress samples the tables, and reports whether level 0 is
// stalled and the tables have changed. While compactions make progress, a blocked commit does not
// indicate a hung disk. trackCompactionProgress also calls
// checkLevel0, which may make the queue reject or accept writes.
func (e *Engine) trackCompactionProgress() bool {
	last, now := e.lastTables, tableState{level0: e.checkLevel0()}
	isStalled := max(now.level0, last.level0) >= lsm.Level0Stall
	if isStalled { // Otherwise no commit is waiting for a compaction, so there is no need to read the directory.
		var err error
		if now.bytes, err = TableFilesSize(e.Dir); err != nil {
			e.Log.Warn("could not check the progress of compactions", "err", err)
			return false
		}
	}
	e.lastTables = now
	return isStalled && now != last
}
