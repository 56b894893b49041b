package feed

import (
	"errors"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/storage"
)

func TestWatchersShareAStream(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		c.put("old", 1)
		first := c.watch("now").follow()
		filtered, err := c.tryWatch(Options{Prefix: "b"})
		must(t, err)
		c.put("a", 1)
		c.put("b", 1)
		first.follow().mustHave(versions{"a": 1, "b": 1})
		reads := c.reads.Load()
		filtered.follow().mustHave(versions{"b": 1})
		if first.events != 2 || first.caughtUp != 1 || c.streams() != 1 || c.reads.Load() != reads {
			t.Errorf("got %d events, %d updates with CaughtUp, %d streams and %d reads for the second watcher, want 2, 1, 1 and 0",
				first.events, first.caughtUp, c.streams(), c.reads.Load()-reads)
		}

		first.Close()
		c.put("b", 2)
		filtered.follow().mustHave(versions{"b": 2})
		c.nodes[0].Stop()
		if err := filtered.tryFollow(time.Second); !errors.Is(err, ErrClosed) {
			t.Errorf("after Stop, the feed ends with %v, want ErrClosed", err)
		}
	})
}

// The reader does not hold the lock while it reads keys, so its last watcher can leave just before it publishes.
func TestAGroupForAnEndedStreamIsDropped(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		w := c.watch("now").follow()
		st := w.at.stream
		w.Close()
		end := st.end()
		if st.publish(func(joinRequests) *group { return &group{cursor: st.last.cursor} }); st.end() != end {
			t.Error("a stream that has ended has got another group")
		}
	})
}

func TestStreamsMerge(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		c.put("a", 1)
		live := c.watch("now").follow()
		old := live.cursor
		c.put("b", 1)
		live.follow()
		late, all, closedEarly := c.watch(old), c.watch("all"), c.watch(old)
		if c.streams() != 3 {
			t.Fatalf("got %d streams for 3 positions", c.streams())
		}
		late.follow().mustHave(versions{"b": 1})
		all.follow().mustHave(versions{"a": 1, "b": 1})
		if c.streams() != 1 || late.caughtUp != 1 || all.caughtUp != 1 {
			t.Fatalf("got %d streams, and CaughtUp %d and %d times, want 1 each", c.streams(), late.caughtUp, all.caughtUp)
		}
		// This watcher leaves while it is still in the stream that has merged.
		closedEarly.Close()
		live.Close()
		all.Close()
		c.put("c", 1)
		late.follow().mustHave(versions{"b": 1, "c": 1})
	})
}

// A key that cannot be read holds back the cursor, so the groups before and after a later key's event have the same cursor.
func TestAWatcherThatJoinsGetsTheEventsBehindABlockedEntry(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		first := c.watch("now").follow()
		start := first.cursor
		c.failReadsOf("blocked")
		c.nodes[0].isRecovering.Store(true) // Every event needs a quorum read.
		c.put("blocked", 1)
		c.put("later", 1)
		first.follow().mustHave(versions{"later": 1})
		if first.waiting == "" {
			t.Error("the watcher is not told that a key cannot be read")
		}
		second := c.watch(start)
		if c.streams() != 1 {
			t.Fatal("the second watcher has not joined the stream")
		}
		c.failReadsOf("")
		second.followFor(2 * retryDelay).mustHave(versions{"blocked": 1, "later": 1})
		if second.waiting != "" {
			t.Errorf("the feed is still waiting: %s", second.waiting)
		}
	})
}

func TestAWatcherThatJoinsGetsAVersionThatTheStreamHasSent(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		first := c.watch("now").follow()
		c.put("k", 1, 0, 1)
		first.follow()
		second := c.watch("now")
		c.put("k", 1, 2)
		second.follow().mustHave(versions{"k": 1})
	})
}

func TestAStalledWatcherFallsBehindAndMissesNothing(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		fast, stalled := c.watch("now"), c.watch("now")
		want := c.putLarge("a", 8)
		fast.follow()
		for stalled.offset == 0 {
			stalled.step()
		}
		maps.Copy(want, c.putLarge("b", 22))
		fast.follow().mustHave(want)
		if got := bufferedBytes(stalled); got > testBufferBytes {
			t.Errorf("the stream holds %d bytes, want at most %d", got, testBufferBytes)
		}
		stalled.follow().mustHave(want)
		if got := c.nodes[0].stats.fellBehind.Load(); got != 1 || c.streams() != 1 {
			t.Errorf("the watcher has fallen behind %d times, and %d streams are left, want 1 and 1", got, c.streams())
		}
	})
}

