package antientropy

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
)

// putDivergentKeys writes keys that differ between their owners in every way: missing, older and
// concurrent.
func (c *fakeCluster) putDivergentKeys(rnd *rand.Rand, keys, changes int) {
	buckets := []string{"b"}
	for _, n := range c.nVals {
		buckets = append(buckets, fmt.Sprint("n", n))
	}
	key := func() string { return nameOf(buckets[rnd.IntN(len(buckets))], rnd.IntN(keys)) }
	for range keys {
		c.putOnAllOwners(key(), "=v")
	}
	for i := range changes {
		c.putOnOneOwner(rnd, key(), []string{"=w", "w"}[i%2])
	}
}

// runAllSessions runs a session from every node to every other node, and returns the errors.
func (c *fakeCluster) runAllSessions() error {
	var errs []error
	for _, n := range c.nodes {
		for _, m := range c.nodes {
			if n != m && len(n.manager().currentPlacement().shared[m.uuid]) > 0 {
				errs = append(errs, n.manager().Exchange(context.Background(), m.uuid))
			}
		}
	}
	return errors.Join(errs...)
}

func TestSessionsMakeReplicasEqual(t *testing.T) {
	for _, c := range []struct {
		members, partitions, keys, changes int
		levels                             []int
	}{
		{2, 1, 100, 5, []int{3}},
		{2, 1, 1000, 10, []int{3}}, // far fewer differences than leaves
		{2, 1, 800, 800, []int{3}}, // more differences than one fetch covers
		{3, 4, 300, 300, []int{3}},
		{3, 4, 1000, 50, []int{3}},
		{4, 8, 500, 200, []int{1, 2, 3}},
		{5, 8, 500, 150, []int{1, 3, 5}},
		{3, 8, 0, 400, []int{3}},
	} {
		t.Run(fmt.Sprintf("members=%d/partitions=%d/keys=%d/changes=%d", c.members, c.partitions, c.keys,
			c.changes), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cl := newCluster(t, c.members, c.partitions, c.levels...)
				cl.putDivergentKeys(rand.New(rand.NewPCG(1, uint64(c.keys))), max(c.keys, 200), c.changes)
				before := cl.countDivergent()
				cl.buildTrees()
				if c.members == 2 {
					if err := cl.nodes[0].manager().Exchange(t.Context(), "node-1"); err != nil || cl.countDivergent() != 0 {
						t.Fatalf("after one session: %v, %d replicas differ", err, cl.countDivergent())
					}
				}
				// Run twice, because an object that the first node gets from the last one may still
				// have to reach the second.
				for range 2 {
					if err := cl.runAllSessions(); err != nil {
						t.Fatal(err)
					}
				}
				if after := cl.countDivergent(); before == 0 || after != 0 {
					t.Fatalf("%d replicas differed before, %d after", before, after)
				}
				for _, n := range cl.nodes {
					n.checkTrees()
					if s := n.manager().Status(); s.Never != 0 || s.Oldest.IsZero() || s.Rebuilding != 0 {
						t.Errorf("%s: status %+v", n.uuid, s)
					}
				}
			})
		})
	}
}

// A session that finds no difference reads no object.
func TestEqualReplicasAreNotScanned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 16)
		for i := range 500 {
			c.putOnAllOwners(nameOf("b", i), "v")
		}
		c.buildTrees()
		scans := c.nodes[0].store.scans.Load() + c.nodes[1].store.scans.Load()
		start := time.Now()
		if err := c.nodes[0].manager().Exchange(t.Context(), "node-1"); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took != 0 {
			t.Errorf("took %v, want no pause", took)
		}
		if c.nodes[0].store.scans.Load()+c.nodes[1].store.scans.Load() != scans ||
			c.calls[cluster.KindRoots] != 1 || c.calls[cluster.KindKeys] != 0 {
			t.Errorf("scans were made, or calls %v", c.calls)
		}
	})
}

