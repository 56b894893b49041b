package storage

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/storage/internal/blob"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// checkHung checks that the store refuses writes and reports a hang, but has not failed.
func checkHung(t *testing.T, s *Store) {
	t.Helper()
	_, putErr := put(s, key("refused"), blindWrite("v"))
	for what, err := range map[string]error{"Put": putErr, "Fenced": s.Fenced(), "AwaitWrites": s.AwaitWrites()} {
		if !errors.Is(err, ErrHung) || !errors.Is(err, ErrFenced) || !strings.Contains(err.Error(), "has not completed after") {
			t.Errorf("%s returns %v, want a hang", what, err)
		}
	}
	if st := s.Stats(); !st.Hung || !st.Fenced || s.Failed() != nil {
		t.Errorf("the statistics are %+v, and the failure is %v", st, s.Failed())
	}
}

// checkResumes checks that the store soon accepts writes, and has nothing left in its queue.
func checkResumes(t *testing.T, s *Store) {
	t.Helper()
	time.Sleep(2 * engine.MonitorInterval)
	if st := s.Stats(); st.Fenced || st.QueueOps != 0 || st.QueueBytes != 0 {
		t.Fatalf("the store reports %v, and its queue has %d operations and %d bytes", s.Fenced(), st.QueueOps, st.QueueBytes)
	}
	mustPut(t, s, key("later"), blindWrite("v"))
}

func TestSlowSyncIsNotAFailedSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPipelineDriver(t, smallConfig(t.TempDir()))
		first := setBreakpoint(f.before)
		f.put("writing", key("k"), blindWrite("1"))
		<-first.reached
		replicated := f.put("applied", key("k"), blindWrite("2"))
		f.snapshot("scan", func(engine.Snapshot) {})
		f.putAsync("waiting", key("k"))

		time.Sleep(5 * time.Minute)
		f.expectEvents("writing: fenced", "applied: fenced", "scan: fenced", "waiting: fenced")
		checkHung(t, f.s)

		// The hang lasts while a released write can still be committed.
		second := setBreakpoint(f.before)
		first.resume <- nil
		time.Sleep(5 * time.Second)
		if f.s.Hung() == nil {
			t.Error("the hang has ended before its last commit")
		}

		second.resume <- nil
		synctest.Wait()
		f.expectEvents("changed k", "durable", "changed k", "durable")
		if cached, _ := f.s.GetCached(key("k")); cached.Digest() != replicated.Digest() {
			t.Errorf("the cache has %q, but the other replicas have %q", values(cached), values(replicated))
		}

		checkResumes(t, f.s)
		if o := mustPut(t, f.s, key("k"), blindWrite("3")); len(o.Siblings) != 3 || o.Conflicts() > 0 {
			t.Errorf("the next write results in %+v", o)
		}
	})
}

func TestSlowSyncThatFailsStillFailsTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPipelineDriver(t, smallConfig(t.TempDir()))
		mustPut(t, f.s, key("acknowledged"), blindWrite("v"))
		held := setBreakpoint(f.before)
		f.put("writing", key("k"), blindWrite("v"))
		f.inFlight.Wait()

		held.resume <- syscall.EIO
		time.Sleep(time.Minute)
		checkReadOnly(t, f.s, syscall.EIO.Error())
	})
}

// The coordinator forwards a put that has failed without a dot.
func TestPutThatIsReleasedDuringItsReadIsNeverApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, responds := defaultHooks(), make(chan struct{})
		h.lookup = func(Key) { <-responds }
		s := mustOpenHooked(t, smallConfig(t.TempDir()), h)
		if _, err := put(s, key("k"), blindWrite("v")); !errors.Is(err, ErrHung) {
			t.Errorf("the put returns %v", err)
		}

		close(responds)
		checkResumes(t, s)
		mustHaveValue(t, s, key("k"), "")
	})
}

