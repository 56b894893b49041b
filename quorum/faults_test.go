package quorum

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// runFaultCase runs a test in a cluster of three, which has no fallback nodes, and in a cluster of
// five. The tests TestFault72 to TestFault78 cover failure cases that Riak's clients know.
func runFaultCase(t *testing.T, test func(t *testing.T, c *testCluster, owners []*testNode)) {
	t.Helper()
	for _, nodes := range []int{3, 5} {
		runCluster(t, nodes, 3, func(t *testing.T, c *testCluster) { test(t, c, c.preferenceList(testKey)) })
	}
}

func TestFault72OneDown(t *testing.T) {
	runFaultCase(t, func(t *testing.T, c *testCluster, owners []*testNode) {
		n := owners[0]
		if _, err := n.put("v", sloppyOptions(3)); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		c.takeDown(owners[2])
		start := time.Now()
		if _, err := n.put("v", sloppyOptions(3)); err != nil {
			t.Error(err)
		}
		if _, err := n.get(sloppyOptions(3)); err != nil {
			t.Error(err)
		}
		o := sloppyOptions(3)
		o.PR, o.PW = LevelAll, LevelAll
		_, err := n.put("w", o)
		wantUnsatisfied(t, err, "PW", 2, 3)
		_, err = n.get(o)
		wantUnsatisfied(t, err, "PR", 2, 3)
		if elapsed := time.Since(start); elapsed != 0 {
			t.Errorf("took %v", elapsed)
		}
	})
}

func TestFault73TwoDown(t *testing.T) {
	runFaultCase(t, func(t *testing.T, c *testCluster, owners []*testNode) {
		n := owners[0]
		if _, err := n.put("v", sloppyOptions(3)); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		c.takeDown(owners[1:3]...)
		o := sloppyOptions(3)
		o.PR, o.PW = LevelQuorum, LevelQuorum
		_, err := n.get(o)
		wantUnsatisfied(t, err, "PR", 1, 2)
		_, err = n.put("w", o)
		wantUnsatisfied(t, err, "PW", 1, 2)
		o.PR, o.PW = 1, 0
		_, err = n.put("x", o)
		_, rerr := n.get(o)
		if len(c.nodes) == 5 && (err != nil || rerr != nil) {
			t.Errorf("%v, %v", err, rerr)
		}
		if len(c.nodes) == 3 {
			wantUnsatisfied(t, err, "DW", 1, 2) // a cluster of three has no fallback nodes
			wantUnsatisfied(t, rerr, "R", 1, 2)
		}
	})
}

func TestFault74Paused(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		c.makeUnresponsive(c.nodes[1])
		o := sloppyOptions(3)
		o.R, o.W, o.Timeout = LevelAll, LevelAll, 500*time.Millisecond
		start := time.Now()
		if _, err := c.nodes[0].get(o); !errors.Is(err, ErrTimeout) {
			t.Error(err)
		}
		if _, err := c.nodes[0].put("v", o); !errors.Is(err, ErrTimeout) {
			t.Error(err)
		}
		if elapsed := time.Since(start); elapsed != time.Second {
			t.Errorf("took %v", elapsed)
		}
	})
}

func TestFault75BackAgain(t *testing.T) {
	runFaultCase(t, func(t *testing.T, c *testCluster, owners []*testNode) {
		c.takeDown(owners[2])
		o := sloppyOptions(3)
		o.W = 1
		if _, err := owners[0].put("v", o); err != nil {
			t.Fatal(err)
		}
		for _, n := range c.nodes {
			n.alive[owners[2].index], n.links[owners[2].index].cut = true, false
		}
		o.R = LevelAll
		if res, err := owners[1].get(o); err != nil || joinValues(res.Object) != "v" || res.Receipt.Primaries != 3 {
			t.Errorf("%q, %+v, %v", joinValues(res.Object), res.Receipt, err)
		}
		synctest.Wait()
		for _, n := range owners[:3] {
			if joinValues(n.object(testKey)) != "v" {
				t.Errorf("owner %d has %q", n.index, joinValues(n.object(testKey)))
			}
		}
	})
}