// A write that is in flight while the roots are compared does not count as a difference.
func TestRootsAreComparedTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 4)
		for i := range 500 {
			c.putOnAllOwners(nameOf("b", i), "v")
		}
		c.buildTrees()
		c.putWithDelay(nameOf("b", 7))
		if err := c.nodes[0].manager().Exchange(t.Context(), "node-1"); err != nil {
			t.Fatal(err)
		}
		if c.calls[cluster.KindRoots] != 2 || c.calls[cluster.KindBranches] != 0 || c.calls[cluster.KindKeys] != 0 {
			t.Errorf("calls %v", c.calls)
		}
	})
}

// putWithDelay writes a key on node 0, and half a pause later on node 1.
func (c *fakeCluster) putWithDelay(name string) {
	p := c.ring.Partition(name)
	c.nodes[0].store.put(name, "=late")
	o, _ := c.nodes[0].store.Get(p, name)
	time.AfterFunc(c.nodes[0].manager().cfg.Pause/2, func() {
		c.nodes[1].store.Merge(p, name, o, func(error) {})
	})
}

// A write in flight does not count as a difference, even if its branch also has a real difference.
func TestLeavesAreComparedTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 1)
		for i := range 500 {
			c.putOnAllOwners(nameOf("b", i), "v")
		}
		lasting, moving := nameOf("b", 0), ""
		for i := 1; moving == ""; i++ {
			a, b := leafOfName(lasting), leafOfName(nameOf("b", i))
			if a != b && a/fanout == b/fanout {
				moving = nameOf("b", i)
			}
		}
		c.nodes[1].store.put(lasting, "w")
		c.buildTrees()
		var once sync.Once
		c.fail = func(_, _ string, kind cluster.Kind) error {
			if kind == cluster.KindLeaves {
				once.Do(func() { c.putWithDelay(moving) })
			}
			return nil
		}
		if err := c.nodes[0].manager().Exchange(t.Context(), "node-1"); err != nil {
			t.Error(err)
		}
		if s := c.nodes[0].manager().Stats(); s.RepairedHere != 1 || s.RepairedThere != 0 ||
			c.calls[cluster.KindLeaves] != 3 {
			t.Errorf("%+v, calls %v", s, c.calls)
		}
	})
}

// A write that takes longer than the pauses, but arrives before the repair starts, does not cause a
// scan of the partition.
func TestSlowWriteCausesNoScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 1)
		for i := range 500 {
			c.putOnAllOwners(nameOf("b", i), "v")
		}
		slow := nameOf("b", 7)
		c.nodes[0].store.put(slow, "=slow")
		o, _ := c.nodes[0].store.Get(0, slow)
		c.buildTrees()
		scans := c.nodes[0].store.scans.Load() + c.nodes[1].store.scans.Load()
		c.fail = func(_, _ string, kind cluster.Kind) error {
			if kind == cluster.KindLeaves && c.calls[cluster.KindLeaves] == 3 {
				c.nodes[1].store.Merge(0, slow, o, func(error) {})
			}
			return nil
		}
		if err := c.nodes[0].manager().Exchange(t.Context(), "node-1"); err != nil {
			t.Error(err)
		}
		if now := c.nodes[0].store.scans.Load() + c.nodes[1].store.scans.Load(); now != scans ||
			c.calls[cluster.KindKeys] != 0 {
			t.Errorf("%d scans, calls %v", now-scans, c.calls)
		}
	})
}

// Writes continue during sessions. After they stop, the next sessions leave no difference.
func TestSessionsDuringWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 4)
		c.putDivergentKeys(rand.New(rand.NewPCG(3, 3)), 500, 100)
		c.buildTrees()
		ctx, stop := context.WithCancel(t.Context())
		var writers sync.WaitGroup
		for w := range 3 {
			writers.Go(func() {
				rnd := rand.New(rand.NewPCG(4, uint64(w)))
				for ctx.Err() == nil {
					c.putOnOneOwner(rnd, nameOf("b", rnd.IntN(600)), "=x")
					time.Sleep(time.Duration(rnd.IntN(100)) * time.Millisecond)
				}
			})
		}
		for range 3 {
			if err := c.runAllSessions(); err != nil {
				t.Log("under writes:", err) // A partition may be left for the next session.
			}
		}
		stop()
		writers.Wait()
		for range 2 {
			if err := c.runAllSessions(); err != nil {
				t.Fatal(err)
			}
		}
		if n := c.countDivergent(); n != 0 {
			t.Errorf("%d replicas differ", n)
		}
		for _, n := range c.nodes {
			n.checkTrees()
			if s := n.manager().Stats(); s.Drift != 0 {
				t.Errorf("%s: drift %d", n.uuid, s.Drift)
			}
		}
	})
}

