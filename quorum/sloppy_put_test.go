package quorum

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/vclock"
)

func sloppyOptions(n int) Options {
	o := strictOptions(n)
	o.Sloppy = true
	return o
}

// failureModes lists the ways in which an owner can be unavailable, and the delay that each of them
// causes for a put.
var failureModes = map[string]struct {
	apply func(c *testCluster, gone *testNode)
	took  time.Duration
}{
	"down":               {func(c *testCluster, n *testNode) { c.takeDown(n) }, 0},
	"unnoticed":          {func(c *testCluster, n *testNode) { c.takeDown(n); c.setGossip(n, true) }, 0},
	"unresponsive":       {func(c *testCluster, n *testNode) { c.makeUnresponsive(n) }, 250 * time.Millisecond},
	"down, unresponsive": {func(c *testCluster, n *testNode) { c.makeUnresponsive(n); c.setGossip(n, false) }, 0},
	"read-only":          {func(c *testCluster, n *testNode) { n.store.writeErr = refusedError(StorageDown) }, 0},
	"busy":               {func(c *testCluster, n *testNode) { n.store.writeErr = refusedError(Busy) }, 0},
	"other ring":         {func(c *testCluster, n *testNode) { n.store.writeErr = refusedError(WrongRing) }, 0},
}

// setGossip sets whether gossip reports a node as up, regardless of its real state.
func (c *testCluster) setGossip(of *testNode, alive bool) {
	for _, n := range c.nodes {
		n.alive[of.index] = alive
	}
}

// checkHints checks that at least one fallback node has the hint for each owner in gone, and that
// no node has hints for two owners.
func checkHints(t *testing.T, c *testCluster, gone []*testNode, want vclock.Object) {
	t.Helper()
	for _, n := range c.nodes {
		if len(n.hintedOwners(testKey)) > 1 {
			t.Errorf("node %d keeps hints for %v", n.index, n.hintedOwners(testKey))
		}
	}
	for _, g := range gone {
		if !slices.ContainsFunc(c.nodes, func(n *testNode) bool { return n.hint(g, testKey).Equal(want) }) {
			t.Errorf("no node has the hint for node %d", g.index)
		}
	}
}

// Dynamo §4.6: for each unavailable owner, the next node in the preference list stores a hint,
// which counts towards the quorum.
func TestPaperSloppyPut(t *testing.T) {
	for how, f := range failureModes {
		for k := range 3 {
			t.Run(fmt.Sprintf("%d %s", k, how), func(t *testing.T) {
				runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
					owners := c.preferenceList(testKey)
					gone := owners[1 : 1+k]
					for _, g := range gone {
						f.apply(c, g)
					}
					o := sloppyOptions(3)
					o.W = LevelAll
					start := time.Now()
					res, err := owners[0].put("v", o)
					want := Receipt{Replicas: 3, Primaries: 3 - k, Fallbacks: k, Durable: 3, N: 3, Ring: 7}
					if err != nil || res.Receipt != want {
						t.Errorf("%+v, %v", res.Receipt, err)
					}
					took := f.took
					if took > 0 { // An owner that is only silent may still complete the quorum.
						took += ownerPatience
					}
					if elapsed := time.Since(start); elapsed != took && k > 0 {
						t.Errorf("took %v", elapsed)
					}
					checkHints(t, c, gone, res.Object)
					time.Sleep(20 * time.Second)
					checkHints(t, c, gone, res.Object)
					if m := c.takeMissed(); len(m) != 0 {
						t.Errorf("missed %v", m)
					}
					if s := owners[0].coordinator.Stats(); s.HintsSent != uint64(k) || s.HintsRefused != 0 {
						t.Errorf("%+v", s)
					}
				})
			})
		}
	}
}

