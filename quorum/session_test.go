package quorum

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/vclock"
)

func oneReplicaOptions() Options {
	return Options{N: 3, R: 1, W: 1, NotFoundOK: true, Sloppy: true, Timeout: 10 * time.Second}
}

// seedHint stores an object as the node's hint of testKey for an owner.
func (n *testNode) seedHint(owner *testNode, o vclock.Object) {
	n.store.mu.Lock()
	defer n.store.mu.Unlock()
	n.store.records[recordKey(owner.uuid(), testKey.Name())] = vclock.Record{Object: o}
}

// In each case the session has written "new". The three owners have "old", and the first one coordinates the read.
func TestSessionRead(t *testing.T) {
	old := newObject(100, "old")
	written := overwrite(old, 101, "new")
	const unsatisfied = "unsatisfied"
	for _, tc := range []struct {
		name, status, values string
		prepare              func(c *testCluster, list []*testNode)
	}{
		{"the local replica has the write", "met", "new", func(_ *testCluster, l []*testNode) { l[0].seed(testKey, written) }},
		{"the write was replaced", "met", "newer", func(_ *testCluster, l []*testNode) { l[0].seed(testKey, overwrite(written, 102, "newer")) }},
		{"another owner has the write", "widened", "new", func(_ *testCluster, l []*testNode) { l[2].seed(testKey, written) }},
		{"gossip is wrong about that owner", "widened", "new", func(_ *testCluster, l []*testNode) {
			l[2].seed(testKey, written)
			l[0].alive[l[2].index] = false
		}},
		{"only a hint has the write, and an owner hangs", "widened", "new", func(c *testCluster, l []*testNode) {
			l[4].seedHint(l[2], written)
			c.makeUnresponsive(l[2])
		}},
		{"the hint is delivered during the search", "widened", "new", func(_ *testCluster, l []*testNode) {
			l[0].links[l[4].index].delay = 100 * time.Millisecond
			time.AfterFunc(50*time.Millisecond, func() { l[2].seed(testKey, written) })
		}},
		{"no member has the write", "lapsed", "old", func(*testCluster, []*testNode) {}},
		{"an owner is down", unsatisfied, "", func(c *testCluster, l []*testNode) { c.takeDown(l[2]) }},
		{"an owner hangs", unsatisfied, "", func(c *testCluster, l []*testNode) { c.makeUnresponsive(l[2]) }},
		{"an owner is recovering", unsatisfied, "", func(_ *testCluster, l []*testNode) { l[1].store.readErr = refusedError(Recovering) }},
		{"a fallback node is down", unsatisfied, "", func(c *testCluster, l []*testNode) { c.takeDown(l[4]) }},
		{"the ring changes during the search", unsatisfied, "", func(c *testCluster, l []*testNode) {
			l[0].coordinator.view = func() *View {
				v := l[0].view()
				if l[0].links[l[4].index].reads.Load() > 0 {
					v.Ring = newRing(c.t, 5, 3)
				}
				return v
			}
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
				list := c.preferenceList(testKey)
				for _, owner := range list[:3] {
					owner.seed(testKey, old)
				}
				tc.prepare(c, list)
				start := time.Now()
				got, err := list[0].coordinator.Get(t.Context(), GetRequest{Key: testKey, Session: written.AdvanceSession(nil, false), Options: oneReplicaOptions()})
				if tc.status == unsatisfied {
					if !errors.Is(err, ErrSessionUnsatisfied) || !got.Object.Missing() {
						t.Fatalf("got %q, %v; want ErrSessionUnsatisfied", joinValues(got.Object), err)
					}
					return
				}
				if err != nil || got.Session.String() != tc.status || joinValues(got.Object) != tc.values || time.Since(start) > time.Second {
					t.Fatalf("got %q, %v, %v after %v; want %q, %s", joinValues(got.Object), got.Session, err, time.Since(start), tc.values, tc.status)
				}
				synctest.Wait()
				if local := joinValues(list[0].object(testKey)); local != tc.values {
					t.Errorf("the local replica has %q after read repair", local)
				}
				for _, other := range list[1:] {
					if calls := list[0].links[other.index].calls.Load(); tc.status == "met" && calls > 0 {
						t.Errorf("node %d received %d calls, although the local replica satisfied the session", other.index, calls)
					}
				}
			})
		})
	}
}

func TestWidenedReadRepairsBeforeResponding(t *testing.T) {
	runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
		list, written := c.preferenceList(testKey), newObject(100, "new")
		list[3].seedHint(list[0], written)
		r := GetRequest{Key: testKey, Session: written.Clock, Options: strictOptions(3)}
		r.RepairBefore = true
		list[1].store.writeErr, list[2].store.writeErr = refusedError(StorageDown), refusedError(StorageDown)
		_, err := list[0].coordinator.Get(t.Context(), r)
		wantUnsatisfied(t, err, "R", 1, 2)
	})
}

func TestSessionDeleteFindsOwnWrite(t *testing.T) {
	runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
		list, written := c.preferenceList(testKey), newObject(100, "new")
		list[2].seed(testKey, written)
		// The last node is no owner, so it forwards the tombstone.
		got, err := list[3].coordinator.Delete(t.Context(), DeleteRequest{Key: testKey, Session: written.Clock, ReturnBody: true, Options: oneReplicaOptions()})
		if err != nil || got.Session != SessionWidened || joinValues(got.Written) != "deleted" || !got.Written.Clock.Descends(written.Clock) {
			t.Fatalf("got %+v, %v; want a tombstone that replaces the session's write", got, err)
		}
	})
}
