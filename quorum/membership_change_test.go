package quorum

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"cartwheel/ring"
)

// setRing replaces the cluster's ring with the one that doc describes.
func (c *testCluster) setRing(doc ring.Document) {
	r, err := ring.New(doc)
	if err != nil {
		c.t.Fatal(err)
	}
	c.ring = r
}

// setRingAtViewCall replaces the cluster's ring when the node's coordinator loads its view for the
// given time, counting from 1.
func (n *testNode) setRingAtViewCall(callNumber int, doc ring.Document) {
	view := n.coordinator.view
	n.coordinator.view = func() *View {
		if callNumber--; callNumber == 0 {
			n.cluster.setRing(doc)
		}
		return view()
	}
}

// nextVersion returns the cluster's ring document with the version incremented.
func (c *testCluster) nextVersion() ring.Document {
	doc := c.ring.Document()
	doc.Version++
	return doc
}

// transferToAllOwners gives every current and next owner the merge of all their objects, as
// rebalancing does before a membership change advances. It skips force-removed members.
func (c *testCluster) transferToAllOwners() {
	p := c.ring.Partition(testKey.Name())
	for _, from := range c.ring.Holders(p, 0) {
		for _, to := range c.ring.Holders(p, 0) {
			c.nodes[to].seed(testKey, c.nodes[from].object(testKey))
		}
	}
}

// cutRandomLinks cuts about half of the node's links, and restores the others.
func (n *testNode) cutRandomLinks(rnd *rand.Rand) {
	for i, l := range n.links {
		cut := i != n.index && rnd.IntN(2) == 0
		l.set(func(l *link) { l.cut = cut })
	}
}

// A write that a quorum has acknowledged under one ring version is found by a quorum read under the
// same or an adjacent version. This holds for any network partition and any membership change, even
// if a member is force-removed in between.
func TestWritesAreFoundDuringMembershipChange(t *testing.T) {
	written, found := 0, 0
	for seed := range uint64(400) {
		runCluster(t, 5, 1+int(seed%3), func(t *testing.T, c *testCluster) {
			rnd := rand.New(rand.NewPCG(seed, 1))
			doc := c.ring.Document()
			// One to three members join, and another may leave.
			for i := 4; i > 1+rnd.IntN(3); i-- {
				doc.Members[i].Status = ring.StatusJoining
			}
			doc.Stage = ring.StageCopying
			if rnd.IntN(2) == 0 {
				doc.Members[0].Status = ring.StatusLeaving
			}
			before := doc
			before.Stage = ring.StageNone
			switching, _ := doc.Advance()
			after, _ := switching.Advance()
			versions := []ring.Document{before, doc, switching, after}
			dead := noMember
			if doc.N > 1 && rnd.IntN(2) == 0 {
				dead = rnd.IntN(5)
				for i := rnd.IntN(len(versions)); i < len(versions); i++ {
					versions[i].Members = slices.Clone(versions[i].Members)
					versions[i].Members[dead].Dead = true
				}
			}
			living := func() *testNode {
				for {
					if i := rnd.IntN(5); i != dead {
						return c.nodes[i]
					}
				}
			}
			at := rnd.IntN(len(versions))
			o := strictOptions(doc.N)
			o.Timeout = 100 * time.Millisecond
			c.setRing(versions[at])
			writer := living()
			writer.cutRandomLinks(rnd)
			if _, err := writer.put("v", o); err != nil {
				return
			}
			written++
			next := min(max(0, at+rnd.IntN(3)-1), len(versions)-1)
			if versions[at].Stage == ring.StageCopying && next > at {
				c.transferToAllOwners()
			}
			c.setRing(versions[next])
			reader := living()
			reader.cutRandomLinks(rnd)
			got, err := reader.get(o)
			if err != nil {
				return
			}
			if found++; joinValues(got.Object) != "v" {
				t.Errorf("seed %d: a write of version %d is missed by a read of version %d", seed, at, next)
			}
		})
	}
	t.Logf("%d writes succeeded, %d of them were looked for", written, found)
	if found < 50 {
		t.Error("too few to mean anything")
	}
}

// startReplacement starts a membership change in which n4 replaces n1 among the owners n1 n2 n3. It
// returns the four nodes by their roles.
func startReplacement(t *testing.T, c *testCluster) (stays []*testNode, leaves, joins *testNode) {
	doc := c.ring.Document()
	doc.Stage, doc.Members[0].Status, doc.Members[3].Status = ring.StageCopying, ring.StatusLeaving, ring.StatusJoining
	c.setRing(doc)
	return c.nodes[1:3], c.nodes[0], c.nodes[3]
}