// If no owner is available, a fallback node coordinates the put, regardless of which node received
// it.
func TestFallbackCoordinatesPut(t *testing.T) {
	for how, f := range failureModes {
		for from := range 5 {
			t.Run(fmt.Sprintf("%s, through %d", how, from), func(t *testing.T) {
				runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
					owners := c.preferenceList(testKey)
					c.isIdle = true
					gone := owners[:3]
					for _, g := range gone {
						f.apply(c, g)
					}
					n := owners[from]
					if from < 3 {
						n.store.writeErr = refusedError(StorageDown)
					}
					r := newPutRequest("v", sloppyOptions(3), nil)
					r.ReturnBody = true
					res, err := n.coordinator.Put(context.Background(), r)
					if err != nil || res.Receipt != (Receipt{Replicas: 2, Fallbacks: 2, Durable: 2, N: 3, Ring: 7}) {
						t.Fatalf("%+v, %v", res.Receipt, err)
					}
					time.Sleep(20 * time.Second)
					if owners[3].store.mints+owners[4].store.mints != 1 || len(owners[3].hintedOwners(testKey)) != 1 || len(owners[4].hintedOwners(testKey)) != 1 {
						t.Errorf("minted %d and %d times, hints for %v and %v", owners[3].store.mints, owners[4].store.mints,
							owners[3].hintedOwners(testKey), owners[4].hintedOwners(testKey))
					}
					got := slices.Concat(owners[3].hintedOwners(testKey), owners[4].hintedOwners(testKey), c.takeMissed())
					slices.Sort(got)
					want := []int{owners[0].index, owners[1].index, owners[2].index}
					slices.Sort(want)
					if !slices.Equal(got, want) {
						t.Errorf("kept for or missed by %v, want %v", got, want)
					}
					var mints, missed uint64
					for _, n := range c.nodes {
						s := n.coordinator.Stats()
						mints, missed = mints+s.FallbackMints, missed+s.Missed
					}
					if mints != 1 || missed != 1 {
						t.Errorf("%d fallback mints, %d missed", mints, missed)
					}
				})
			})
		}
	}
}

// A fallback node coordinates a put only if the put is sloppy, has no PW, and was forwarded to it
// as a fallback.
func TestFallbackRefusesToCoordinate(t *testing.T) {
	for name, change := range map[string]func(*Options){
		"strict": func(o *Options) { o.Sloppy = false },
		"pw":     func(o *Options) { o.PW = 1 },
	} {
		runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
			owners := c.preferenceList(testKey)
			c.takeDown(owners[:3]...)
			o := sloppyOptions(3)
			change(&o)
			_, err := owners[3].put("v", o)
			if e, ok := errors.AsType[*UnsatisfiedError](err); !ok || e.Got != 0 || owners[3].store.mints+owners[4].store.mints != 0 {
				t.Errorf("%s: %v", name, err)
			}
			_, err = owners[4].coordinator.Coordinate(context.Background(), newPutRequest("v", o, nil), true)
			if e, ok := errors.AsType[*RefusedError](err); !ok || e.Reason != WrongRing {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
	runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
		owners := c.preferenceList(testKey)
		_, err := owners[4].coordinator.Coordinate(context.Background(), newPutRequest("v", sloppyOptions(3), nil), false)
		if e, ok := errors.AsType[*RefusedError](err); !ok || e.Reason != WrongRing {
			t.Error(err)
		}
		// A fallback node that cannot store the hint forwards the put to the next one.
		c.takeDown(owners[:3]...)
		owners[3].store.hintErr = refusedError(HintsFull)
		o := sloppyOptions(3)
		o.W, o.DW = 1, 1
		if _, err := owners[3].put("v", o); err != nil || owners[4].store.mints != 1 {
			t.Error(err)
		}
		owners[4].store.hintErr = refusedError(HintsFull)
		_, err = owners[3].put("w", o)
		if e := wantUnsatisfied(t, err, "DW", 0, 1); e.Written != true || len(e.Causes) != 5 {
			t.Errorf("%+v", e) // the outcome on the unreachable owners is unknown
		}
	})
}

