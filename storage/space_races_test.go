package storage

import (
	"errors"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/engine"
)

// The reserve grows with the data, so a write that is missing from that figure lets others use the reserve.
func TestMeasurementDuringAnInstallationCountsTheTable(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		var installing trigger
		sync := syncManifest
		t.Cleanup(func() { syncManifest = sync })
		syncManifest = func(f *os.File) error { return errors.Join(installing.fire(), sync(f)) }

		s := openFlushed(t, ingestConfig(t.TempDir()), defaultHooks())
		synctest.Wait()

		installing.set(s.db.MeasureTables)
		mustIngest(t, s, numberedCopies(0, 9, repeated(10_000, "v")))
		expectDataBytes(t, s, 100_000)
	})
}

func TestMeasurementDuringACommitCountsItsEntries(t *testing.T) {
	skipUnlessPatched(t, "compaction-space")
	synctest.Test(t, func(t *testing.T) {
		var committing trigger
		h := defaultHooks()
		commit := h.Commit
		h.Commit = func(txn *badger.Txn, at uint64) error { return errors.Join(committing.fire(), commit(txn, at)) }

		cfg := smallConfig(t.TempDir())
		cfg.Durability = OS
		s := mustOpenHooked(t, cfg, h)

		committing.set(s.db.MeasureTables)
		mustPut(t, s, key("k"), blindWrite(repeated(30_000, "v")))
		expectDataBytes(t, s, 30_000)
	})
}

// expectDataBytes checks that the store counts a write once, both now and after the next measurement.
func expectDataBytes(t *testing.T, s *Store, written int64) {
	t.Helper()
	for range 2 {
		if got := s.Stats().DataBytes; got < written || got > written*3/2 {
			t.Errorf("the store counts %d bytes after a write of %d", got, written)
		}
		s.db.MeasureTables()
	}
}

// switchedDisk has either ample space or none beyond a part of the reserve.
type switchedDisk struct {
	isFull   atomic.Bool
	measured trigger // runs after a measurement, before the store gets the result
}

func (d *switchedDisk) config(dir string) Config {
	cfg := smallConfig(dir)
	cfg.MinFreeBytes = 1 << 30
	cfg.FreeBytes = func() int64 {
		free := int64(1 << 40)
		if d.isFull.Load() {
			free = cfg.MinFreeBytes / 2
		}

		_ = d.measured.fire() // This never fails.
		return free
	}
	return cfg
}

// set changes the free space, and waits until the monitor has noticed.
func (d *switchedDisk) set(isFull bool) {
	d.isFull.Store(isFull)
	time.Sleep(engine.MonitorInterval * 3 / 2)
}

func TestOldMeasurementDoesNotStartReadOnlyMode(t *testing.T) {
	for name, wasReadOnly := range map[string]bool{"read-only before": true, "writable before": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var d switchedDisk
				s := newPipelineDriver(t, d.config(t.TempDir())).s
				d.set(wasReadOnly)

				d.isFull.Store(true)
				d.measured.set(func() {
					d.set(true)
					d.set(false)
				})
				if _, err := put(s, key("concurrent"), blindWrite("v")); err != nil {
					wantNoSpace(t, "a write that began on the full disk", err)
				}

				if err := s.Fenced(); err != nil {
					t.Error("the store is read-only again: ", err)
				}
			})
		})
	}
}

func TestOldMeasurementDoesNotEndReadOnlyMode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d switchedDisk
		s := newPipelineDriver(t, d.config(t.TempDir())).s
		d.set(false)

		d.measured.set(func() {
			d.isFull.Store(true)
			_, err := put(s, key("k"), blindWrite("v"))
			wantNoSpace(t, "a write on the full disk", err)
		})
		time.Sleep(engine.MonitorInterval)

		wantNoSpace(t, "the state of the store", s.Fenced())
	})
}

// A batch stays open for as long as the previous one is being written.
func TestOpenBatchAcceptsWritesOnceReadOnlyModeHasEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d switchedDisk
		f := newPipelineDriver(t, d.config(t.TempDir()))

		slowCommit := setBreakpoint(f.before)
		f.put("first", key("first"), blindWrite("v"))
		<-slowCommit.reached

		d.set(true)
		f.putAsync("refused", key("refused"))
		d.set(false)
		f.putAsync("accepted", key("accepted"))
		synctest.Wait()

		slowCommit.resume <- nil
		f.inFlight.Wait()
		f.expectEvents("minted", "changed first", "durable", "first", "changed accepted", "durable", "refused: fenced", "accepted")
	})
}

func TestModeStaysBetweenTheReserveAndTheResumeLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFakeDisk(t, 1<<40)
		s := d.open(d.config())
		reserve := s.Stats().FloorBytes

		for _, step := range []struct {
			aboveReserve int64
			isReadOnly   bool
		}{{mib / 2, false}, {-mib, true}, {mib / 2, true}, {2 * mib, false}, {mib / 2, false}} {
			d.setFree(reserve + step.aboveReserve)
			time.Sleep(2 * engine.MonitorInterval)
			synctest.Wait()

			if err := s.Fenced(); (err != nil) != step.isReadOnly {
				t.Errorf("%+v: the state of the store is %v", step, err)
			}
		}
	})
}