// bufferedBytes returns the size of the buffer from which a watcher reads.
func bufferedBytes(w *client) int {
	w.topic.mu.Lock()
	defer w.topic.mu.Unlock()
	return w.at.stream.bytes
}

func TestAStreamReadsOneGroupAhead(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		w := c.watch("now").follow().follow() // Each call asks for the next group.
		c.put("a", 1, 0)
		time.Sleep(2 * holdTime)
		c.put("b", 1, 0)
		time.Sleep(2 * holdTime)
		if got := c.reads.Load(); got != 1 {
			t.Errorf("the stream has read %d keys for a watcher that has taken none, want 1", got)
		}
		w.follow().mustHave(versions{"a": 1, "b": 1})
	})
}

func TestASlowWatcherFinishesItsGroups(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		start := c.cursorOfNow()
		want := c.putLarge("k", 10)
		w := c.watch(start)
		// Each update takes less than maxGroupAge, but a group takes longer.
		for updates := 0; len(w.mirror) < len(want); updates++ {
			if updates == 12 {
				t.Fatalf("the watcher has got %d events for %d of %d keys", w.events, len(w.mirror), len(want))
			}
			w.step()
			time.Sleep(maxGroupAge * 2 / 3)
			c.nodes[0].tick()
		}
	})
}

func TestAWatcherWithABacklogGetsACursorAfterEachLargeGroup(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		w := c.watch("now").follow()
		for range 3 {
			g := &group{cursor: w.state.cursor}
			for range 4 {
				g.events = append(g.events, &Event{Key: "k", Object: object(1, 50_000)})
			}
			w.at.stream.publish(func(joinRequests) *group { return g })
		}
		for w.cursor = ""; w.cursor == ""; {
			w.step()
		}
		if w.events != 4 {
			t.Errorf("the first cursor came after %d events, although a group has 4", w.events)
		}
	})
}

func TestTheBufferOfAMergedStreamExpires(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		live := c.watch("now").follow()
		start := live.cursor
		c.put("k", 1)
		live.follow()
		stalled := c.watch(start)
		stalled.step()
		// Let the stream run until it has merged, without a watcher that takes its groups.
		for st := stalled.at.stream; c.streams() > 1; time.Sleep(holdTime) {
			concurrent.Wake(st.demand)
		}
		time.Sleep(maxGroupAge + time.Second)
		c.nodes[0].tick()
		if got := bufferedBytes(stalled); got != 0 {
			t.Errorf("the stalled watcher still keeps %d bytes in memory", got)
		}
		stalled.follow().mustHave(versions{"k": 1})
	})
}

func TestStalledStreamsDoNotKeepOthersFromSharing(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		for i := range uint64(maxMergeCandidates) {
			c.watch("now")
			time.Sleep(2 * maxMergeLead * time.Microsecond)
			c.put("k", i+1)
		}
		c.watch("now").follow()
		c.nodes[0].tick()
		c.watch("now").follow()
		if got := c.streams() - maxMergeCandidates; got != 1 {
			t.Errorf("two watchers at the same position have %d streams", got)
		}
	})
}

// A member cannot tell that a reader has gone, and the polls in flight share a limit with the requests of clients.
func TestAShortLivedStreamLeavesNoLongPolls(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		c.watch("now").follow().Close()
		time.Sleep(200 * time.Millisecond)
		synctest.Wait()
		if got := c.polls.Load(); got != 0 {
			t.Errorf("the members still hold %d polls", got)
		}
	})
}

func TestAQuietBucketInABusyLogCatchesUpAtOnce(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		start := c.cursorOfNow()
		c.merge(storage.Merge{Key: c.storageKey("other", "k"), Object: object(1, 1)})
		if w := c.watch(start).follow(); w.caughtUp != 1 || w.events != 0 {
			t.Errorf("got CaughtUp %d times and %d events, want 1 and 0", w.caughtUp, w.events)
		}
	})
}
