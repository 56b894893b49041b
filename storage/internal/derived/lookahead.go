package derived

import (
	"sync"

	"cartwheel/storage/internal/engine"
)

// Each index of expiry times is searched every second, under the prefix of that second. For an index
// that gets no new entries, one look at the following prefixes replaces up to 256 such searches.

// quietSearches is the number of searches without a new entry after which the store looks ahead. A busy
// index must not do so, because it would pass the same deleted entries again after each write.
const quietSearches = 16

// lookahead holds a range of prefixes under which an index has no entries.
type lookahead struct {
	mu           sync.Mutex
	lastAddition uint64 // the value of indexBuild.lastAddition for which the other fields hold
	searches     int
	from, until  string // until does not belong to the range
}

func (l *lookahead) covers(prefix string) bool { return l.from <= prefix && prefix < l.until }

// isKnownEmpty reports whether an index certainly has no entry with the given prefix.
func (d *Data) isKnownEmpty(id IndexID, prefix string) (bool, error) {
	state, exists := d.IndexState(id)
	if !exists || prefix == "" {
		return false, nil
	}

	l := &state.build.lookahead
	l.mu.Lock()
	defer l.mu.Unlock()

	if last := state.build.lastAddition.Load(); last != l.lastAddition {
		l.lastAddition, l.searches = last, 0
		l.from, l.until = "", ""
	}
	if l.covers(prefix) {
		return true, nil
	}

	l.searches++
	if l.searches <= quietSearches || d.DB.Snapshots.Visible() < l.lastAddition {
		return false, nil
	}

	until, err := d.nextUsedPrefix(id, prefix)
	if err != nil {
		return false, err
	}
	l.from, l.until = prefix, until
	return l.covers(prefix), nil
}

// nextUsedPrefix returns the first prefix from the given one on that has an entry. It looks only at
// the prefixes that differ in their last byte, and returns a string above them all if none has an entry.
func (d *Data) nextUsedPrefix(id IndexID, prefix string) (next string, err error) {
	shared, last := prefix[:len(prefix)-1], prefix[len(prefix)-1:]

	next = shared + "\xff\xff"
	err = d.scanEntries(id, shared, last, func(rest []byte, _ engine.Snapshot) bool {
		next = shared + string(rest[:1])
		return false
	})
	return next, err
}
