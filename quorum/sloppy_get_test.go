package quorum

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/vclock"
)

// While owners are unavailable, a read on any node finds the new writes on the fallback nodes.
func TestPaperSloppyGet(t *testing.T) {
	for how, f := range failureModes {
		for k := 1; k <= 3; k++ {
			runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
				c.isIdle = true
				owners := c.preferenceList(testKey)
				for _, o := range owners {
					o.seed(testKey, newObject(9, "old"))
				}
				for _, g := range owners[:k] {
					f.apply(c, g)
					if g.store.writeErr != nil {
						g.store.readErr = refusedError(StorageDown)
					}
				}
				o := sloppyOptions(3)
				r := newPutRequest("v", o, newObject(9, "old").Clock)
				put, err := owners[4].coordinator.Put(context.Background(), r)
				if err != nil {
					t.Fatalf("%s, %d: %v", how, k, err)
				}
				time.Sleep(20 * time.Second)
				for i, n := range owners {
					if i < k {
						continue // this node is unavailable
					}
					res, err := n.get(o)
					if err != nil || joinValues(res.Object) != "v" || res.Receipt.Replicas != 2 {
						t.Errorf("%s, %d, through %d: %q, %+v, %v; the put: %+v", how, k, i, joinValues(res.Object), res.Receipt, err, put.Receipt)
					}
					o := o
					o.R = LevelAll
					if k < 3 {
						if res, err = n.get(o); err != nil || res.Receipt != (Receipt{Replicas: 3, Primaries: 3 - k, Fallbacks: k, N: 3, Ring: 7}) {
							t.Errorf("%s, %d, through %d: %+v, %v", how, k, i, res.Receipt, err)
						}
					}
					o.PR = 1
					if _, err = n.get(o); k == 3 && err == nil {
						t.Errorf("%s: a fallback counted as a primary", how)
					}
					o.R, o.PR = 1, Level(4-k)
					if _, err = n.get(o); how != "unresponsive" {
						wantUnsatisfied(t, err, "PR", 3-k, 4-k)
					}
				}
				synctest.Wait()
				for _, n := range c.nodes {
					if len(n.hintedOwners(testKey)) > 1 {
						t.Errorf("node %d keeps hints for %v", n.index, n.hintedOwners(testKey))
					}
				}
			})
		}
	}
}

// Fallback nodes without a hint never make a read return "not found", regardless of R.
func TestNoFalseNotFound(t *testing.T) {
	runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
		owners := c.preferenceList(testKey)
		n := owners[4]
		c.takeDown(owners[1], owners[2])
		for _, nfok := range []bool{true, false} {
			o := sloppyOptions(3)
			o.NotFoundOK = nfok
			_, err := n.get(o)
			if e, ok := errors.AsType[*UnsatisfiedError](err); !ok || e.Level != "R" || e.Receipt.Fallbacks != 2 || e.Receipt.Primaries != 1 {
				t.Errorf("%v", err)
			}
		}
		o := sloppyOptions(3)
		o.R = 1
		if res, err := n.get(o); err != nil || !res.Object.Missing() {
			t.Errorf("one owner that looked is enough for r=1: %v", err)
		}
		// A value that only a fallback node has is found, even though the available owner lacks it.
		owners[3].store.records[recordKey(owners[1].uuid(), testKey.Name())] = vclock.Record{Object: newObject(9, "v")}
		res, err := n.get(sloppyOptions(3))
		if err != nil || joinValues(res.Object) != "v" || res.Receipt != (Receipt{Replicas: 2, Primaries: 1, Fallbacks: 1, N: 3, Ring: 7, Stale: 1}) {
			t.Errorf("%q, %+v, %v", joinValues(res.Object), res.Receipt, err)
		}
		synctest.Wait()
		if owners[0].object(testKey).Missing() {
			t.Error("the available owner was not repaired")
		}
		if !owners[4].hint(owners[1], testKey).Missing() || !owners[4].hint(owners[2], testKey).Missing() {
			t.Error("a fallback was repaired")
		}
	})
	// An owner's late "not found" does not hide the value on a fallback node.
	runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
		owners := c.preferenceList(testKey)
		owners[3].store.records[recordKey(owners[1].uuid(), testKey.Name())] = vclock.Record{Object: newObject(9, "v")}
		n := owners[0]
		n.links[owners[1].index].delay, n.links[owners[2].index].delay = 300*time.Millisecond, 310*time.Millisecond
		o := sloppyOptions(3)
		o.R, o.PR = LevelAll, LevelAll
		res, err := n.get(o)
		if err != nil || joinValues(res.Object) != "v" || res.Receipt.Primaries != 3 {
			t.Errorf("%q, %+v, %v", joinValues(res.Object), res.Receipt, err)
		}
		time.Sleep(time.Second)
		for _, n := range owners[:3] {
			if n.object(testKey).Missing() {
				t.Errorf("owner %d was not repaired", n.index)
			}
		}
	})
}