// A coordinating fallback node stores the hint for an owner that is down rather than for one that
// is up. A node that owns the key always coordinates as an owner.
func TestFallbackReplacesOwnerThatIsDown(t *testing.T) {
	runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
		owners := c.preferenceList(testKey)
		c.takeDown(owners[1])
		res, err := owners[3].coordinator.Coordinate(context.Background(), newPutRequest("v", sloppyOptions(3), nil), true)
		if err != nil || !slices.Equal(owners[3].hintedOwners(testKey), []int{owners[1].index}) || res.Receipt.Primaries < 1 {
			t.Errorf("%v, %+v, %v", owners[3].hintedOwners(testKey), res, err)
		}
		synctest.Wait()
		if owners[0].object(testKey).Missing() || owners[2].object(testKey).Missing() {
			t.Error("an available owner did not get the write")
		}
		_, err = owners[0].coordinator.Coordinate(context.Background(), newPutRequest("v", sloppyOptions(3), nil), true)
		if err != nil || owners[0].store.mints != 1 {
			t.Error(err)
		}
	})
}

// Hints do not count towards PW, and each node votes only once.
func TestHintsCountOnce(t *testing.T) {
	runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
		owners := c.preferenceList(testKey)
		c.takeDown(owners[1])
		o := sloppyOptions(3)
		o.PW = LevelAll
		_, err := owners[0].put("v", o)
		if e := wantUnsatisfied(t, err, "PW", 2, 3); e.Receipt.Fallbacks != 1 || !e.Written {
			t.Errorf("%+v", e)
		}
		checkHints(t, c, owners[1:2], owners[0].object(testKey))
		c.takeDown(owners[2])
		o.PW = LevelQuorum
		_, err = owners[0].put("v", o)
		wantUnsatisfied(t, err, "PW", 1, 2)
		o.PW = 1
		if _, err = owners[0].put("v", o); err != nil {
			t.Error(err)
		}
	})
	runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
		owners := c.preferenceList(testKey)
		c.takeDown(owners[1:3]...)
		o := sloppyOptions(3)
		o.W = LevelAll
		_, err := owners[0].put("v", o)
		if e := wantUnsatisfied(t, err, "W", 2, 3); e.Receipt.Fallbacks != 1 {
			t.Errorf("%+v", e)
		}
		synctest.Wait()
		if got := slices.Concat(owners[3].hintedOwners(testKey), c.takeMissed()); len(got) != 2 || got[0] == got[1] {
			t.Errorf("kept and missed: %v", got)
		}
		o.NodeConfirms, o.W = 3, 1
		_, err = owners[0].put("v", o)
		wantUnsatisfied(t, err, "node_confirms", 2, 3)
	})
}

// With a strict quorum, hints are stored but do not count.
func TestStrictHints(t *testing.T) {
	for how, f := range failureModes {
		t.Run(how, func(t *testing.T) {
			runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
				owners := c.preferenceList(testKey)
				for _, g := range owners[1:3] {
					f.apply(c, g)
				}
				o := strictOptions(3)
				o.Timeout = time.Second
				res, err := owners[0].put("v", o)
				if how == "unresponsive" {
					if !errors.Is(err, ErrTimeout) {
						t.Error(err)
					}
				} else {
					wantUnsatisfied(t, err, "DW", 1, 2)
				}
				if res.Receipt != (Receipt{Replicas: 1, Primaries: 1, Durable: 1, N: 3, Ring: 7}) {
					t.Errorf("%+v", res.Receipt)
				}
				time.Sleep(20 * time.Second)
				checkHints(t, c, owners[1:3], owners[0].object(testKey))
				if m := c.takeMissed(); len(m) != 0 {
					t.Errorf("missed %v", m)
				}
			})
		})
	}
}

