package engine

import (
	"fmt"
	"log/slog"
	"syscall"
	"testing"

	"cartwheel/internal/base/humanize"
)

// newUnopened returns an engine without a database.
func newUnopened() *Engine {
	return New(Config{MemTableBytes: mib, Log: slog.New(slog.DiscardHandler)})
}

func TestCompactionWritesDuringAMeasurement(t *testing.T) {
	const size = 100 * mib
	e := newUnopened()
	free, meanwhile := int64(size), func() {}
	e.FreeBytes = func(string) (int64, error) { meanwhile(); return free, nil }
	grew, done, ok := badgerEvents{e: e}.StartCompaction(40 * mib)
	if !ok {
		t.Fatal("the compaction was vetoed")
	}
	defer done()
	meanwhile = func() {
		meanwhile = func() {}
		free -= 30 * mib
		grew(30 * mib)
	}
	if d, err := e.MeasureDisk(); err != nil || d.FreeAfterCompactions() != size {
		t.Errorf("%s of %s will be free (error: %v)", humanize.Bytes(d.FreeAfterCompactions()), humanize.Bytes(size), err)
	}
}

// A reader keeps the input of a compaction on the disk. That must not count against the space for commits a second time.
func TestCompactionReservesNoMoreThanItsInput(t *testing.T) {
	e := newUnopened()
	free := int64(50 * mib)
	e.FreeBytes = func(string) (int64, error) { return free, nil }
	grew, done, ok := badgerEvents{e: e}.StartCompaction(40 * mib)
	if !ok {
		t.Fatal("the compaction was vetoed")
	}
	free -= 30 * mib
	grew(30 * mib)
	grew(-40 * mib)
	if d, err := e.MeasureDisk(); err != nil || d.SpareBytes() < 0 {
		t.Errorf("%s are reserved, but only %s are free (error: %v)", humanize.Bytes(d.reserved), humanize.Bytes(d.Free), err)
	}
	done()
	if d, err := e.MeasureDisk(); err != nil || d.reserved != 0 || d.compacted != 0 {
		t.Errorf("the state after the compaction is %+v (error: %v)", d, err)
	}
}

func TestOnlyTableWritesTolerateAFullDisk(t *testing.T) {
	if !Patched() {
		t.Skip("this test needs the Badger patch table-write; make test runs it with the patches")
	}
	const flush = "error flushing memtable to disk: %v, retrying"
	table := func(cause error) error { return fmt.Errorf("error while creating table err: %w", cause) }
	for name, c := range map[string]struct {
		free  int64
		err   error
		fails bool
	}{
		"full disk":             {0, table(syscall.ENOSPC), false},
		"free space is claimed": {1 << 40, table(syscall.ENOSPC), true},
		"I/O error":             {0, table(syscall.EIO), true},
		"manifest":              {0, syscall.ENOSPC, true},
	} {
		e := newUnopened()
		e.FreeBytes = func(string) (int64, error) { return c.free, nil }
		badgerEvents{e: e}.Errorf(flush, c.err)
		if fails := len(e.Failures) > 0; fails != c.fails {
			t.Errorf("%s: fails the store: %t", name, fails)
		}
	}
}

// Badger logs a failed commit after it has returned the error, and so perhaps during Close.
func TestLoggedCommitErrorIsNotReportedAgain(t *testing.T) {
	e := newUnopened()
	badgerEvents{e: e}.Errorf("writeRequests: %v", syscall.EIO)
	if len(e.Failures) > 0 {
		t.Errorf("Close would take this error for a failed flush: %v", <-e.Failures)
	}
}

// A compaction of deleted records writes far less than it reads. Each old table is announced before it is deleted.
func TestCompactionThatFreesSpaceDoesNotMakeTheDiskLookFuller(t *testing.T) {
	const before, table, tables = 50 * mib, 4 * mib, 10
	e := newUnopened()
	free := int64(before)
	e.FreeBytes = func(string) (int64, error) { return free, nil }
	expectFigure := func() {
		t.Helper()
		d, err := e.MeasureDisk()
		got := d.FreeAfterCompactions()
		if err != nil || got < max(before, free) || got > before+(tables-1)*table {
			t.Errorf("%s are free, and %s will be free (error: %v)", humanize.Bytes(free), humanize.Bytes(got), err)
		}
	}

	grew, done, ok := badgerEvents{e: e}.StartCompaction(tables * table)
	if !ok {
		t.Fatal("the compaction was vetoed")
	}
	free -= table
	grew(table)
	expectFigure()

	for range tables {
		grew(-table)
		expectFigure()
		free += table
		expectFigure()
	}

	done()
	expectFigure()
}

// A compaction that fails has deleted its output instead of its input.
func TestFailedCompactionLeavesNoCredit(t *testing.T) {
	e := newUnopened()
	e.FreeBytes = func(string) (int64, error) { return 50 * mib, nil }
	grew, done, ok := badgerEvents{e: e}.StartCompaction(40 * mib)
	if !ok {
		t.Fatal("the compaction was vetoed")
	}

	grew(30 * mib)
	done()
	if d, err := e.MeasureDisk(); err != nil || d.reserved != 0 || d.compacted != 0 {
		t.Errorf("the state after the compaction is %+v (error: %v)", d, err)
	}
}