// With notfound_ok=false, a fallback's value counts even if its owner has replied "not found".
func TestFallbackValueCountsIfOwnerLacksKey(t *testing.T) {
	runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
		owners := c.preferenceList(testKey)
		v := newObject(9, "v")
		owners[0].seed(testKey, v)
		for _, o := range owners[1:3] {
			owners[3].store.records[recordKey(o.uuid(), testKey.Name())] = vclock.Record{Object: v}
		}
		n := owners[0]
		n.links[owners[1].index].delay, n.links[owners[2].index].delay = 300*time.Millisecond, 310*time.Millisecond
		n.links[owners[3].index].delay = 150 * time.Millisecond
		o := sloppyOptions(3)
		o.NotFoundOK = false
		start := time.Now()
		res, err := n.get(o)
		if err != nil || time.Since(start) != 400*time.Millisecond || res.Receipt.Fallbacks != 1 || res.Receipt.Primaries != 2 {
			t.Errorf("%+v, %v after %v", res.Receipt, err, time.Since(start))
		}
		time.Sleep(time.Second)
	})
}

// Fallback nodes are read only as far as the quorums need them, and never without Sloppy.
func TestFallbacksAreReadOnlyWhenNeeded(t *testing.T) {
	for name, tc := range map[string]struct {
		down   int // number of unavailable owners
		change func(*Options)
		want   uint64
	}{
		"all owners are up":    {0, func(o *Options) { o.R = LevelAll }, 0},
		"enough owners are up": {1, func(*Options) {}, 0},
		"one more is needed":   {2, func(*Options) {}, 1},
		"all are needed":       {2, func(o *Options) { o.R = LevelAll }, 2},
		"strict":               {2, func(o *Options) { o.Sloppy = false }, 0},
		"no help toward PR":    {2, func(o *Options) { o.R, o.PR = 1, 2 }, 0},
		"one of one":           {2, func(o *Options) { o.R = 1 }, 0},
		"the rest of r is PR":  {1, func(o *Options) { o.R, o.PR = 3, 2 }, 1},
	} {
		for how, f := range failureModes {
			if how == "unresponsive" {
				continue // the result would depend on timing
			}
			runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
				owners := c.preferenceList(testKey)
				for _, o := range owners[:3] {
					o.seed(testKey, newObject(9, "v"))
				}
				for _, g := range owners[:tc.down] {
					f.apply(c, g)
					g.store.readErr = g.store.writeErr
				}
				o := sloppyOptions(3)
				tc.change(&o)
				_, _ = owners[4].get(o)
				synctest.Wait()
				if s := owners[4].coordinator.Stats(); s.FallbackReads != tc.want {
					t.Errorf("%s, %s: %d fallbacks were read, want %d", name, how, s.FallbackReads, tc.want)
				}
			})
		}
	}
}

// A slow owner is first replaced by another owner. Fallback nodes are used only when the remaining
// owners are unresponsive.
func TestHedgeToFallback(t *testing.T) {
	runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
		owners := c.preferenceList(testKey)
		for _, o := range owners[:3] {
			o.seed(testKey, newObject(9, "v"))
		}
		n := owners[0]
		c.makeUnresponsive(owners[1])
		start := time.Now()
		res, err := n.get(sloppyOptions(3))
		if err != nil || res.Receipt.Primaries != 2 || time.Since(start) != unknownHedgeDelay {
			t.Errorf("%+v, %v after %v", res.Receipt, err, time.Since(start))
		}
		c.makeUnresponsive(owners[2])
		start = time.Now()
		res, err = n.get(sloppyOptions(3))
		if err != nil || res.Receipt.Fallbacks != 1 || joinValues(res.Object) != "v" || time.Since(start) > 350*time.Millisecond+ownerPatience {
			t.Errorf("%+v, %v after %v", res.Receipt, err, time.Since(start))
		}
		// A failed fallback node is replaced by the next.
		owners[3].store.readErr = refusedError(Busy)
		if res, err = n.get(sloppyOptions(3)); err != nil || res.Receipt.Fallbacks != 1 {
			t.Errorf("%+v, %v", res.Receipt, err)
		}
	})
}