var errInjected = errors.New("cut")

// No matter which call fails, only equal partitions count as verified, and the next session repairs
// the rest.
func TestFailuresAtEveryStep(t *testing.T) {
	failures := 0
	for step := 1; ; step++ {
		reached := false
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 2, 4)
			c.putDivergentKeys(rand.New(rand.NewPCG(5, 5)), 400, 60)
			c.buildTrees()
			calls := 0
			c.fail = func(from, to string, kind cluster.Kind) error {
				if calls++; calls == step && kind != cluster.KindEndSession {
					reached = true
					return errInjected
				}
				return nil
			}
			err := c.nodes[0].manager().Exchange(t.Context(), "node-1")
			if reached && err == nil {
				t.Errorf("step %d failed without an error", step)
			}
			if reached {
				failures++
			}
			checkVerified(t, c)
			c.fail = nil
			if err := c.nodes[0].manager().Exchange(t.Context(), "node-1"); err != nil {
				t.Errorf("after a failure at step %d: %v", step, err)
			}
			if n := c.countDivergent(); n != 0 {
				t.Errorf("after a failure at step %d: %d replicas differ", step, n)
			}
		})
		if !reached {
			break
		}
	}
	if failures < 8 {
		t.Errorf("only %d steps failed", failures)
	}
}

// checkVerified fails the test if node 0 counts a partition as verified with another owner although
// their replicas differ.
func checkVerified(t *testing.T, c *fakeCluster) {
	t.Helper()
	for _, v := range c.nodes[0].manager().Status().Verified {
		i, _ := c.ring.Index(v.Member)
		if v.At.IsZero() {
			continue
		}
		for _, name := range append(c.nodes[0].store.sortedNames(v.Partition), c.nodes[i].store.sortedNames(v.Partition)...) {
			if !c.ring.Owns(0, v.Partition, c.n(name)) || !c.ring.Owns(i, v.Partition, c.n(name)) {
				continue
			}
			a, _ := c.nodes[0].store.Get(v.Partition, name)
			b, _ := c.nodes[i].store.Get(v.Partition, name)
			if !a.Equal(b) {
				t.Errorf("partition %d is verified with %s although %q differs", v.Partition, v.Member, name)
				break
			}
		}
	}
}

// An object that either node fails to store leaves its partition unverified.
func TestFailedRepairs(t *testing.T) {
	for _, side := range []string{"merge", "send"} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 2, 4)
			c.putDivergentKeys(rand.New(rand.NewPCG(6, 6)), 400, 60)
			c.buildTrees()
			half := func(name string) error { return []error{nil, errInjected}[hashName(name)%2] }
			if side == "merge" {
				c.nodes[0].store.failMerge = half
			} else {
				c.send = func(_, _ string, it cluster.Item) error { return half(it.Name) }
			}
			if err := c.nodes[0].manager().Exchange(t.Context(), "node-1"); err == nil {
				t.Errorf("%s: no error", side)
			}
			checkVerified(t, c)
			c.nodes[0].store.failMerge, c.send = nil, nil
			if err := c.nodes[0].manager().Exchange(t.Context(), "node-1"); err != nil || c.countDivergent() != 0 {
				t.Errorf("%s: the next session: %v, %d replicas differ", side, err, c.countDivergent())
			}
		})
	}
}