func TestWritesWaitWhileFreeSpaceCannotBeMeasured(t *testing.T) {
	for _, startsAfterDot := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var fails atomic.Bool
			h := defaultHooks()
			h.free = func(string) (int64, error) {
				if fails.Load() {
					return 0, syscall.EIO
				}
				return 1 << 40, nil
			}
			s := mustOpenHooked(t, smallConfig(t.TempDir()), h)

			fails.Store(!startsAfterDot)
			s.Put(Put{Key: key("k"), Write: blindWrite("v"), Minted: func(vclock.Object) { fails.Store(true) }, Done: func(vclock.Object, error) {}})
			synctest.Wait()
			if s.db.CanFlush() {
				t.Error("background work may use space that was not measured")
			}
			time.Sleep(time.Minute)
			checkHung(t, s)

			fails.Store(false)
			checkResumes(t, s)
			if isStored := !mustGet(t, s, key("k")).Missing(); isStored != startsAfterDot {
				t.Errorf("stored=%t, want %t", isStored, startsAfterDot)
			}
		})
	}
}

// openWithMeasurementFault opens a store that calls fault in each measurement of the free space, while
// isFaulty is true.
func openWithMeasurementFault(t *testing.T, fault func() error) (s *Store, isFaulty *atomic.Bool) {
	isFaulty = new(atomic.Bool)
	h := defaultHooks()
	h.free = func(string) (int64, error) {
		if isFaulty.Load() {
			return 1 << 40, fault()
		}
		return 1 << 40, nil
	}
	return mustOpenHooked(t, smallConfig(t.TempDir()), h), isFaulty
}

func TestDisconnectedVolumeNeitherFailsNorClosesTheStore(t *testing.T) {
	for _, cause := range []error{syscall.EIO, syscall.ENOTCONN} {
		synctest.Test(t, func(t *testing.T) {
			s, isFaulty := openWithMeasurementFault(t, func() error { return cause })

			isFaulty.Store(true)
			time.Sleep(2 * engine.MonitorInterval)
			_, _, err := s.Verify(t.Context(), Verify{Parts: 1, Wait: func(int) error { return nil }})
			if s.db.CanReclaim() && !errors.Is(err, ErrNotWritten) {
				t.Errorf("after %v, Verify returns %v", cause, err)
			}

			isFaulty.Store(false)
			checkResumes(t, s)
		})
	}
}

// On a network file system, the space monitor hangs together with the commit.
func TestCloseAbandonsAHungMonitor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hangs atomic.Bool
		h, responds := defaultHooks(), make(chan struct{})
		h.free = func(string) (int64, error) {
			if hangs.Load() {
				<-responds
			}
			return 1 << 40, nil
		}
		s, err := open(smallConfig(t.TempDir()), h)
		if err != nil {
			t.Fatal(err)
		}

		hangs.Store(true)
		if _, err := put(s, key("k"), blindWrite("v")); !errors.Is(err, ErrHung) {
			t.Errorf("the put returns %v", err)
		}
		closed := make(chan error, 1)
		go func() { closed <- s.Close() }()
		time.Sleep(2 * hungCloseWait)
		if len(closed) == 0 {
			t.Error("Close still waits for the disk")
		}

		close(responds)
		if err := <-closed; !errors.Is(err, ErrHung) {
			t.Errorf("Close returns %v", err)
		}
		synctest.Wait()
		if err := s.db.Abort(); err != nil {
			t.Error(err)
		}
	})
}

func TestHangNamesItsStep(t *testing.T) {
	for _, step := range []string{"a commit", "the read of a record", "the write of a blob file"} {
		synctest.Test(t, func(t *testing.T) {
			var isArmed atomic.Bool
			run := func(name string) {
				if name == step && isArmed.CompareAndSwap(true, false) {
					time.Sleep(time.Minute)
				}
			}

			h := defaultHooks()
			h.synced = func() { run("a commit") }
			h.lookup = func(Key) { run("the read of a record") }
			h.writeBlob = func(g *blob.Group, id blob.ID, pieces ...[]byte) error {
				run("the write of a blob file")
				return g.Write(id, pieces...)
			}
			s := mustOpenHooked(t, blobConfig(t.TempDir()), h)
			mustPut(t, s, key("first"), blindWrite(largeValue(""))) // The first blob file is part of a commit.
			isArmed.Store(true)

			_, err := put(s, key("k"), blindWrite(stagedValue("")))
			if !errors.Is(err, ErrHung) || !strings.Contains(err.Error(), step) {
				t.Errorf("the put returns %v, want a hang of %s", err, step)
			}
			time.Sleep(time.Minute)
		})
	}
}
