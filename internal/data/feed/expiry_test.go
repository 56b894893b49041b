package feed

import (
	"testing"
	"time"

	"cartwheel/internal/data/index"
	"cartwheel/storage"
	"cartwheel/vclock"
)

func TestExpirySearchChoosesItsRange(t *testing.T) {
	const start = 1000
	ready := expiryState{index: storage.IndexState{Ready: true}, ringVersion: 1}
	building := expiryState{ringVersion: 1}
	nextRing := expiryState{index: ready.index, ringVersion: 2}

	for _, test := range []struct {
		name        string
		elapsed     int64
		state       expiryState
		resumeAt    string
		isDue       bool
		through     int64
		isFromStart bool
	}{
		{"the same second", 0, ready, "", false, 0, true},
		{"the next second", 1, ready, "", true, 1, false},
		{"some missed seconds", maxMissedSeconds, ready, "", true, 1, false},
		{"many missed seconds", maxMissedSeconds + 1, ready, "", true, maxMissedSeconds + 1, true},
		{"a clock that was set back", -1, ready, "", true, -1, true},
		{"a new ring", 1, nextRing, "", true, 1, true},
		{"an unfinished search", 5, nextRing, "k", true, 0, true},
		{"a build, soon", buildSearchSeconds - 1, building, "", true, 1, false},
		{"a build, later", buildSearchSeconds, building, "", true, buildSearchSeconds, true},
	} {
		var search expirySearch
		if !search.advance(start, ready) || search.entries().Prefix != "" {
			t.Fatal("the first search does not cover all earlier seconds")
		}

		search.resumeAt = test.resumeAt
		isDue := search.advance(start+test.elapsed, test.state)
		due := search.entries()
		if isDue != test.isDue || search.through != start+test.through || (due.Prefix == "") != test.isFromStart || due.From != test.resumeAt {
			t.Errorf("%s: got %t and the search %+v", test.name, isDue, search)
		}

		last, next := index.ExpiryPrefix(search.through)+"name", index.ExpiryPrefix(search.through+1)+"name"
		if due.NameIfDue(last) != "name" || due.NameIfDue(next) != "" {
			t.Errorf("%s: the search does not end with the second %d", test.name, search.through)
		}
	}
}

// logExpiry makes members log the expiry of a key, as their workers would.
func (c *testCluster) logExpiry(key string, members ...int) {
	c.t.Helper()
	name := c.storageKey(testScope.Bucket, key).Name
	for _, m := range members {
		store := c.nodes[m].store
		store.SetIndexer(oneIndex{})
		must(c.t, store.SyncDerived())
		state, _ := store.IndexState(1)
		must(c.t, store.AddIndexEntries(1, state, []string{name}, state))
		_, err := store.LogExpiries(storage.DueEntries{Index: 1, NameIfDue: func(key string) string { return key }})
		must(c.t, err)
	}
}

// oneIndex is an indexer whose only index gets no entries from writes.
type oneIndex struct{}

func (oneIndex) Indexes() []storage.IndexID                         { return []storage.IndexID{1} }
func (oneIndex) Entries(string, vclock.Object) storage.IndexEntries { return nil }

func (c *testCluster) putExpiring(key string, version uint64, ttl time.Duration) {
	c.t.Helper()
	o := object(version, 1)
	o.Siblings[0].Expiry = time.Now().Add(ttl).UnixMilli()
	c.merge(storage.Merge{Key: c.storageKey(testScope.Bucket, key), Object: o})
}

func (w *client) mustGetEvents(d time.Duration, want int, what string) {
	w.t.Helper()
	before := w.events
	if got := w.followFor(d).events - before; got != want {
		w.t.Fatalf("%s has caused %d events, want %d", what, got, want)
	}
}

func TestEachExpiryOfAKeyHasOneEvent(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		w := c.watch("now").follow()
		for version := range uint64(2) {
			c.putExpiring("k", version+1, time.Second)
			w.mustGetEvents(time.Second, 1, "the write")
			c.logExpiry("k", 0)
			w.mustGetEvents(time.Second, 1, "the first owner's expiry")
			c.logExpiry("k", 1)
			w.mustGetEvents(time.Second, 0, "the second owner's expiry")
		}

		joined := c.watch("now").follow()
		c.logExpiry("k", 2)
		joined.mustGetEvents(time.Second, 1, "an expiry that a new watcher has not seen")
	})
}

func TestAnExpiryWaitsForTheClockOfTheReader(t *testing.T) {
	for lag, wait := range map[time.Duration]time.Duration{5 * time.Second: 5 * time.Second, time.Hour: 0} {
		runCluster(t, func(t *testing.T, c *testCluster) {
			c.nodes[0].cfg.Now = func() time.Time { return time.Now().Add(-lag) }
			w := c.watch("now").follow()
			c.putExpiring("k", 1, time.Second)
			w.mustGetEvents(time.Second, 1, "the write")

			c.logExpiry("k", 1, 2)
			w.mustGetEvents(wait+holdTime/2, 0, "an expiry that is still to come for the reader")
			w.mustGetEvents(time.Second, 1, "the expiry")
		})
	}
}

func TestAnExpiryIsSentWhenItsKeyCanBeReadAgain(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		w := c.watch("now").follow()
		c.putExpiring("k", 1, time.Second)
		w.mustGetEvents(time.Second, 1, "the write")

		c.failReadsOf("k")
		c.logExpiry("k", 0, 1, 2)
		w.mustGetEvents(time.Second, 0, "an expiry that cannot be read")
		c.failReadsOf("")
		w.mustGetEvents(time.Second, 1, "the expiry")
	})
}