func TestWriteNeedsBothPlacements(t *testing.T) {
	runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
		stays, leaves, joins := startReplacement(t, c)
		o := strictOptions(3)
		o.Timeout = time.Second
		c.takeDown(joins)
		if _, err := stays[0].put("one", o); err != nil {
			t.Errorf("the put failed although two owners of each placement are up: %v", err)
		}
		c.takeDown(stays[1])
		res, err := stays[0].put("two", o)
		e, ok := errors.AsType[*UnsatisfiedError](err)
		if !ok || e.Got != 1 || e.Want != 2 {
			t.Fatalf("n1 and n2 alone have it, and a reader of n3 and n4 would not find it: %v, %v", res, err)
		}
		if e.Receipt != res.Receipt || e.Receipt.Primaries != 2 {
			t.Errorf("both receipts are to tell of n1 and n2, which reads ask: %+v in the error, %+v in the result", e.Receipt, res.Receipt)
		}
		if joinValues(leaves.object(testKey)) == "" {
			t.Error("the leaving owner got nothing")
		}
	})
}

// A joining node has no data yet, so it neither coordinates writes nor serves reads.
func TestJoiningNodeServesNoReads(t *testing.T) {
	runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
		_, _, joins := startReplacement(t, c)
		if _, err := joins.put("v", strictOptions(3)); err != nil {
			t.Fatal(err)
		}
		if joins.store.mints != 0 {
			t.Error("the joining node assigned a dot")
		}
		if joinValues(joins.object(testKey)) != "v" {
			t.Error("the joining node did not get the write")
		}
		before := joins.links[joins.index].reads.Load()
		if got, err := joins.get(strictOptions(3)); err != nil || joinValues(got.Object) != "v" || joins.links[joins.index].reads.Load() != before {
			t.Errorf("read: %q, %v", joinValues(got.Object), err)
		}
	})
}

// A value that a read with RepairBefore has returned is also returned by a later read from the next
// owners.
func TestWriteBackReachesNextOwners(t *testing.T) {
	runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
		stays, leaves, joins := startReplacement(t, c)
		leaves.seed(testKey, newObject(9, "milk")) // left by a write that failed its quorum
		o := strictOptions(3)
		o.R, o.RepairBefore = 3, true
		if got, err := stays[0].get(o); err != nil || joinValues(got.Object) != "milk" {
			t.Fatalf("%q, %v", joinValues(got.Object), err)
		}
		if joinValues(joins.object(testKey)) != "milk" {
			t.Error("the next owner did not get the value")
		}
		c.takeDown(joins, stays[1])
		o.R, o.Timeout = 1, time.Second
		if _, err := stays[0].get(o); err != nil {
			t.Errorf("one owner of both is enough for r=1: %v", err)
		}
	})
}

// Drained waits for the requests of the previous ring. A request that computed its route from that
// ring cannot start afterwards.
func TestDrained(t *testing.T) {
	runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
		n := c.nodes[0]
		at, err := n.coordinator.routeFor(testKey, 3)
		if err != nil {
			t.Fatal(err)
		}
		old := c.ring.Version()
		next, err := c.ring.Document().Begin(ring.Change{Leave: []string{c.nodes[3].uuid()}})
		if err != nil {
			t.Fatal(err)
		}
		if err := n.coordinator.startRequest(&at); err != nil {
			t.Fatal(err)
		}
		c.setRing(next)
		if n.coordinator.Drained(old + 1) {
			t.Error("drained, and a request of the ring before is open")
		}
		n.coordinator.markResponded()
		n.coordinator.finishRequest(&at)
		if !n.coordinator.Drained(old + 1) {
			t.Error("not drained, and nothing is open")
		}
		if err := n.coordinator.startRequest(&at); err != errRingChanged {
			t.Errorf("a request of the ring before begins after that: %v", err)
		}
	})
}

// A fallback node is never an owner that serves reads, or a member that has left.
func TestFallbacksDuringMembershipChange(t *testing.T) {
	runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
		startReplacement(t, c)
		at, err := c.nodes[0].coordinator.routeFor(testKey, 3)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range at.fallbacks {
			if slices.Contains(at.owners, m) {
				t.Errorf("%d is a fallback, and one of the owners %v", m, at.owners)
			}
		}
		doc := c.ring.Document()
		doc.Stage, doc.Members[0].Status, doc.Members[3].Status = ring.StageNone, ring.StatusLeft, ring.StatusMember
		c.setRing(doc)
		if at, _ = c.nodes[1].coordinator.routeFor(testKey, 3); slices.Contains(at.fallbacks, 0) || len(at.fallbacks)+len(at.owners) != 4 {
			t.Errorf("a member that has left is a fallback: %v", at.fallbacks)
		}
	})
}

