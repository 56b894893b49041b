package storage

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/vclock"
)

// coldStore is a store whose writes cannot read any record but that of "warm" until disk is closed.
type coldStore struct {
	*Store
	disk  chan struct{}
	reads atomic.Int64
}

func openColdStore(t *testing.T) *coldStore {
	s := &coldStore{disk: make(chan struct{})}

	h := defaultHooks()
	h.hasColdReads = true
	h.lookup = func(k Key) {
		if k != key("warm") {
			s.reads.Add(1)
			<-s.disk
		}
	}
	s.Store = mustOpenHooked(t, smallConfig(t.TempDir()), h)
	return s
}

func (s *coldStore) startPut(name string, minted func(vclock.Object)) <-chan error {
	done := make(chan error, 1)
	s.Put(Put{Key: key(name), Write: blindWrite("v"), Minted: minted, Done: func(_ vclock.Object, err error) { done <- err }})
	return done
}

func TestRecordThatWasJustReadIsNotLoadedForItsDrop(t *testing.T) {
	for wasJustRead, wantReads := range map[bool]int64{false: 2, true: 1} {
		s := openColdStore(t)
		close(s.disk)

		done := make(chan error)
		s.Drop(Drop{Key: key("k"), Digest: 1, WasJustRead: wasJustRead, Done: func(_ bool, err error) { done <- err }})
		if err := <-done; err != nil || s.reads.Load() != wantReads {
			t.Errorf("WasJustRead is %v: %d reads, %v", wasJustRead, s.reads.Load(), err)
		}
	}
}

func TestOnlyOtherKeysOvertakeAColdWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openColdStore(t)
		var order []string
		put := func(name, label string) <-chan error {
			return s.startPut(name, func(vclock.Object) { order = append(order, label) })
		}

		first, second := put("cold", "first"), put("cold", "second")
		warmErr := <-put("warm", "warm")
		s.submit(&op{
			kind:         opSnapshot,
			onSnapshot:   func(uint64) { order = append(order, "snapshot") },
			doneSnapshot: func(at uint64, _ error) { s.db.Snapshots.Release(at) },
		})
		third := put("cold", "third")
		synctest.Wait()
		close(s.disk)

		if err := errors.Join(warmErr, <-first, <-second, <-third); err != nil {
			t.Fatal(err)
		}
		if want := []string{"warm", "first", "second", "snapshot", "third"}; !slices.Equal(order, want) {
			t.Errorf("the order was %v, want %v", order, want)
		}
	})
}

func TestOperationWithoutAKeyWaitsForAColdWrite(t *testing.T) {
	for name, raise := range map[string]func(*Store, uint64) error{
		"RaiseReapNumber": (*Store).RaiseReapNumber,
		"RaiseFloor":      (*Store).RaiseFloor,
	} {
		synctest.Test(t, func(t *testing.T) {
			s := openColdStore(t)
			written := s.startPut("cold", nil)

			raised := make(chan error, 1)
			go func() { raised <- raise(s.Store, 1) }()
			time.Sleep(s.cfg.CommitTimeout / 2) // The operation has time to complete, but must not.
			if len(raised) > 0 {
				t.Errorf("%s has overtaken the write", name)
			}

			close(s.disk)
			if err := errors.Join(<-written, <-raised); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestColdWritesAreBoundedAndSurviveClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openColdStore(t)
		var results []<-chan error
		for i := range maxParkedKeys + 10 {
			results = append(results, s.startPut(fmt.Sprint(i), nil))
		}

		closed := make(chan error)
		go func() { closed <- s.Close() }()
		synctest.Wait()
		if reads := s.reads.Load(); reads != maxParkedKeys {
			t.Errorf("%d reads are in flight, want %d", reads, maxParkedKeys)
		}

		close(s.disk)
		for _, result := range append(results, closed) {
			if err := <-result; err != nil {
				t.Error(err)
			}
		}
	})
}

func TestWatchdogNoticesTheHungReadOfAColdWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openColdStore(t)
		result := s.startPut("cold", func(vclock.Object) { t.Error("the failed write has got a dot") })

		select {
		case err := <-result:
			if !errors.Is(err, ErrFenced) {
				t.Errorf("the write returned %v, want ErrFenced", err)
			}
		case <-time.After(2 * s.cfg.CommitTimeout):
			t.Error("the write is still waiting")
		}
		close(s.disk)
		synctest.Wait()
	})
}

func TestOtherWritesDoNotHideAHungRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openColdStore(t)
		result := s.startPut("cold", func(vclock.Object) { t.Error("the failed write has got a dot") })

		var warmErr error
		for range 4 {
			time.Sleep(s.cfg.CommitTimeout / 2)
			warmErr = <-s.startPut("warm", nil)
		}
		close(s.disk)

		if coldErr := <-result; !errors.Is(coldErr, ErrHung) || !errors.Is(warmErr, ErrHung) {
			t.Errorf("the cold write returned %v and the last warm write %v, want ErrHung", coldErr, warmErr)
		}
		checkResumes(t, s.Store)
	})
}

func TestOtherColdReadsDoNotHideAHungRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := make(chan struct{})
		h := defaultHooks()
		h.hasColdReads = true
		h.lookup = func(k Key) {
			if k == key("hung") {
				<-disk
			}
		}
		s := &coldStore{Store: mustOpenHooked(t, smallConfig(t.TempDir()), h)}
		result := s.startPut("hung", nil)

		var otherErr error
		for i := range 4 {
			time.Sleep(s.cfg.CommitTimeout / 2)
			otherErr = <-s.startPut(fmt.Sprint("cold", i), nil)
		}
		close(disk)

		if hungErr := <-result; !errors.Is(hungErr, ErrHung) || !errors.Is(otherErr, ErrHung) {
			t.Errorf("the hung write returned %v and the last other write %v, want ErrHung", hungErr, otherErr)
		}
		checkResumes(t, s.Store)
	})
}

func TestLongQueueOfColdWritesIsNotAHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		loadedAt := map[Key]time.Time{}
		h := defaultHooks()
		h.hasColdReads = true
		h.lookup = func(k Key) { time.Sleep(time.Until(loadedAt[k])) }
		s := &coldStore{Store: mustOpenHooked(t, smallConfig(t.TempDir()), h)}

		names := []string{"a", "b", "c", "d"}
		for i, name := range names {
			loadedAt[key(name)] = time.Now().Add(time.Duration(i+1) * s.cfg.CommitTimeout / 2)
		}

		var results []<-chan error
		for _, name := range names {
			results = append(results, s.startPut(name, nil))
		}
		for _, result := range results {
			if err := <-result; err != nil {
				t.Error(err)
			}
		}
	})
}

func TestIdleTimeAfterAColdWriteIsNotAHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openColdStore(t)
		close(s.disk)

		firstErr := <-s.startPut("first", nil)
		time.Sleep(2 * s.cfg.CommitTimeout)
		secondErr := <-s.startPut("second", nil)

		if err := errors.Join(firstErr, secondErr); err != nil {
			t.Error(err)
		}
	})
}

func TestColdWriteGetsNoDotAfterTheStoreHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openColdStore(t)
		result := s.startPut("cold", func(vclock.Object) { t.Error("the failed write has got a dot") })
		synctest.Wait()

		cause := errors.New("a sync has failed")
		s.markFailed(cause)
		close(s.disk)

		if err := <-result; !errors.Is(err, cause) {
			t.Errorf("the write returned %v, want the store's failure", err)
		}
	})
}