// A recovering replica counts as a failed slot, and is repaired.
func TestRecoveringReplica(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		runCluster(t, nodes, 3, func(t *testing.T, c *testCluster) {
			owners := c.preferenceList(testKey)
			for _, o := range owners[1:3] {
				o.seed(testKey, newObject(9, "v"))
			}
			owners[0].store.readErr = refusedError(Recovering)
			for _, n := range owners[:2] {
				res, err := n.get(sloppyOptions(3))
				if err != nil || joinValues(res.Object) != "v" || res.Receipt.Replicas != 2 || res.Receipt.Primaries != 2 {
					t.Errorf("%q, %+v, %v", joinValues(res.Object), res.Receipt, err)
				}
			}
			synctest.Wait()
			if owners[0].object(testKey).Missing() {
				t.Error("not repaired")
			}
			o := sloppyOptions(3)
			o.R = LevelAll
			res, err := owners[1].get(o)
			if nodes == 3 {
				wantUnsatisfied(t, err, "R", 2, 3)
			} else if err != nil || res.Receipt.Fallbacks != 1 {
				t.Errorf("%+v, %v", res.Receipt, err)
			}
			o.R, o.PR = 1, LevelAll
			_, err = owners[1].get(o)
			wantUnsatisfied(t, err, "PR", 2, 3)
		})
	}
}

// RepairBefore waits for the repair of owners, and does not repair fallback nodes.
func TestRepairBeforeWithFallbacks(t *testing.T) {
	runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
		owners := c.preferenceList(testKey)
		old := newObject(9, "old")
		newer := overwrite(old, 10, "new")
		owners[0].seed(testKey, old)
		owners[1].seed(testKey, old)
		owners[3].store.records[recordKey(owners[2].uuid(), testKey.Name())] = vclock.Record{Object: newer}
		owners[0].store.fsync, owners[1].store.fsync = 10*time.Millisecond, 10*time.Millisecond
		c.takeDown(owners[2])
		o := sloppyOptions(3)
		o.R, o.RepairBefore = LevelAll, true
		start := time.Now()
		res, err := owners[4].get(o)
		if err != nil || joinValues(res.Object) != "new" || time.Since(start) != 10*time.Millisecond {
			t.Errorf("%q, %v after %v", joinValues(res.Object), err, time.Since(start))
		}
		if !owners[0].object(testKey).Equal(newer) || !owners[1].object(testKey).Equal(newer) {
			t.Error("responded before the owners had the value")
		}
		if s := owners[4].coordinator.Stats(); s.ReadRepairs != 2 {
			t.Errorf("%+v", s)
		}
	})
}

// A fallback's value that arrives after the response is still written to the owners.
func TestLateFallbackReplyRepairsOwners(t *testing.T) {
	runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
		owners := c.preferenceList(testKey)
		old := newObject(9, "old")
		newer := overwrite(old, 10, "new")
		for _, o := range owners[:3] {
			o.seed(testKey, old)
		}
		owners[3].store.records[recordKey(owners[2].uuid(), testKey.Name())] = vclock.Record{Object: newer}
		n := owners[0]
		n.links[owners[2].index].delay = 300 * time.Millisecond
		n.links[owners[3].index].delay = 400 * time.Millisecond
		o := sloppyOptions(3)
		o.R = LevelAll
		if res, err := n.get(o); err != nil || joinValues(res.Object) != "old" {
			t.Errorf("%q, %v", joinValues(res.Object), err)
		}
		time.Sleep(3 * time.Second)
		for _, n := range owners[:3] {
			if !n.object(testKey).Equal(newer) {
				t.Errorf("owner %d has %q", n.index, joinValues(n.object(testKey)))
			}
		}
	})
}
