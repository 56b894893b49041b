package storage

import (
	"testing"
	"time"

	"cartwheel/vclock"
)

// A mass expiry must not displace what the store remembers of busy keys, and a freed write must
// stay known even if its key has lost the request marker.
func TestFreedWriteTakesNoMemory(t *testing.T) {
	s := &Store{retriedWrites: newRecentWrites(8), recentWrites: newRecentWrites(8)}
	k := key("k")
	id := vclock.RequestID{15: 1}.Lasting()
	start := time.Now()
	write := vclock.Write{RequestID: id, Value: []byte("a"), Time: vclock.TimeOf(start), Expiry: start.Add(time.Hour).UnixMilli()}
	stored := vclock.Record{}.Put(write, vclock.NewActors(7)).Object

	freed, ok := stored.Freed(func(*vclock.Sibling) []vclock.Pair { return nil })
	if !ok {
		t.Fatal("the value was not freed")
	}
	s.rememberReplacedWrites(k, stored.Siblings, freed)
	if n := len(s.retriedWrites.younger) + len(s.recentWrites.younger); n != 0 {
		t.Errorf("freeing has added %d entries", n)
	}

	unmarked := vclock.Object{Clock: vclock.Clock{freed.Siblings[0].Dot}, Siblings: freed.Siblings}
	if !s.Applied(k, id, unmarked) {
		t.Error("the tombstone does not identify the write")
	}
}