// A sender may leave objects unacknowledged without returning an error. The partition must then
// stay unverified.
func TestPartialAcks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 1)
		for i := range 10 {
			c.nodes[0].store.put(nameOf("b", i), "v")
		}
		c.buildTrees()
		mgr := c.nodes[0].manager()
		mgr.cfg.Sender = senderFunc(func(_ context.Context, _ string, items []cluster.Item) ([]bool, error) {
			return make([]bool, len(items)), nil // no acknowledgements, and no error
		})
		if err := mgr.Exchange(t.Context(), "node-1"); err == nil || mgr.Status().Never != 1 {
			t.Errorf("err %v, status %+v: want the partition unverified", err, mgr.Status())
		}
	})
}

type senderFunc func(context.Context, string, []cluster.Item) ([]bool, error)

func (f senderFunc) Send(ctx context.Context, member string, items []cluster.Item) ([]bool, error) {
	return f(ctx, member, items)
}

// One node has many pages of large values and the other has almost none. The test covers both
// directions.
func TestFullSync(t *testing.T) {
	for _, pull := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 2, 2)
			full, empty := 0, 1
			if pull {
				full, empty = 1, 0
			}
			value := "=" + string(make([]byte, 2000))
			for i := range 2000 {
				c.nodes[full].store.put(nameOf("b", i), value)
			}
			c.nodes[full].store.put(nameOf("big", 1), string(make([]byte, 3*maxPageBytes)))
			c.nodes[empty].store.put(nameOf("b", 3), "=other")
			c.buildTrees()
			if err := c.nodes[0].manager().Exchange(t.Context(), "node-1"); err != nil {
				t.Fatal(err)
			}
			if n := c.countDivergent(); n != 0 {
				t.Errorf("%d replicas differ", n)
			}
			if pull && c.calls[cluster.KindFetch] != 0 || c.calls[cluster.KindBranches] != 0 ||
				c.calls[cluster.KindKeys] < 2 {
				t.Errorf("pull %v: calls %v", pull, c.calls)
			}
			checkVerified(t, c)
		})
	}
}

// A partition that is being repaired with one member is skipped in sessions with others, on both
// sides. If two nodes repair it with each other, the one with the lower UUID continues.
func TestPartitionIsRepairedWithOneMemberAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 4)
		c.putDivergentKeys(rand.New(rand.NewPCG(1, 1)), 300, 100)
		c.buildTrees()
		for _, s := range []struct {
			server, claim, from int
			want                outcome
		}{
			{0, 1, 2, outcomeClaimed}, {2, 1, 0, outcomeClaimed}, {0, 1, 1, outcomeClaimed}, {1, 0, 0, outcomeOK},
		} {
			mgr := c.nodes[s.server].manager()
			mgr.trees.localPartition(2).claimRepair(c.nodes[s.claim].uuid)
			for _, p := range []uint16{1, 2} {
				all := allLeaves()
				response, err := mgr.Serve(c.nodes[s.from].uuid, cluster.KindKeys,
					encodeKeys(1, keysRequest{id: treeID{p, 3}, leaves: all}))
				want := outcomeOK
				if p == 2 {
					want = s.want
				}
				if err != nil || outcome(response[0]) != want {
					t.Errorf("%+v, partition %d: %v, %v", s, p, response[0], err)
				}
			}
			mgr.trees.localPartition(2).releaseRepair()
			clear(mgr.inbound.sessions)
		}
		for _, side := range []int{0, 1} {
			p := c.nodes[side].manager().trees.localPartition(2)
			p.claimRepair("node-2")
			calls := c.calls[cluster.KindKeys]
			if err := c.nodes[0].manager().Exchange(t.Context(), "node-1"); err == nil ||
				c.calls[cluster.KindKeys] == calls && side == 0 {
				t.Errorf("err %v, calls %v", err, c.calls)
			}
			for _, v := range c.nodes[0].manager().Status().Verified {
				if v.Member == "node-1" && v.At.IsZero() != (v.Partition == 2) {
					t.Errorf("claimed on side %d: %+v", side, v)
				}
			}
			p.releaseRepair()
		}
	})
}

