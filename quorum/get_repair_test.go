package quorum

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/vclock"
)

// Replicas that are older, newer, concurrent or missing are merged into the result and repaired.
func TestGetRepairs(t *testing.T) {
	old := newObject(9, "old")
	newer := overwrite(old, 10, "new")
	other := newObject(11, "other")
	both, _ := vclock.Merge(newer, other)
	for name, tc := range map[string]struct {
		copies  [3]vclock.Object
		want    string
		repairs uint64
	}{
		"first stale":       {[3]vclock.Object{old, newer, newer}, "new", 1},
		"second stale":      {[3]vclock.Object{newer, old, newer}, "new", 1},
		"concurrent":        {[3]vclock.Object{newer, other, newer}, joinValues(both), 3},
		"first missing":     {[3]vclock.Object{{}, newer, newer}, "new", 1},
		"second missing":    {[3]vclock.Object{newer, {}, newer}, "new", 1},
		"only last has any": {[3]vclock.Object{{}, {}, other}, "other", 2},
		"all differ":        {[3]vclock.Object{old, newer, other}, joinValues(both), 3},
		"all missing":       {[3]vclock.Object{}, "", 0},
	} {
		for _, before := range []bool{false, true} {
			runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
				c.seedAll(tc.copies[:]...)
				o := strictOptions(3)
				o.R, o.RepairBefore = LevelAll, before
				res, err := c.nodes[0].get(o)
				if err != nil || joinValues(res.Object) != tc.want {
					t.Errorf("%s: %q, %v", name, joinValues(res.Object), err)
				}
				if !before {
					synctest.Wait()
				}
				mints := 0
				for i, n := range c.nodes {
					if !n.object(testKey).Equal(res.Object) {
						t.Errorf("%s, before=%v: node %d has %q", name, before, i, joinValues(n.object(testKey)))
					}
					mints += n.store.mints
				}
				s := c.nodes[0].coordinator.Stats()
				if s.ReadRepairs != tc.repairs || (s.Mismatches > 0) != (tc.repairs > 0) || mints != 0 {
					t.Errorf("%s, before=%v: %d dots, %+v", name, before, mints, s)
				}
			})
		}
	}
}

// Read repair does not delay the response by default. With RepairBefore, the read waits until R
// replicas have the result.
func TestGetRepairBefore(t *testing.T) {
	old := newObject(9, "old")
	newer := overwrite(old, 10, "new")
	for _, before := range []bool{false, true} {
		runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
			// Only the coordinator has the new value, as after a write that failed its quorum.
			c.seedAll(newer, old, old)
			c.nodes[1].store.fsync = 10 * time.Millisecond
			c.nodes[0].links[2].unresponsive = true
			o := strictOptions(3)
			o.RepairBefore = before
			start := time.Now()
			res, err := c.nodes[0].get(o)
			elapsed, want := time.Since(start), time.Duration(0)
			if before {
				want = 10 * time.Millisecond
			}
			if err != nil || joinValues(res.Object) != "new" || elapsed != want {
				t.Errorf("before=%v: %q, %v after %v", before, joinValues(res.Object), err, elapsed)
			}
			if before && !c.nodes[1].object(testKey).Equal(newer) {
				t.Error("responded before R replicas had the value")
			}
			c.nodes[0].coordinator.Close()
			if !c.nodes[1].object(testKey).Equal(newer) {
				t.Errorf("before=%v: never repaired", before)
			}
		})
	}
}

// If a blocking repair fails, another owner takes the replica's place, or the read fails its
// quorum.
func TestGetRepairBeforeFails(t *testing.T) {
	old := newObject(9, "old")
	newer := overwrite(old, 10, "new")
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		c.seedAll(newer, old, old)
		c.nodes[1].store.writeErr = refusedError(StorageDown)
		o := strictOptions(3)
		o.RepairBefore = true
		res, err := c.nodes[0].get(o)
		if err != nil || joinValues(res.Object) != "new" || !c.nodes[2].object(testKey).Equal(newer) {
			t.Errorf("%q, %v", joinValues(res.Object), err)
		}
		c.nodes[2].store.writeErr = refusedError(StorageDown)
		c.nodes[0].seed(testKey, overwrite(newer, 11, "newest"))
		_, err = c.nodes[0].get(o)
		wantUnsatisfied(t, err, "R", 1, 2)
		if s := c.nodes[0].coordinator.Stats(); s.RepairsFailed == 0 {
			t.Errorf("%+v", s)
		}
	})
}

// A corrupt replica has no vote, and is repaired from the other replicas.
func TestGetCorrupt(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		o := newObject(9, "v")
		c.seedAll(vclock.Object{}, o, o)
		c.nodes[0].store.readErr = refusedError(Corrupt)
		res, err := c.nodes[0].get(strictOptions(3))
		if err != nil || joinValues(res.Object) != "v" || res.Receipt.Replicas != 2 {
			t.Errorf("%+v, %v", res, err)
		}
		synctest.Wait()
		if !c.nodes[0].object(testKey).Equal(o) {
			t.Error("not repaired")
		}
		c.nodes[1].store.readErr = refusedError(Corrupt)
		_, err = c.nodes[0].get(strictOptions(3))
		wantUnsatisfied(t, err, "R", 1, 2)
	})
}

// Replies that arrive after the response are still merged, and cause read repairs.
func TestGetLateRepliesCauseRepair(t *testing.T) {
	old := newObject(9, "old")
	newer := overwrite(old, 10, "new")
	for name, replicas := range map[string][3]vclock.Object{
		"late is stale":   {newer, old, newer},
		"late is newer":   {old, newer, old},
		"late is missing": {newer, {}, newer},
	} {
		runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
			c.seedAll(replicas[:]...)
			c.nodes[0].links[1].delay = 200 * time.Millisecond // much longer than the hedge delay
			res, err := c.nodes[0].get(strictOptions(3))
			if err != nil || !res.Object.Equal(replicas[0]) {
				t.Errorf("%s: %q, %v", name, joinValues(res.Object), err)
			}
			time.Sleep(700 * time.Millisecond)
			for i, n := range c.nodes {
				if !n.object(testKey).Equal(newer) {
					t.Errorf("%s: node %d has %q", name, i, joinValues(n.object(testKey)))
				}
			}
		})
	}
}

// Repairs beyond MaxFollowUps are dropped and counted.
func TestFollowUpsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 3, Config{MaxFollowUps: 1})
		c.seedAll(newObject(9, "v"))
		c.nodes[1].store.fsync, c.nodes[2].store.fsync = time.Second, time.Second
		o := strictOptions(3)
		o.R = LevelAll
		if _, err := c.nodes[0].get(o); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if s := c.nodes[0].coordinator.Stats(); s.FollowUps != 1 || s.ReadRepairs != 1 || s.RepairsDropped != 1 {
			t.Errorf("%+v", s)
		}
		c.close()
		if _, err := c.nodes[0].get(o); !errors.Is(err, ErrClosed) {
			t.Error(err)
		}
	})
}
