package storage

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/humanize"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

func TestDeletionsOfDerivedEntriesLeaveRoomForCompactions(t *testing.T) {
	d := newFakeDisk(t, 1<<30)
	s := maintainDerived(t, d.open(d.config()))
	replaceValue(t, s, "k", "word")
	s.SetIndexer(nil)
	if err := s.SyncDerived(); err != nil {
		t.Fatal(err)
	}
	limit := engine.MinFreeFor(engine.ClassDelete, 0, s.cfg.MemTableBytes)
	for _, c := range []struct {
		free int64
		want error
	}{{limit, ErrPaused}, {limit + mib, nil}} {
		d.setFree(c.free)
		_, trimErr := s.TrimChangeLog(testScope, time.Time{}, 0)
		dropErr := s.DeleteUnusedIndexes(func(int) error { return nil })
		if !errors.Is(trimErr, c.want) || !errors.Is(dropErr, c.want) {
			t.Errorf("%s free: the errors are %v and %v, want %v", humanize.Bytes(c.free), trimErr, dropErr, c.want)
		}
	}
}

// The index entries of each record are a hundred times as large as the record, so those of one batch could fill the disk.
func TestIndexEntriesOfWritesRespectTheReserve(t *testing.T) {
	longtest.LeaveToCheck(t, "it is among the slowest tests of its package")
	skipUnlessPatched(t, "compaction-space")
	var words string
	for i := range 200 {
		words += fmt.Sprint(i, " ")
	}
	object := vclock.Record{}.Put(blindWrite(words), vclock.NewActors(1)).Object
	type operation func(s *Store, k Key, done func(error))
	putOf := func(w vclock.Write) operation {
		return func(s *Store, k Key, done func(error)) {
			s.Put(Put{Key: k, Write: w, Done: func(_ vclock.Object, err error) { done(err) }})
		}
	}
	merge := func(s *Store, k Key, done func(error)) { s.Merge(Merge{Key: k, Object: object, Done: done}) }
	drop := func(s *Store, k Key, done func(error)) {
		s.Drop(Drop{Key: k, Digest: object.Digest(), Done: func(_ bool, err error) { done(err) }})
	}
	for name, c := range map[string]struct{ add, remove operation }{
		"puts and deletes": {putOf(blindWrite(words)), putOf(tombstone())},
		"merges and drops": {merge, drop},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newFakeDisk(t, 30*mib)
				s := maintainDerived(t, d.open(d.config()))
				for step, submit := range []operation{c.add, c.remove} {
					var open sync.WaitGroup
					var errs [200]error
					for i := range errs {
						open.Add(1)
						submit(s, key(fmt.Sprint(i, repeated(1000, "k"))), func(err error) { errs[i] = err; open.Done() })
					}
					open.Wait()
					synctest.Wait()
					if errs[0] != nil || d.free() < d.used() {
						t.Fatalf("step %d left %s free to compact %s; first error: %v", step, humanize.Bytes(d.free()), humanize.Bytes(d.used()), errs[0])
					}
				}
			})
		})
	}
}