// A node that has lost all data is refilled by concurrent sessions, without receiving each object
// from all of them.
func TestConcurrentSessionsRefillEmptyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 64)
		for i := range 2000 {
			c.putOnAllOwners(nameOf("b", i), "v")
		}
		wiped := c.nodes[2]
		wiped.wipeStore()
		wiped.store.mergeDelay = 20 * time.Millisecond
		c.buildTrees()
		var wg sync.WaitGroup
		for _, way := range [][2]int{{2, 0}, {2, 1}, {0, 2}, {1, 2}} {
			wg.Go(func() {
				if err := c.nodes[way[0]].manager().Exchange(t.Context(), c.nodes[way[1]].uuid); err != nil {
					t.Log(err) // Another session has claimed a partition.
				}
			})
		}
		wg.Wait()
		pulled := wiped.manager().Stats().RepairedHere
		pushed := c.nodes[0].manager().Stats().RepairedThere + c.nodes[1].manager().Stats().RepairedThere
		// Without claims, each of the four sessions would transfer 2000 objects.
		if pulled+pushed > 5000 || len(wiped.store.digests()) < 1000 {
			t.Errorf("%d objects were pulled and %d pushed, %d of 2000 are there", pulled, pushed,
				len(wiped.store.digests()))
		}
		wiped.store.mergeDelay = 0
		for range 2 { // The first round may find keys that arrived after its comparison.
			if err := c.runAllSessions(); err != nil {
				t.Log(err)
			}
		}
		if err := c.runAllSessions(); err != nil || c.countDivergent() != 0 {
			t.Errorf("in the end: %v, %d replicas differ", err, c.countDivergent())
		}
	})
}

// Serve refuses requests whose trees cannot safely be compared.
func TestServeRefuses(t *testing.T) {
	c := newCluster(t, 5, 16, 1, 3)
	c.buildTrees()
	n := c.nodes[0]
	p := n.manager().currentPlacement()
	var foreign uint16
	for slices.Contains(p.owned, foreign) {
		foreign++
	}
	roots := func(version uint64, nVals []int, q treeID) []byte {
		return encodeRoots(version, rootsRequest{nVals: nVals, ids: []treeID{q}, hashes: []uint64{0}})
	}
	good := p.shared["node-1"][0]
	for _, r := range []struct {
		what, from string
		payload    []byte
		want       outcome
	}{
		{"valid", "node-1", roots(1, []int{1, 3}, good), outcomeOK},
		{"another ring version", "node-1", roots(2, []int{1, 3}, good), outcomeRefused},
		{"other n_vals", "node-1", roots(1, []int{3}, good), outcomeRefused},
		{"not a member", "node-9", roots(1, []int{1, 3}, good), outcomeRefused},
		{"itself", "node-0", roots(1, []int{1, 3}, good), outcomeRefused},
		{"a partition that the node does not own", "node-1", roots(1, []int{1, 3}, treeID{foreign, 3}), outcomeRefused},
		{"no such partition", "node-1", roots(1, []int{1, 3}, treeID{999, 3}), outcomeRefused},
		{"no such n_val", "node-1", roots(1, []int{1, 3}, treeID{good.partition, 2}), outcomeRefused},
	} {
		n.manager().inbound.sessions = make(map[string]*inboundSession)
		response, err := n.manager().Serve(r.from, cluster.KindRoots, r.payload)
		if err != nil || outcome(response[0]) != r.want {
			t.Errorf("%s: response %q, err %v, want outcome %d", r.what, response, err, r.want)
		}
	}
	if _, err := n.manager().Serve("node-1", 99, []byte{1}); err == nil {
		t.Error("an unknown kind is served")
	}
	if _, err := n.manager().Serve("node-1", cluster.KindRoots, []byte{1}); !errors.Is(err, errMalformed) {
		t.Errorf("a malformed message: %v", err)
	}
	n.manager().Close()
	if _, err := n.manager().Serve("node-1", cluster.KindEndSession, newRequest(1)); !errors.Is(err, errClosed) {
		t.Errorf("after Close: %v", err)
	}
}

func TestInboundSessionsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 8, 5)
		c.buildTrees()
		begin := func(i int) outcome {
			response, err := c.nodes[0].manager().Serve(c.nodes[i].uuid, cluster.KindRoots,
				encodeRoots(1, rootsRequest{nVals: []int{5}}))
			if err != nil {
				t.Fatal(err)
			}
			return outcome(response[0])
		}
		if a, b, d := begin(1), begin(2), begin(3); a != outcomeOK || b != outcomeOK || d != outcomeBusy {
			t.Errorf("three sessions: %d %d %d, want the third busy", a, b, d)
		}
		if _, err := c.nodes[0].manager().Serve("node-1", cluster.KindEndSession, newRequest(1)); err != nil {
			t.Fatal(err)
		}
		if begin(3) != outcomeOK {
			t.Error("busy although a session has ended")
		}
		time.Sleep(sessionIdleTimeout + time.Second)
		if begin(1) != outcomeOK {
			t.Error("busy although the other sessions are idle")
		}
	})
}

// A session skips only the partition that has no trees, and verifies it once the trees are built.
func TestRebuildingPartitionIsSkipped(t *testing.T) {
	for side := range 2 {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 2, 4)
			c.putDivergentKeys(rand.New(rand.NewPCG(8, 8)), 300, 100)
			c.buildTrees()
			c.nodes[side].manager().trees.localPartition(2).invalidateTrees()
			if err := c.nodes[0].manager().Exchange(t.Context(), "node-1"); err == nil {
				t.Error("no error although a partition has no trees")
			}
			for _, v := range c.nodes[0].manager().Status().Verified {
				if v.At.IsZero() != (v.Partition == 2) {
					t.Errorf("side %d: %+v", side, v)
				}
			}
			c.buildTrees()
			if err := c.nodes[0].manager().Exchange(t.Context(), "node-1"); err != nil || c.countDivergent() != 0 {
				t.Errorf("once built: %v, %d replicas differ", err, c.countDivergent())
			}
		})
	}
}

// Two consecutive sessions detect a wrong tree, which is then rebuilt on the node that has it.
func TestWrongTreeIsRebuilt(t *testing.T) {
	for side := range 2 {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 2, 4)
			for i := range 500 {
				c.putOnAllOwners(nameOf("b", i), "v")
			}
			c.buildTrees()
			p := c.nodes[side].manager().trees.localPartition(1)
			p.trees[0].blocks[3].xor[5] ^= 1
			p.trees[0].root.xor ^= 1
			mgr := c.nodes[0].manager()
			for i := range 2 {
				if err := mgr.Exchange(t.Context(), "node-1"); err == nil {
					t.Errorf("session %d finds no fault", i)
				}
			}
			c.buildTrees()
			if err := mgr.Exchange(t.Context(), "node-1"); err != nil {
				t.Errorf("after the scan: %v", err)
			}
			c.nodes[side].checkTrees()
			if d := c.nodes[side].manager().Stats().Drift; d == 0 {
				t.Error("drift was not counted where it was")
			}
		})
	}
}

// An update that makes a tree inconsistent is detected immediately.
func TestInconsistentUpdateInvalidatesTrees(t *testing.T) {
	c := newCluster(t, 1, 1)
	n := c.nodes[0]
	n.store.put(nameOf("b", 1), "v")
	c.buildTrees()
	n.manager().Update(0, nameOf("b", 2), 77, 0, false)
	if s := n.manager().Status(); s.Rebuilding != 1 || n.manager().Stats().Drift != 1 {
		t.Errorf("status %+v", s)
	}
	// While there are no trees, the end of the scan detects the inconsistency.
	n.store.midScan = func() {
		n.store.midScan = nil
		n.manager().Update(0, nameOf("b", 2), 77, 0, false)
	}
	if err := n.manager().trees.scanPartition(t.Context(), 0); err == nil {
		t.Error("inconsistent trees were installed")
	}
	c.buildTrees()
	n.checkTrees()
}