// An owner that fails after the response still gets a hint.
func TestLateFailuresLeadToHints(t *testing.T) {
	for name, fail := range map[string]func(c *testCluster, from, n *testNode){
		"refused late": func(c *testCluster, from, n *testNode) {
			from.links[n.index].delay, n.store.writeErr = 100*time.Millisecond, refusedError(StorageDown)
		},
		"unresponsive": func(c *testCluster, _, n *testNode) { c.makeUnresponsive(n) },
	} {
		for _, strict := range []bool{false, true} {
			runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
				owners := c.preferenceList(testKey)
				fail(c, owners[0], owners[2])
				o := sloppyOptions(3)
				o.Sloppy = !strict
				start := time.Now()
				res, err := owners[0].put("v", o)
				if err != nil || time.Since(start) != 0 || res.Receipt.Primaries != 2 {
					t.Errorf("%s: %+v, %v", name, res, err)
				}
				if len(owners[3].hintedOwners(testKey)) != 0 {
					t.Errorf("%s: too early", name)
				}
				time.Sleep(300 * time.Millisecond)
				if !owners[3].hint(owners[2], testKey).Equal(res.Object) {
					t.Errorf("%s, strict=%v: no hint after the response", name, strict)
				}
				time.Sleep(20 * time.Second)
				if m := c.takeMissed(); len(m) != 0 || len(owners[4].hintedOwners(testKey)) != 0 {
					t.Errorf("%s: missed %v, the second fallback has %v", name, m, owners[4].hintedOwners(testKey))
				}
			})
		}
	}
}

// An owner is reported to Config.Missed exactly if no node has stored its hint.
func TestMissed(t *testing.T) {
	for name, tc := range map[string]struct {
		nodes int
		fail  func(c *testCluster, owners []*testNode)
		want  int // number of owners that are reported
		after time.Duration
	}{
		"no fallbacks, refused":      {3, func(c *testCluster, owners []*testNode) { c.takeDown(owners[2]) }, 1, 0},
		"no fallbacks, unresponsive": {3, func(c *testCluster, owners []*testNode) { c.makeUnresponsive(owners[2]) }, 1, 11 * time.Second},
		"fallbacks are full": {5, func(c *testCluster, owners []*testNode) {
			c.takeDown(owners[2])
			owners[3].store.hintErr, owners[4].store.hintErr = refusedError(HintsFull), refusedError(HintsFull)
		}, 1, 0},
		"first fallback is full": {5, func(c *testCluster, owners []*testNode) {
			c.takeDown(owners[2])
			owners[3].store.hintErr = refusedError(HintsFull)
		}, 0, 0},
		"first fallback is unresponsive": {5, func(c *testCluster, owners []*testNode) {
			c.takeDown(owners[2])
			c.makeUnresponsive(owners[3])
		}, 0, 11 * time.Second},
		"all unresponsive":              {5, func(c *testCluster, owners []*testNode) { c.makeUnresponsive(owners[2:]...) }, 1, 11 * time.Second},
		"fallbacks down":                {5, func(c *testCluster, owners []*testNode) { c.takeDown(owners[2:]...) }, 1, 0},
		"too large for an owner":        {5, func(c *testCluster, owners []*testNode) { owners[2].store.writeErr = refusedError(TooLarge) }, 1, 0},
		"two owners down, one fallback": {4, func(c *testCluster, owners []*testNode) { c.takeDown(owners[1:3]...) }, 1, 0},
		"owner is slow": {3, func(c *testCluster, owners []*testNode) {
			owners[0].links[owners[2].index].delay = 900 * time.Millisecond
		}, 0, 11 * time.Second},
		"no failures":        {5, func(c *testCluster, owners []*testNode) {}, 0, 11 * time.Second},
		"local commit fails": {3, func(c *testCluster, owners []*testNode) { owners[0].store.failCommit = refusedError(StorageDown) }, 1, 0},
	} {
		for _, strict := range []bool{false, true} {
			runCluster(t, tc.nodes, 3, func(t *testing.T, c *testCluster) {
				owners := c.preferenceList(testKey)
				tc.fail(c, owners)
				o := sloppyOptions(3)
				o.W, o.DW, o.Sloppy = 1, 1, !strict
				if _, err := owners[0].put("v", o); err != nil {
					t.Errorf("%s: %v", name, err)
				}
				time.Sleep(tc.after)
				synctest.Wait()
				if got := c.takeMissed(); len(got) != tc.want {
					t.Errorf("%s, strict=%v: missed %v, want %d", name, strict, got, tc.want)
				}
				time.Sleep(20 * time.Second)
				if got := c.takeMissed(); len(got) != 0 {
					t.Errorf("%s, strict=%v: missed %v later", name, strict, got)
				}
			})
		}
	}
}

