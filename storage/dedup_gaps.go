package storage

import (
	"errors"
	"hash/maphash"
	"sync"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/vclock"
)

// A store sees the request id of nearly every write, because each write is sent to all owners. A gap is the exception: a
// record gains the effect of a write, but not its id. That happens if the write was replaced before it arrived.

const (
	// gapSlots is the number of times that stand for all keys. Keys that share a slot only cause needless refusals.
	gapSlots = 8192
	// A replica awaits the messages of up to maxAwaitedPerMerge skipped writes, because they may only have been overtaken.
	maxAwaitedPerMerge = 16
	maxAwaited         = 4096
)

// gaps records up to which time each key may have writes whose ids the store has not seen. All times are Unix
// milliseconds. It is safe for readers to query gaps while the committer changes it.
type gaps struct {
	mu      sync.Mutex
	until   [gapSlots]int64
	awaited map[awaitedWrite]int64
}

type awaitedWrite struct {
	key uint64
	dot vclock.Dot
}

// add records a gap that stays.
func (g *gaps) add(key uint64, until int64) {
	g.mu.Lock()
	defer g.mu.Unlock()

	g.addLocked(key, until)
}

func (g *gaps) addLocked(key uint64, until int64) {
	slot := &g.until[key%gapSlots]
	*slot = max(*slot, until)
}

// await records a gap that ends when a sibling with the dot arrives.
func (g *gaps) await(key uint64, dot vclock.Dot, until int64) {
	g.mu.Lock()
	defer g.mu.Unlock()

	if g.awaited == nil || len(g.awaited) >= maxAwaited {
		for write, until := range g.awaited {
			g.addLocked(write.key, until)
		}
		g.awaited = map[awaitedWrite]int64{}
	}
	g.awaited[awaitedWrite{key, dot}] = until
}

// fill ends the gaps of the siblings, whose ids the store now remembers.
func (g *gaps) fill(key uint64, siblings []vclock.Sibling) {
	g.mu.Lock()
	defer g.mu.Unlock()

	for i := range siblings {
		delete(g.awaited, awaitedWrite{key, siblings[i].Dot})
	}
}

// hasGapSince reports whether a gap of the key may have a write from the given time or later.
func (g *gaps) hasGapSince(key uint64, since int64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()

	for write, until := range g.awaited {
		if write.key == key && until >= since {
			return true
		}
	}
	return g.until[key%gapSlots] >= since
}

// countSkipped returns the number of dots that after has gained since the clock before, and that none of its siblings has.
func countSkipped(before vclock.Clock, after vclock.Object) (skipped uint64) {
	for _, d := range after.Clock {
		if !d.IsMark() {
			skipped += d.Counter - min(d.Counter, before.Get(d.Actor))
		}
	}
	for i := range after.Siblings {
		if !before.Covers(after.Siblings[i].Dot) {
			skipped--
		}
	}
	return skipped
}

// noteGaps records the writes whose ids the store has missed when the record r became after.
func (s *Store) noteGaps(r *batchRecord, after vclock.Object) {
	before := r.record.Object.Clock
	skipped := countSkipped(before, after)
	isTyped := crdt.TypeOf(after) != crdt.None

	switch {
	case isTyped && r.cold: // The history leaves out the updates that background repair brings.
		s.noteUnseenWrites(r.key, after)
	case skipped == 0:
	case isTyped && crdt.ShowsUpdatesAfter(before, after):
	case isTyped, r.cold, skipped > maxAwaitedPerMerge:
		s.noteUnseenWrites(r.key, after)
	default:
		s.awaitSkipped(r.key, before, after)
	}
}

// noteUnseenWrites records that the store may lack the id of any write in the history of o.
func (s *Store) noteUnseenWrites(k Key, o vclock.Object) {
	s.gaps.add(s.hashKey(k), o.LatestTime().Wall().UnixMilli())
}

func (s *Store) awaitSkipped(k Key, before vclock.Clock, after vclock.Object) {
	key := s.hashKey(k)
	until := after.LatestTime().Wall().UnixMilli()

	for _, last := range after.Clock.Unmarked() {
		for counter := last.Counter; counter > before.Get(last.Actor); counter-- {
			s.gaps.await(key, vclock.Dot{Actor: last.Actor, Counter: counter}, until)
		}
	}
	s.gaps.fill(key, after.Siblings)
}

func (s *Store) hashKey(k Key) uint64 { return maphash.Comparable(s.recentWrites.seed, k) }

// MayHaveForgotten reports whether the record of k may include a write that was stored at or after since, in Unix
// milliseconds, and that neither [Store.Applied] nor [Store.AppliedRecently] finds. Call it after reading the record, both
// before and after those two methods, because a gap can end and a memory can lose a generation at any time. It does not block.
func (s *Store) MayHaveForgotten(k Key, since int64) bool {
	remembered := min(time.Since(s.openedAt), retryWindow)
	memoryStart := s.cfg.Now().Add(-remembered).UnixMilli()
	forgottenUntil := max(memoryStart, s.recentWrites.forgottenUntil(), s.updateHistory.ForgottenUntil())

	return since <= forgottenUntil || s.gaps.hasGapSince(s.hashKey(k), since)
}

var errMayHideAttempt = errors.New("storage: this replica cannot rule out that it has applied another attempt of the write")

// mayHideAttempt reports whether the record r may include another attempt of the put o, whose id the store does not know.
// The read before the put has vouched for the base, but that read may have missed this replica or its latest merges.
func (s *Store) mayHideAttempt(r *batchRecord, o *op) bool {
	if o.since == 0 {
		return false
	}

	local := r.record.Object
	isInBase := o.base != nil && o.base.Clock.Descends(local.Clock.Unmarked())
	isOlder := local.LatestTime().Wall().UnixMilli() < o.since
	keyRemembers := local.RemembersWritesSince(o.since)
	if o.update != nil {
		keyRemembers = crdt.RemembersUpdatesSince(local, o.since)
	}

	return !isInBase && !isOlder && !keyRemembers && s.MayHaveForgotten(o.key, o.since)
}
