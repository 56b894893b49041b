package storage

import (
	"errors"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/storage/storagetest"
	"cartwheel/vclock"
)

// dotLog fails the test if a dot is assigned twice.
type dotLog struct {
	t    *testing.T
	seen map[Key]map[vclock.Dot]string
}

// putAndRecordDot makes a blind write and records its dot, whether or not the write is
// acknowledged.
func (l *dotLog) putAndRecordDot(s *Store, k Key, value string) vclock.Object {
	l.t.Helper()
	var minted vclock.Object
	done := make(chan error, 1)
	s.Put(Put{
		Key: k, Write: vclock.Write{Value: []byte(value)},
		Minted: func(o vclock.Object) { minted = o },
		Done:   func(_ vclock.Object, err error) { done <- err },
	})
	err := <-done
	if l.seen[k] == nil {
		l.seen[k] = map[vclock.Dot]string{}
	}
	for _, sibling := range minted.Siblings {
		if string(sibling.Value) != value {
			continue
		}
		if earlier, ok := l.seen[k][sibling.Dot]; ok {
			l.t.Errorf("%s: dot %v names %q and %q", k.Name, sibling.Dot, earlier, value)
		}
		l.seen[k][sibling.Dot] = value
	}
	if err != nil && !errors.Is(err, ErrFenced) {
		l.t.Error(err)
	}
	return minted
}

func copyDir(t *testing.T, dir string) string {
	t.Helper()
	to := t.TempDir()
	// Do not call Fatal, because this may run on the committer's goroutine.
	if err := storagetest.KillCopy(dir, to); err != nil {
		t.Error(err)
	}
	return to
}

func TestNoDotTwiceOverRestarts(t *testing.T) {
	log := &dotLog{t: t, seen: map[Key]map[vclock.Dot]string{}}
	dir := t.TempDir()
	for _, incarnation := range []string{"a", "b", "c"} {
		s := mustOpen(t, smallConfig(dir))
		for _, n := range []string{"1", "2", "3"} {
			log.putAndRecordDot(s, key("k"), incarnation+n)
		}
		log.putAndRecordDot(s, key(incarnation), incarnation)
		mustClose(t, s)
	}
	s := mustOpen(t, smallConfig(dir))
	o := mustGet(t, s, key("k"))
	if len(o.Siblings) != 9 || len(o.Clock) != 3 {
		t.Errorf("%d siblings and %d clock entries after three restarts", len(o.Siblings), len(o.Clock))
	}
}

// A commit fails after its dot was sent to other replicas. After a restart the record is unchanged,
// and the next write must get a different dot.
func TestNoDotTwiceAfterAFailedCommit(t *testing.T) {
	log := &dotLog{t: t, seen: map[Key]map[vclock.Dot]string{}}
	dir := t.TempDir()
	h := defaultHooks()
	commit, fail := h.Commit, false
	h.Commit = func(txn *badger.Txn, at uint64) error {
		if fail {
			return errors.New("injected")
		}
		return commit(txn, at)
	}
	s := mustOpenHooked(t, smallConfig(dir), h)
	log.putAndRecordDot(s, key("k"), "before")
	fail = true
	log.putAndRecordDot(s, key("k"), "lost")
	fail = false
	log.putAndRecordDot(s, key("k"), "refused") // The store has failed, so no dot is assigned.
	mustClose(t, s)
	s = mustOpen(t, smallConfig(dir))
	log.putAndRecordDot(s, key("k"), "after")
	if got := values(mustGet(t, s, key("k"))); got != "before,after" {
		t.Errorf("stored %q", got)
	}
	if n := len(log.seen[key("k")]); n != 3 {
		t.Errorf("%d dots minted, want 3: read-only moded store minted, or a retry reused one", n)
	}
}

// A data directory is copied, and two nodes with the same identity then use the two copies.
func TestNoDotTwiceInAClone(t *testing.T) {
	log := &dotLog{t: t, seen: map[Key]map[vclock.Dot]string{}}
	dir := t.TempDir()
	s := mustOpen(t, smallConfig(dir))
	log.putAndRecordDot(s, key("k"), "before")
	mustClose(t, s)
	one, two := mustOpen(t, smallConfig(dir)), mustOpen(t, smallConfig(copyDir(t, dir)))
	for _, n := range []string{"1", "2"} {
		log.putAndRecordDot(one, key("k"), "one"+n)
		log.putAndRecordDot(two, key("k"), "two"+n)
	}
	mustMerge(t, one, key("k"), mustGet(t, two, key("k")))
	if o := mustGet(t, one, key("k")); len(o.Siblings) != 5 {
		t.Errorf("merged %q, want all five", values(o))
	}
}

// A node's directory is restored from a backup, so the record loses its recent history.
func TestNoDotTwiceAfterRestoringABackup(t *testing.T) {
	log := &dotLog{t: t, seen: map[Key]map[vclock.Dot]string{}}
	dir := t.TempDir()
	s := mustOpen(t, smallConfig(dir))
	log.putAndRecordDot(s, key("k"), "before")
	mustClose(t, s)
	backup := copyDir(t, dir)
	s = mustOpen(t, smallConfig(dir))
	peer := log.putAndRecordDot(s, key("k"), "after the backup")
	mustClose(t, s)
	s = mustOpen(t, smallConfig(backup))
	log.putAndRecordDot(s, key("k"), "restored")
	mustMerge(t, s, key("k"), peer)
	log.putAndRecordDot(s, key("k"), "merged")
	if o := mustGet(t, s, key("k")); len(o.Siblings) != 4 {
		t.Errorf("stored %q, want all four", values(o))
	}
}

// A replica loses its record of k, whose last dot was a:500, while another replica still has the
// value. The next blind write must not supersede that value, so both end up as siblings.
func TestWriteAfterDataLossKeepsSurvivingValues(t *testing.T) {
	longtest.Heavy(t)
	t.Parallel()
	lose := map[string]func(t *testing.T, s *Store){
		"record deleted": func(t *testing.T, s *Store) {
			w := writer{s.db.NewBatch(0), s}
			if err := errors.Join(w.Add(engine.Entry{Key: codec.RecordKey(key("k"))}), w.Commit()); err != nil {
				t.Fatal(err)
			}
		},
		"record corrupt": func(t *testing.T, s *Store) { flipBit(t, s, codec.RecordKey(key("k"))) },
	}
	for name, lose := range lose {
		for _, restart := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				dir := t.TempDir()
				s := mustOpen(t, quickConfig(dir))
				for range 499 {
					mustPut(t, s, key("k"), vclock.Write{TakeLocal: true, Value: []byte("old")})
				}
				survivor := mustPut(t, s, key("k"), vclock.Write{TakeLocal: true, Value: []byte("a:500")})
				if n := survivor.Siblings[0].Dot.Counter; n != 500 {
					t.Fatalf("counter is %d", n)
				}
				if restart {
					mustClose(t, s)
					s = mustOpen(t, quickConfig(dir))
				}
				lose(t, s)
				mustPut(t, s, key("k"), vclock.Write{TakeLocal: true, Value: []byte("new")})
				mustMerge(t, s, key("k"), survivor)
				if got := values(mustGet(t, s, key("k"))); got != "a:500,new" {
					t.Errorf("after the merge: %q, want both values", got)
				}
				// Merge in the other direction, as the surviving replica would.
				if m, _ := vclock.Merge(survivor, mustGet(t, s, key("k"))); len(m.Siblings) != 2 {
					t.Errorf("at the survivor: %q", values(m))
				}
			})
		}
	}
}