// Config.Missed starts an anti-entropy session. Before the local commit, that session would find
// that neither owner has the write, and would consider them in sync.
func TestMissedIsReportedAfterLocalCommit(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		owners := c.preferenceList(testKey)
		c.takeDown(owners[2])
		owners[0].store.fsync = 100 * time.Millisecond
		o := sloppyOptions(3)
		o.W, o.DW = 1, 1
		if _, err := owners[0].put("v", o); err != nil {
			t.Fatal(err)
		}
		if got := c.takeMissed(); len(got) != 0 {
			t.Errorf("missed %v before the local commit", got)
		}
		time.Sleep(200 * time.Millisecond)
		synctest.Wait()
		if got := c.takeMissed(); len(got) != 1 {
			t.Errorf("missed %v, want one owner", got)
		}
	})
}

// An unresponsive fallback node is replaced like an owner, both before and after the response.
func TestUnresponsiveFallbackIsReplaced(t *testing.T) {
	runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
		owners := c.preferenceList(testKey)
		c.makeUnresponsive(owners[2], owners[3])
		o := sloppyOptions(3)
		o.W = LevelAll
		start := time.Now()
		res, err := owners[0].put("v", o)
		if err != nil || time.Since(start) != outvotedWait || res.Receipt.Fallbacks != 1 {
			t.Errorf("%+v, %v after %v", res.Receipt, err, time.Since(start))
		}
	})
	runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
		owners := c.preferenceList(testKey)
		owners[0].store.fsync, owners[0].store.failCommit = 400*time.Millisecond, refusedError(StorageDown)
		c.makeUnresponsive(owners[3])
		if _, err := owners[0].put("v", sloppyOptions(3)); err != nil {
			t.Error(err)
		}
		time.Sleep(700 * time.Millisecond)
		if owners[4].hint(owners[0], testKey).Missing() {
			t.Error("no hint was stored after the local commit failed")
		}
	})
}

// An owner that replies after its fallback still counts as a primary.
func TestOwnerAfterFallback(t *testing.T) {
	runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
		owners := c.preferenceList(testKey)
		// The delay is longer than a failing put would wait.
		owners[0].links[owners[2].index].delay = 700 * time.Millisecond
		o := sloppyOptions(3)
		o.W, o.PW = LevelAll, LevelAll
		start := time.Now()
		res, err := owners[0].put("v", o)
		want := Receipt{Replicas: 3, Primaries: 3, Durable: 3, N: 3, Ring: 7}
		if err != nil || time.Since(start) != 700*time.Millisecond || res.Receipt != want {
			t.Errorf("%+v, %v after %v", res.Receipt, err, time.Since(start))
		}
		if len(owners[3].hintedOwners(testKey)) != 1 {
			t.Error("the fallback was not asked")
		}
		time.Sleep(latencyMaxAge + time.Second) // the coordinator forgets that the owner was slow
		o.PW = 0
		start = time.Now()
		if res, err = owners[0].put("w", o); err != nil || time.Since(start) != 700*time.Millisecond || res.Receipt != want {
			t.Errorf("%+v, %v after %v", res.Receipt, err, time.Since(start))
		}
		// With a short timeout, the fallback node is contacted sooner, but does not outvote the owner.
		o.Timeout = 100 * time.Millisecond
		start = time.Now()
		if res, err = owners[0].put("x", o); !errors.Is(err, ErrTimeout) || res.Receipt.Fallbacks != 1 {
			t.Errorf("%+v, %v after %v", res.Receipt, err, time.Since(start))
		}
	})
}

