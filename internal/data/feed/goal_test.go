package feed

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/props"
	"cartwheel/ring"
	"cartwheel/storage"
)

func (c *testCluster) setNVal(n int) {
	change, err := props.ParseTypeChange(testScope.Type, fmt.Appendf(nil, `{"props":{"n_val":%d}}`, n))
	must(c.t, err)
	_, err = c.table.Apply(change)
	must(c.t, err)
}

// runGrowth runs a test for each way in which a key can go from one owner to three. Only member 1 has logged the key "k",
// which was written after the cursor.
func runGrowth(t *testing.T, test func(t *testing.T, c *testCluster, cursor string)) {
	joining := func(d *ring.Document) {
		d.Stage, d.Members[0].Status, d.Members[2].Status = ring.StageCopying, ring.StatusJoining, ring.StatusJoining
	}
	for name, start := range map[string]func(*testCluster) string{
		"one member": func(c *testCluster) string {
			c.setRing(newRing(c.t, 3, []int{1}, nil))
			return c.cursorOfNow()
		},
		"a cursor of version 0.6.2": func(c *testCluster) string {
			log, _, _ := c.nodes[1].store.ChangeLog(props.Scope{Type: testScope.Type}.NamePrefix())
			return bindCursors("c", testScope.Type, testScope.Bucket, "").encode(&cursor{
				ringVersion: 3, positions: []position{{member: idOf(uuidOf(1)), log: shortID(log)}},
			})
		},
		"a list while members join": func(c *testCluster) string {
			c.setRing(newRing(c.t, 3, []int{0, 1, 2}, joining))
			w := c.watch("all")
			defer w.Close()
			w.step()
			return w.cursor
		},
		"a lower n_val": func(c *testCluster) string {
			c.setNVal(1)
			defer c.setNVal(3)
			return c.cursorOfNow()
		},
	} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, func(t *testing.T, c *testCluster) {
				cursor := start(c)
				c.put("k", 1, 1)
				c.merge(storage.Merge{Key: c.storageKey(testScope.Bucket, "k"), Object: object(1, 1), Unlogged: true}, 0, 2)
				c.setRing(newRing(t, 9, []int{0, 1, 2}, nil))
				test(t, c, cursor)
			})
		})
	}
}

func (w *client) mustWaitFor(cause string) {
	w.t.Helper()
	if w.caughtUp != 0 || !strings.Contains(w.waiting, cause) {
		w.t.Fatalf("got CaughtUp %d times and Waiting %q, want a feed that waits for %q", w.caughtUp, w.waiting, cause)
	}
}

func (w *client) mustCatchUpWith(want versions) {
	w.t.Helper()
	for w.caughtUp == 0 {
		w.step()
	}
	w.mustHave(want)
}

func TestTheOnlyLogOfAWriteIsLostAfterGrowth(t *testing.T) {
	runGrowth(t, func(t *testing.T, c *testCluster, cursor string) {
		w := c.watch(cursor)
		w.step() // This cursor has the new members, and is still before the write.
		w.Close()
		c.trim(1)
		for _, since := range []string{cursor, w.cursor} {
			_, err := c.tryWatch(Options{Since: since})
			mustBeGone(t, err)
		}
	})
}

func TestTheOnlyLogOfAWriteIsUnreachableAfterGrowth(t *testing.T) {
	runGrowth(t, func(t *testing.T, c *testCluster, cursor string) {
		c.nodes[1].isDown.Store(true)
		w := c.watch(cursor).followFor(pollWait)
		w.mustWaitFor("n1")
		c.nodes[1].isDown.Store(false)
		w.mustCatchUpWith(versions{"k": 1})
	})
}

func TestALossIsToleratedOnceTheWritesBeforeGrowthAreRead(t *testing.T) {
	runGrowth(t, func(t *testing.T, c *testCluster, cursor string) {
		w := c.watch(cursor)
		w.mustCatchUpWith(versions{"k": 1})
		w.Close()
		c.put("k", 2)
		c.trim(1)
		c.watch(w.cursor).mustCatchUpWith(versions{"k": 2})
	})
}

func TestAConnectedWatcherFollowsTheNumberOfOwners(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		w := c.watch("now").follow()
		for _, n := range []int{1, 3} {
			c.setNVal(n)
			if w.followFor(2 * pollWait); w.state.cursor.fewestOwners != n {
				t.Errorf("with n_val %d, the cursor is %+v", n, w.state.cursor)
			}
		}
	})
}

func TestLostAndUnreachableLogsAddUp(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		start := c.cursorOfNow()
		c.put("k", 1, 1, 2)
		c.trim(1)
		c.nodes[2].isDown.Store(true)
		w := c.watch(start).followFor(pollWait)
		w.mustWaitFor("n2")
		c.nodes[2].isDown.Store(false)
		w.mustCatchUpWith(versions{"k": 1})
	})
}

func TestMembersThatAreDownInTurnAddUp(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		start, written := c.cursorOfNow(), versions{}
		for i := range 2 * maxGroupKeys {
			written[fmt.Sprint(i)] = 1
			c.put(fmt.Sprint(i), 1, 1, 2)
		}
		c.nodes[1].isDown.Store(true)
		w := c.watch(start)
		c.nodes[1].isDown.Store(false)
		c.nodes[2].isDown.Store(true)
		w.mustCatchUpWith(written)
	})
}

func TestANodeWithAnOldRingDoesNotCatchUp(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		old, next := newRing(t, 3, []int{0, 1}, nil), newRing(t, 9, []int{0, 1, 2}, nil)
		c.nodes[1].cfg.View = func() *cluster.View { return &cluster.View{Ring: next, Self: 1} }
		c.setNVal(1)
		c.setRing(old)
		start := c.cursorOfNow()
		c.put("k", 1, 2)
		w := c.watch(start).followFor(time.Second)
		w.mustWaitFor("membership change")
		c.setRing(next)
		w.mustCatchUpWith(versions{"k": 1})
	})
}

// A client that polls a quiet bucket has caught up with its first cursor, and disconnects before its reader has run.
func TestAPollingClientForgetsALoss(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		c.nodes[2].isDown.Store(true)
		since := c.cursorOfNow()
		c.nodes[2].isDown.Store(false)
		poll := func(when string, wantLosses int) {
			t.Helper()
			w := c.watch(since)
			w.mustCatchUpWith(versions{})
			w.Close()
			if since = w.cursor; w.state.cursor.losses() != wantLosses {
				t.Fatalf("%s, the cursor has %d losses, want %d", when, w.state.cursor.losses(), wantLosses)
			}
			time.Sleep(time.Second)
		}
		compareReplicas := func() {
			for _, n := range c.nodes {
				n.comparedAt.Store(new(time.Now()))
			}
		}
		poll("when the member has returned", 1)
		compareReplicas()
		poll("after comparisons that may have preceded the loss", 1)
		poll("without further comparisons", 1)
		compareReplicas()
		c.nodes[2].isDown.Store(true)
		poll("while a member is down", 1)
		c.nodes[2].isDown.Store(false)
		poll("after the comparisons", 0)
		c.nodes[1].isDown.Store(true)
		poll("while another member is down", 0)
	})
}

func TestACursorWithoutMembersIsRejected(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		since := bindCursors("c", testScope.Type, testScope.Bucket, "").encode(&cursor{ringVersion: 2, listing: true})
		w, err := c.tryWatch(Options{Since: since})
		if err == nil {
			err = w.tryFollow(time.Second)
		}
		if !errors.Is(err, ErrBadCursor) {
			t.Fatalf("got %v, want ErrBadCursor", err)
		}
	})
}