// A joining node is not a fallback, because its join may be cancelled, which would lose its hints.
func TestJoiningAndDepartedMembersAreNotFallbacks(t *testing.T) {
	for name, at := range map[string]struct {
		stage         ring.Stage
		n1, n5        ring.Status
		mayBeFallback func(member int) bool
	}{
		"invited":   {ring.StageNone, ring.StatusMember, ring.StatusJoining, func(m int) bool { return m != 4 }},
		"copying":   {ring.StageCopying, ring.StatusLeaving, ring.StatusJoining, func(m int) bool { return m != 4 }},
		"switching": {ring.StageSwitching, ring.StatusLeaving, ring.StatusJoining, func(m int) bool { return m != 0 && m != 4 }},
		"left":      {ring.StageNone, ring.StatusLeft, ring.StatusMember, func(m int) bool { return m != 0 }},
	} {
		runCluster(t, 5, 2, func(t *testing.T, c *testCluster) {
			doc := c.ring.Document()
			doc.Stage, doc.Members[0].Status, doc.Members[4].Status = at.stage, at.n1, at.n5
			c.setRing(doc)
			for i := range 50 {
				route, err := c.nodes[1].coordinator.routeFor(ring.Key{Type: "default", Bucket: "b", Key: fmt.Sprint(i)}, 2)
				if err != nil {
					t.Fatal(err)
				}
				for m := range 5 {
					owners := route.writeOwners()
					if at.stage == ring.StageCopying {
						owners = route.owners
					}
					want := at.mayBeFallback(m) && !slices.Contains(owners, m)
					if slices.Contains(route.fallbacks, m) != want {
						t.Fatalf("%s: member %d is a fallback: %v; the fallbacks are %v", name, m, !want, route.fallbacks)
					}
				}
			}
		})
	}
}

// The ring may change after a request has computed its route and before the request is admitted.
func TestRequestsRestartAfterRingChange(t *testing.T) {
	for name, request := range map[string]func(n *testNode, o Options) error{
		"put": func(n *testNode, o Options) error { _, err := n.put("v", o); return err },
		"get": func(n *testNode, o Options) error { _, err := n.get(o); return err },
		"explain": func(n *testNode, o Options) error {
			_, err := n.coordinator.Explain(context.Background(), testKey, o.N)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
				owners := c.preferenceList(testKey)
				c.overloaded = map[int]bool{owners[2].index: true} // W=2 can skip this owner, even if admit runs twice
				owners[0].setRingAtViewCall(2, c.nextVersion())
				if err := request(owners[0], strictOptions(3)); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// A read with RepairBefore fails if too few of the next owners store its result.
func TestWriteBackNeedsNextOwners(t *testing.T) {
	for name, test := range map[string]struct {
		joins func(c *testCluster, n *testNode)
		want  string
		stats Stats
	}{
		"cut off":      {func(c *testCluster, n *testNode) { c.takeDown(n) }, "quorum: R-value unsatisfied: 2/3", Stats{Unsatisfied: 1}},
		"unresponsive": {func(c *testCluster, n *testNode) { c.makeUnresponsive(n) }, ErrTimeout.Error(), Stats{Timeouts: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
				stays, leaves, joins := startReplacement(t, c)
				leaves.seed(testKey, newObject(9, "milk"))
				test.joins(c, joins)
				o := strictOptions(3)
				o.R, o.RepairBefore, o.Timeout = 3, true, time.Second
				startedAt := time.Now()
				_, err := stays[0].get(o)
				if err == nil || err.Error() != test.want || time.Since(startedAt) > o.Timeout {
					t.Errorf("%v after %v, want %s", err, time.Since(startedAt), test.want)
				}
				if s := stays[0].coordinator.Stats(); s.Unsatisfied != test.stats.Unsatisfied || s.Timeouts != test.stats.Timeouts {
					t.Errorf("%+v", s)
				}
			})
		})
	}
}

// A read that restarts after a ring change gets only the remaining time of its timeout.
func TestWriteBackRestartsWithRemainingTimeout(t *testing.T) {
	runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
		stays, leaves, joins := startReplacement(t, c)
		for _, n := range []*testNode{stays[0], stays[1], leaves, joins} {
			n.seed(testKey, newObject(9, "milk"))
			stays[0].links[n.index].delay = 600 * time.Millisecond
		}
		stays[0].setRingAtViewCall(3, c.nextVersion()) // the first two calls belong to the read itself
		o := strictOptions(3)
		o.R, o.RepairBefore, o.Timeout = 3, true, time.Second
		startedAt := time.Now()
		if _, err := stays[0].get(o); err != ErrTimeout || time.Since(startedAt) != o.Timeout {
			t.Errorf("%v after %v", err, time.Since(startedAt))
		}
	})
}

