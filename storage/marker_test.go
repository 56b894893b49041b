package storage

import (
	"testing"
	"testing/synctest"
	"time"
)

// markerStore is a store whose tables a test lays out. It runs in a bubble.
type markerStore struct {
	*Store
	compactor
	t *testing.T
}

func openMarkerStore(t *testing.T, cfg Config) markerStore {
	s := mustOpen(t, cfg)
	return markerStore{s, any(s.db).(compactor), t}
}

func (s markerStore) write(name string) { mustPut(s.t, s.Store, key(name), blind("v")) }

func (s markerStore) remove(name string) {
	done := make(chan error, 1)
	s.Drop(Drop{Key: key(name), Digest: mustGet(s.t, s.Store, key(name)).Digest(), Done: func(_ bool, err error) { done <- err }})
	if err := <-done; err != nil {
		s.t.Fatal(err)
	}
}

func (s markerStore) mustCompact(level int, table uint64) {
	s.t.Helper()
	if synctest.Wait(); !s.compact(s.t.Context(), s, level, table) {
		s.t.Fatal("no compaction")
	}
}

func (s markerStore) expect(name string, there bool) {
	s.t.Helper()
	s.cache.clear()
	if mustGet(s.t, s.Store, key(name)).Missing() == there {
		s.t.Errorf("%s is there: %t", name, !there)
	}
}

// While a slow compaction has the table with the value, Badger merges the rest of level 0.
func TestMarkerOutlivesMergeInLevel0(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(200 * 365 * 24 * time.Hour) // Badger merges only old files, and their times are real
		s := openMarkerStore(t, small(t.TempDir()))
		s.write("k")
		s.flush(s)
		slow := make(chan struct{})
		done := s.CompactSoon(0, 0, 1<<40, func(int) { <-slow })
		time.Sleep(2 * time.Second)
		s.remove("k")
		for range level0Tables {
			s.flush(s)
		}
		if time.Sleep(time.Second); s.db.Levels()[0].NumTables >= level0Tables {
			t.Error("level 0 was not merged")
		}
		close(slow)
		<-done
		s.expect("k", false)
	})
}
