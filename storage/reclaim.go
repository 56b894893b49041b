package storage

import (
	"slices"
	"time"

	"cartwheel/vclock"
)

// A deletion only adds a small marker to Badger's memtable. The space comes back when compactions
// have carried the marker down to the value. Badger compacts only levels that are full, and markers
// fill none. So the store counts the bytes that it has deleted, and asks for these compactions
// itself (docs/decisions/0027).
const (
	// reclaimInterval is how often the store looks at the count.
	reclaimInterval = 10 * time.Second
	// A round may rewrite all tables. So it waits until this part of them is deleted.
	reclaimPart = 8
	// A round also waits while the count grows by more than this part between two looks.
	reclaimGrowth = 16
	// While the store is in use, a round rests this many times as long as its last compaction took.
	reclaimRest = 4
	// deletedNote keeps the count over a restart.
	deletedNote = "deleted"
)

// compactor is what the mended Badger offers for this (internal/mend). No method blocks.
type compactor interface {
	// FlushSoon lets the next commit begin a new memtable.
	FlushSoon()
	// Flushing reports whether a memtable is on its way to level 0.
	Flushing() bool
	// CompactSoon asks for one compaction of the oldest tables of a level. The answer is false if
	// another compaction has these tables, or if this one would read more than room bytes.
	CompactSoon(level int, room int64) <-chan bool
}

// deletedBytes returns how many bytes the written record r has freed. Overwrites count nothing:
// they fill the levels, so Badger compacts for them.
func deletedBytes(r *batchRecord) int64 {
	switch o := r.record.Object; {
	case r.before.size == 0, slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool { return !s.Deleted }):
		return 0
	case o.Missing():
		return int64(r.before.size + keyBytes(r.key))
	}
	return int64(max(0, r.before.size-r.after.size))
}

// countDeleted changes the count of deleted bytes, in memory and in the present transaction.
func (w *writer) countDeleted(n int64) error {
	return addNote(w, deletedNote, uint64(w.s.deleted.Add(n)))
}

// reclaimDue decides whether a round begins. before is the count at the last look.
func reclaimDue(deleted, before, tables, memTable int64) bool {
	return deleted >= max(memTable, tables/reclaimPart) && deleted-before <= deleted/reclaimGrowth
}

// watchDeleted is the guard's third goroutine: it brings the space of deleted records back.
func (s *Store) watchDeleted() {
	db, ok := any(s.db).(compactor)
	if !ok {
		return
	}
	for before := s.deleted.Load(); s.pause(reclaimInterval); before = s.deleted.Load() {
		deleted, tables := s.deleted.Load(), s.tables.Load()
		if reclaimDue(deleted, before, tables, s.cfg.MemTableBytes) && s.reclaim(db) {
			s.commitBetweenBatches(func(w *writer) error { return w.countDeleted(-deleted) })
			s.log.Info("the space of deleted records is free again", "deleted", megabytes(deleted))
		}
	}
}

// reclaim is one round: it carries all markers that exist now to the last level. It returns false
// if the store is closed or fenced first.
func (s *Store) reclaim(db compactor) bool {
	// A compaction keeps what an older reader sees, and no later one looks into the last level.
	_, now := s.snapshots.span()
	if !s.pauseWhile(func() bool { oldest, _ := s.snapshots.span(); return oldest < now }) {
		return false
	}
	// This commit also tells Badger that those readers have ended.
	flush := func(w *writer) error {
		db.FlushSoon()
		return w.countDeleted(0)
	}
	if !s.commitBetweenBatches(flush) || !s.pauseWhile(db.Flushing) {
		return false
	}
	for level := range len(s.db.Levels()) - 1 {
		tables := func() int { return s.db.Levels()[level].NumTables }
		// Tables that come later do not count, or a round under load would never end.
		for left := tables(); left > 0; left = min(left, tables()) {
			done, rest := s.compact(db, level)
			if !s.pause(rest) {
				return false
			}
			if done {
				left--
			}
		}
	}
	return true
}

// compact waits for one compaction of a level, and returns how long to rest after it.
func (s *Store) compact(db compactor, level int) (done bool, rest time.Duration) {
	began, before := time.Now(), s.Stats()
	select {
	// The output exists beside the input for a while. That must not fence the store.
	case done = <-db.CompactSoon(level, before.FreeBytes-before.FloorBytes):
	case <-s.stopGuard:
	}
	switch {
	case !done:
		return false, watchInterval
	case s.stats.gets.Load() != before.Gets, s.stats.batches.Load() != before.Batches:
		return true, reclaimRest * time.Since(began)
	}
	return true, 0
}

// commitBetweenBatches has the batch writer commit what add adds, and reports whether it did.
func (s *Store) commitBetweenBatches(add func(*writer) error) bool {
	done := make(chan bool, 1)
	select {
	case s.chores <- func() { done <- s.commitAlone(add) }:
	case <-s.stopGuard:
		return false
	}
	select {
	case ok := <-done:
		return ok
	case <-s.stopGuard: // the disk may hang
		return false
	}
}

// commitAlone runs on the batch writer's goroutine. A failure fences the store.
func (s *Store) commitAlone(add func(*writer) error) bool {
	if s.Fenced() != nil {
		return false
	}
	s.committing.start(s.opened)
	defer s.committing.stop()
	w := writer{s: s}
	defer w.discard()
	err := add(&w)
	if err == nil {
		err = w.commit()
	}
	if err != nil {
		s.fence(err, false)
	}
	return err == nil
}

// pause waits for d. It returns false if the store is closed or fenced.
func (s *Store) pause(d time.Duration) bool {
	select {
	case <-time.After(d):
		return s.Fenced() == nil
	case <-s.stopGuard:
		return false
	}
}

// pauseWhile is pause for as long as a condition holds.
func (s *Store) pauseWhile(holds func() bool) bool {
	for holds() {
		if !s.pause(watchInterval) {
			return false
		}
	}
	return true
}