func TestFault76FreshDisks(t *testing.T) {
	runFaultCase(t, func(t *testing.T, c *testCluster, owners []*testNode) {
		owners[2].seed(testKey, newObject(9, "v"))
		o := sloppyOptions(3)
		o.NotFoundOK = false
		if _, err := owners[0].get(o); err != nil {
			wantUnsatisfied(t, err, "R", 1, 2)
		}
	})
	runFaultCase(t, func(t *testing.T, c *testCluster, owners []*testNode) {
		o := sloppyOptions(3)
		o.R, o.NotFoundOK, o.BasicQuorum = 1, false, true
		if res, err := owners[0].get(o); err != nil || !res.Object.Missing() {
			t.Errorf("%+v, %v", res, err)
		}
	})
}

// Both sides of a network partition accept writes, and both values exist after it heals.
func TestFault77BothSides(t *testing.T) {
	for _, deleted := range []bool{false, true} {
		runFaultCase(t, func(t *testing.T, c *testCluster, owners []*testNode) {
			base, err := owners[0].put("base", sloppyOptions(3))
			if err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			left, right := []*testNode{owners[0]}, owners[1:]
			cut := func(apart bool) {
				for _, l := range left {
					for _, r := range right {
						l.alive[r.index], l.links[r.index].cut = !apart, apart
						r.alive[l.index], r.links[l.index].cut = !apart, apart
					}
				}
			}
			cut(true)
			o := sloppyOptions(3)
			o.W, o.DW = 1, 1
			a := newPutRequest("a", o, base.Object.Clock)
			a.Deleted = deleted
			if deleted {
				a.Value = nil
			}
			if _, err := left[0].coordinator.Put(context.Background(), a); err != nil {
				t.Fatal(err)
			}
			if _, err := right[0].coordinator.Put(context.Background(), newPutRequest("b", sloppyOptions(3), base.Object.Clock)); err != nil {
				t.Fatal(err)
			}
			cut(false)
			o.R = LevelAll
			res, err := right[len(right)-1].get(o)
			want := map[bool][]string{false: {"a,b", "b,a"}, true: {"b", "b"}}[deleted]
			if got := joinValues(res.Object); err != nil || got != want[0] && got != want[1] || len(res.Object.Siblings) != 2 {
				t.Errorf("deleted=%v: %q, %v", deleted, got, err)
			}
		})
	}
}

func TestFault78NodeConfirms(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		c.takeDown(c.nodes[1:]...)
		o := sloppyOptions(3)
		o.R, o.W, o.DW, o.NodeConfirms = 1, 1, 1, 2
		_, err := c.nodes[0].put("v", o)
		wantUnsatisfied(t, err, "node_confirms", 1, 2)
		_, err = c.nodes[0].get(o)
		wantUnsatisfied(t, err, "node_confirms", 1, 2)
	})
}

// On a loaded machine, the replica calls may time out before the request's own timer runs. The
// request must then report a timeout and not a failed quorum.
func TestRefusedAtTheDeadline(t *testing.T) {
	for range 20 { // the order of simultaneous events is random
		runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
			o := strictOptions(3)
			o.R, o.W, o.Timeout = LevelAll, LevelAll, 500*time.Millisecond
			for _, l := range c.nodes[0].links[1:] {
				l.breaks, l.delay = true, o.Timeout
			}
			if res, err := c.nodes[0].get(o); !errors.Is(err, ErrTimeout) {
				t.Errorf("get: %+v, %v", res, err)
			}
			if res, err := c.nodes[0].put("v", o); !errors.Is(err, ErrTimeout) {
				t.Errorf("put: %+v, %v", res, err)
			}
			// Failures before the deadline are reported as a failed quorum.
			for _, l := range c.nodes[0].links[1:] {
				l.delay -= time.Millisecond
			}
			_, err := c.nodes[0].get(o)
			wantUnsatisfied(t, err, "R", 1, 3)
			_, err = c.nodes[0].put("v", o)
			wantUnsatisfied(t, err, "DW", 1, 2)
		})
	}
}
