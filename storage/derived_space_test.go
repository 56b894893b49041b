package storage

import (
	"errors"
	"testing"
	"time"
)

func TestDeletionsOfDerivedEntriesLeaveRoomForCompactions(t *testing.T) {
	d := newFakeDisk(t, 1<<30)
	s := maintainDerived(t, d.open(d.config()))
	replaceValue(t, s, "k", "word")
	s.SetIndexer(nil)
	if err := s.SyncDerived(); err != nil {
		t.Fatal(err)
	}
	limit := minFreeFor(classDelete, 0, s.cfg.MemTableBytes)
	for _, c := range []struct {
		free int64
		want error
	}{{limit, ErrPaused}, {limit + mib, nil}} {
		d.setFree(c.free)
		_, trimErr := s.TrimChangeLog(testScope, time.Time{}, 0)
		dropErr := s.DeleteUnusedIndexes(func(int) error { return nil })
		if !errors.Is(trimErr, c.want) || !errors.Is(dropErr, c.want) {
			t.Errorf("%s free: the errors are %v and %v, want %v", megabytes(c.free), trimErr, dropErr, c.want)
		}
	}
}