// If all disks are slow, hints would only add to their load. Hints are therefore sent for
// unresponsive owners, and not for slow ones.
func TestSlowDisksGetNoHints(t *testing.T) {
	for _, fsync := range []time.Duration{260, 400, 700, 900} {
		t.Run(fmt.Sprint(int(fsync), " ms"), func(t *testing.T) {
			runCluster(t, 7, 3, func(t *testing.T, c *testCluster) {
				for _, n := range c.nodes {
					n.store.fsync = fsync * time.Millisecond
				}
				owners := c.preferenceList(testKey)
				for range 20 {
					if _, err := owners[0].put("v", sloppyOptions(3)); err != nil {
						t.Error(err)
					}
				}
				if s := owners[0].coordinator.Stats(); s.HintsSent > 6 {
					t.Errorf("%d hints for 20 puts", s.HintsSent)
				}
				// An owner that becomes unresponsive is still detected, and sooner once its slow
				// writes have been forgotten.
				c.makeUnresponsive(owners[1:3]...)
				for _, n := range owners[3:5] {
					n.store.fsync = 0
				}
				for _, most := range []time.Duration{time.Second, outvotedWait} {
					owners[0].store.fsync = 0
					start := time.Now()
					if _, err := owners[0].put("v", sloppyOptions(3)); err != nil || time.Since(start) > most {
						t.Errorf("%v after %v, want it within %v", err, time.Since(start), most)
					}
					time.Sleep(latencyMaxAge + time.Second)
				}
			})
		})
	}
}

// Gossip may be wrong, so an owner that is reported as down is still contacted if no fallback node
// can replace it.
func TestOwnerWronglyReportedDown(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		for _, n := range c.nodes[1:] {
			c.setGossip(n, false)
		}
		o := sloppyOptions(3)
		o.W, o.R = LevelAll, LevelAll
		if res, err := c.nodes[0].put("v", o); err != nil || res.Receipt.Primaries != 3 {
			t.Errorf("%+v, %v", res.Receipt, err)
		}
		if res, err := c.nodes[1].get(o); err != nil || res.Receipt.Primaries != 3 {
			t.Errorf("%+v, %v", res.Receipt, err)
		}
	})
	runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
		owners := c.preferenceList(testKey)
		c.setGossip(owners[1], false)
		o := sloppyOptions(3)
		o.PW, o.PR, o.R = LevelAll, LevelAll, LevelAll
		if res, err := owners[0].put("v", o); err != nil || res.Receipt.Primaries != 3 {
			t.Errorf("%+v, %v", res.Receipt, err)
		}
		synctest.Wait()
		if res, err := owners[4].get(o); err != nil || res.Receipt.Primaries != 3 {
			t.Errorf("%+v, %v", res.Receipt, err)
		}
		// If all fallback nodes are full, the owner gets the write after all.
		o = sloppyOptions(3)
		o.W = LevelAll
		owners[3].store.hintErr, owners[4].store.hintErr = refusedError(HintsFull), refusedError(HintsFull)
		if res, err := owners[0].put("v", o); err != nil || res.Receipt.Primaries != 3 {
			t.Errorf("%+v, %v", res.Receipt, err)
		}
	})
	// A request waits for an owner that is down only for failureGracePeriod.
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		c.makeUnresponsive(c.nodes[2])
		c.setGossip(c.nodes[2], false)
		o := sloppyOptions(3)
		o.W, o.R = LevelAll, LevelAll
		start := time.Now()
		_, err := c.nodes[0].put("v", o)
		wantUnsatisfied(t, err, "W", 2, 3)
		_, err = c.nodes[0].get(o)
		wantUnsatisfied(t, err, "R", 2, 3)
		if elapsed := time.Since(start); elapsed != 2*failureGracePeriod {
			t.Errorf("took %v", elapsed)
		}
	})
}