// A force-removed member may still be running and may have data that no other node has. It is never
// contacted, whatever else fails.
func TestForceRemovedMembersAreNeverContacted(t *testing.T) {
	for name, prepare := range map[string]func(c *testCluster, dead *testNode, others []*testNode, o *Options){
		"all others are up":      func(*testCluster, *testNode, []*testNode, *Options) {},
		"down by gossip, and PW": func(c *testCluster, dead *testNode, _ []*testNode, o *Options) { c.takeDown(dead); o.PW, o.PR = 3, 3 },
		"all others are down":    func(c *testCluster, _ *testNode, others []*testNode, _ *Options) { c.takeDown(others...) },
		"no fallbacks":           func(_ *testCluster, _ *testNode, _ []*testNode, o *Options) { o.Sloppy, o.R, o.W = false, 3, 3 },
		"owners change": func(c *testCluster, _ *testNode, _ []*testNode, o *Options) {
			doc, err := c.ring.Document().Begin(ring.Change{})
			if err != nil {
				c.t.Fatal(err)
			}
			c.setRing(doc)
			o.RepairBefore = true
		},
	} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
				list := c.preferenceList(testKey)
				dead := list[1]
				doc, err := c.ring.Document().GiveUp(dead.uuid())
				if err != nil {
					t.Fatal(err)
				}
				c.setRing(doc)
				o := strictOptions(3)
				o.Sloppy = true
				prepare(c, dead, []*testNode{list[2], list[3]}, &o)
				for _, n := range []*testNode{list[0], list[4]} { // an owner, and a node that forwards
					n.put("v", o)
					n.get(o)
					n.coordinator.Explain(context.Background(), testKey, 3)
					if asked := n.links[dead.index].calls.Load(); asked != 0 {
						t.Errorf("n%d contacted the force-removed member %d times", n.index, asked)
					}
				}
				if missed := c.takeMissed(); slices.Contains(missed, dead.index) {
					t.Error("the force-removed member was reported to Config.Missed")
				}
			})
		})
	}
}

// A fallback node stores the hint for a force-removed owner, so that the next owners can receive
// the write.
func TestHintsForForceRemovedOwners(t *testing.T) {
	runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
		list := c.preferenceList(testKey)
		doc, err := c.ring.Document().GiveUp(list[1].uuid())
		if err != nil {
			t.Fatal(err)
		}
		c.setRing(doc)
		o := strictOptions(3)
		o.Sloppy, o.W = true, 3
		res, err := list[0].put("v", o)
		if want := (Receipt{Replicas: 3, Primaries: 2, Fallbacks: 1, Durable: 3, N: 3, Ring: doc.Version}); err != nil || res.Receipt != want {
			t.Errorf("%+v, %v", res.Receipt, err)
		}
		if got := joinValues(list[3].hint(list[1], testKey)); got != "v" {
			t.Errorf("the hint is %q", got)
		}
	})
}

// The sender's ring is still in the copying stage, so it forwards to the former owner. That owner's
// ring is already in the switching stage.
func TestForwardToAnOwnerThatHasSwitched(t *testing.T) {
	runCluster(t, 3, 1, func(t *testing.T, c *testCluster) {
		partition := c.ring.Partition(testKey.Name())
		former := c.nodes[c.ring.Preference(partition)[0]]
		doc := c.ring.Document()
		doc.Stage, doc.Members[former.index].Status = ring.StageSwitching, ring.StatusLeaving
		c.setRing(doc)
		if _, err := former.coordinator.Coordinate(t.Context(), newPutRequest("v", strictOptions(1), nil), false); err != nil {
			t.Fatal(err)
		}
		for _, m := range c.ring.Owners(partition, 1) {
			if joinValues(c.nodes[m].object(testKey)) != "v" {
				t.Errorf("member %d lacks the write", m)
			}
		}
	})
}
