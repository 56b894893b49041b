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

// ringFor makes the ring of another document that of the cluster.
func (c *testCluster) ringFor(doc ring.Document) {
	r, err := ring.New(doc)
	if err != nil {
		c.t.Fatal(err)
	}
	c.ring = r
}

// ringAtLook gives the cluster another ring at that look of the node at its view.
func (n *node) ringAtLook(look int, doc ring.Document) {
	view := n.coordinator.view
	n.coordinator.view = func() *View {
		if look--; look == 0 {
			n.cluster.ringFor(doc)
		}
		return view()
	}
}

// nextVersion is the cluster's ring under another version.
func (c *testCluster) nextVersion() ring.Document {
	doc := c.ring.Document()
	doc.Version++
	return doc
}

// copyAll gives every next owner all that present ones have, as the nodes do before a change goes on. Nobody waits for the
// dead.
func (c *testCluster) copyAll() {
	p := c.ring.Partition(testKey.Name())
	for _, from := range c.ring.Holders(p, 0) {
		for _, to := range c.ring.Holders(p, 0) {
			c.nodes[to].plant(testKey, c.nodes[from].object(testKey))
		}
	}
}

// reach cuts some links of a node.
func (n *node) reach(rnd *rand.Rand) {
	for i, l := range n.links {
		cut := i != n.index && rnd.IntN(2) == 0
		l.set(func(l *link) { l.cut = cut })
	}
}

// What a quorum has acknowledged under one version of the ring, a quorum finds under the same one and under each
// neighbour: whoever is cut off, whatever the change is, and also if a member is given up meanwhile.
func TestWritesAreFoundWhileOwnersChange(t *testing.T) {
	written, found := 0, 0
	for seed := range uint64(400) {
		bubble(t, 5, 1+int(seed%3), func(t *testing.T, c *testCluster) {
			rnd := rand.New(rand.NewPCG(seed, 1))
			doc := c.ring.Document()
			// One to three members join; others leave.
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
			living := func() *node {
				for {
					if i := rnd.IntN(5); i != dead {
						return c.nodes[i]
					}
				}
			}
			at := rnd.IntN(len(versions))
			o := defaults(doc.N)
			o.Timeout = 100 * time.Millisecond
			c.ringFor(versions[at])
			writer := living()
			writer.reach(rnd)
			if _, err := writer.put("v", o); err != nil {
				return
			}
			written++
			next := min(max(0, at+rnd.IntN(3)-1), len(versions)-1)
			if versions[at].Stage == ring.StageCopying && next > at {
				c.copyAll()
			}
			c.ringFor(versions[next])
			reader := living()
			reader.reach(rnd)
			got, err := reader.get(o)
			if err != nil {
				return
			}
			if found++; values(got.Object) != "v" {
				t.Errorf("seed %d: a write of version %d is missed by a read of version %d", seed, at, next)
			}
		})
	}
	t.Logf("%d writes succeeded, %d of them were looked for", written, found)
	if found < 50 {
		t.Error("too few to mean anything")
	}
}

// changing is a cluster in which n4 takes the place of n1, of the owners n1 n2 n3. It returns the four by their part.
func changing(t *testing.T, c *testCluster) (stays []*node, leaves, joins *node) {
	doc := c.ring.Document()
	doc.Stage, doc.Members[0].Status, doc.Members[3].Status = ring.StageCopying, ring.StatusLeaving, ring.StatusJoining
	c.ringFor(doc)
	return c.nodes[1:3], c.nodes[0], c.nodes[3]
}

func TestWriteNeedsBothPlacements(t *testing.T) {
	bubble(t, 4, 3, func(t *testing.T, c *testCluster) {
		stays, leaves, joins := changing(t, c)
		o := defaults(3)
		o.Timeout = time.Second
		c.down(joins)
		if _, err := stays[0].put("one", o); err != nil {
			t.Errorf("two owners of both placements are there: %v", err)
		}
		c.down(stays[1])
		res, err := stays[0].put("two", o)
		e, ok := errors.AsType[*UnsatisfiedError](err)
		if !ok || e.Got != 1 || e.Want != 2 {
			t.Fatalf("n1 and n2 alone have it, and a reader of n3 and n4 would not find it: %v, %v", res, err)
		}
		if e.Receipt != res.Receipt || e.Receipt.Primaries != 2 {
			t.Errorf("both receipts are to tell of n1 and n2, which reads ask: %+v in the error, %+v in the result", e.Receipt, res.Receipt)
		}
		if values(leaves.object(testKey)) == "" {
			t.Error("the leaving owner got nothing")
		}
	})
}

// A joining node has an empty copy: it mints nothing, and nobody reads from it.
func TestJoinerIsNotAskedWhileItCopies(t *testing.T) {
	bubble(t, 4, 3, func(t *testing.T, c *testCluster) {
		_, _, joins := changing(t, c)
		if _, err := joins.put("v", defaults(3)); err != nil {
			t.Fatal(err)
		}
		if joins.store.mints != 0 {
			t.Error("it minted")
		}
		if values(joins.object(testKey)) != "v" {
			t.Error("it got no copy")
		}
		before := joins.links[joins.index].reads.Load()
		if got, err := joins.get(defaults(3)); err != nil || values(got.Object) != "v" || joins.links[joins.index].reads.Load() != before {
			t.Errorf("read: %q, %v", values(got.Object), err)
		}
	})
}

// What a read with repair before the answer has shown, a later read of the next owners shows as well.
func TestConfirmedReadIsSeenByTheNextOwners(t *testing.T) {
	bubble(t, 4, 3, func(t *testing.T, c *testCluster) {
		stays, leaves, joins := changing(t, c)
		leaves.plant(testKey, made(9, "milk")) // of a write that missed its level
		o := defaults(3)
		o.R, o.RepairBefore = 3, true
		if got, err := stays[0].get(o); err != nil || values(got.Object) != "milk" {
			t.Fatalf("%q, %v", values(got.Object), err)
		}
		if values(joins.object(testKey)) != "milk" {
			t.Error("the next owner would answer that there is nothing")
		}
		c.down(joins, stays[1])
		o.R, o.Timeout = 1, time.Second
		if _, err := stays[0].get(o); err != nil {
			t.Errorf("one owner of both is enough for r=1: %v", err)
		}
	})
}

// A request that has looked at the ring and then stands still for long begins anew.
func TestDrained(t *testing.T) {
	bubble(t, 4, 3, func(t *testing.T, c *testCluster) {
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
		c.ringFor(next)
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

// A fallback is not one of the owners that reads ask, and has not left.
func TestFallbacksWhileOwnersChange(t *testing.T) {
	bubble(t, 5, 3, func(t *testing.T, c *testCluster) {
		changing(t, c)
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
		c.ringFor(doc)
		if at, _ = c.nodes[1].coordinator.routeFor(testKey, 3); slices.Contains(at.fallbacks, 0) || len(at.fallbacks)+len(at.owners) != 4 {
			t.Errorf("who has left may stand in: %v", at.fallbacks)
		}
	})
}

// A node that joins may be sent away again as long as nobody relies on its copies. What it had taken for others would be lost.
func TestNobodyStandsInWhoMaySoonBeGone(t *testing.T) {
	for name, at := range map[string]struct {
		stage      ring.Stage
		n1, n5     ring.Status
		mayStandIn func(member int) bool
	}{
		"invited":   {ring.StageNone, ring.StatusMember, ring.StatusJoining, func(m int) bool { return m != 4 }},
		"copying":   {ring.StageCopying, ring.StatusLeaving, ring.StatusJoining, func(m int) bool { return m != 4 }},
		"switching": {ring.StageSwitching, ring.StatusLeaving, ring.StatusJoining, func(m int) bool { return m != 0 && m != 4 }},
		"left":      {ring.StageNone, ring.StatusLeft, ring.StatusMember, func(m int) bool { return m != 0 }},
	} {
		bubble(t, 5, 2, func(t *testing.T, c *testCluster) {
			doc := c.ring.Document()
			doc.Stage, doc.Members[0].Status, doc.Members[4].Status = at.stage, at.n1, at.n5
			c.ringFor(doc)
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
					want := at.mayStandIn(m) && !slices.Contains(owners, m)
					if slices.Contains(route.fallbacks, m) != want {
						t.Fatalf("%s: member %d stands in: %v, of %v", name, m, !want, route.fallbacks)
					}
				}
			}
		})
	}
}

// The ring may change after a request has looked at it, and before the request is counted as one of that ring.
func TestRequestsBeginAnewOnAnotherRing(t *testing.T) {
	for name, request := range map[string]func(n *node, o Options) error{
		"put": func(n *node, o Options) error { _, err := n.put("v", o); return err },
		"get": func(n *node, o Options) error { _, err := n.get(o); return err },
		"explain": func(n *node, o Options) error {
			_, err := n.coordinator.Explain(context.Background(), testKey, o.N)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 4, 3, func(t *testing.T, c *testCluster) {
				owners := c.owners(testKey)
				c.behind = map[int]bool{owners[2].index: true} // W=2 can spare one, however often it is counted
				owners[0].ringAtLook(2, c.nextVersion())
				if err := request(owners[0], defaults(3)); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// Such a read fails if too few of the next owners take what it would show.
func TestConfirmedReadNeedsTheNextOwners(t *testing.T) {
	for name, test := range map[string]struct {
		joins func(c *testCluster, n *node)
		want  string
		stats Stats
	}{
		"cut off": {func(c *testCluster, n *node) { c.down(n) }, "quorum: R-value unsatisfied: 2/3", Stats{Unsatisfied: 1}},
		"silent":  {func(c *testCluster, n *node) { c.mute(n) }, ErrTimeout.Error(), Stats{Timeouts: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 4, 3, func(t *testing.T, c *testCluster) {
				stays, leaves, joins := changing(t, c)
				leaves.plant(testKey, made(9, "milk"))
				test.joins(c, joins)
				o := defaults(3)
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

// A read that begins anew has the time that its client still waits.
func TestConfirmedReadBeginsAnewInTheTimeLeft(t *testing.T) {
	bubble(t, 4, 3, func(t *testing.T, c *testCluster) {
		stays, leaves, joins := changing(t, c)
		for _, n := range []*node{stays[0], stays[1], leaves, joins} {
			n.plant(testKey, made(9, "milk"))
			stays[0].links[n.index].delay = 600 * time.Millisecond
		}
		stays[0].ringAtLook(3, c.nextVersion()) // after those of the read itself
		o := defaults(3)
		o.R, o.RepairBefore, o.Timeout = 3, true, time.Second
		startedAt := time.Now()
		if _, err := stays[0].get(o); err != ErrTimeout || time.Since(startedAt) != o.Timeout {
			t.Errorf("%v after %v", err, time.Since(startedAt))
		}
	})
}

// Who was given up may still run, and has what nobody else has: nothing is asked of it, whatever else fails.
func TestDeadMembersAreNotAsked(t *testing.T) {
	for name, prepare := range map[string]func(c *testCluster, dead *node, others []*node, o *Options){
		"others answer":          func(*testCluster, *node, []*node, *Options) {},
		"away by gossip, and PW": func(c *testCluster, dead *node, _ []*node, o *Options) { c.down(dead); o.PW, o.PR = 3, 3 },
		"all others are away":    func(c *testCluster, _ *node, others []*node, _ *Options) { c.down(others...) },
		"no fallbacks":           func(_ *testCluster, _ *node, _ []*node, o *Options) { o.Sloppy, o.R, o.W = false, 3, 3 },
		"owners change": func(c *testCluster, _ *node, _ []*node, o *Options) {
			doc, err := c.ring.Document().Begin(ring.Change{})
			if err != nil {
				c.t.Fatal(err)
			}
			c.ringFor(doc)
			o.RepairBefore = true
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 5, 3, func(t *testing.T, c *testCluster) {
				list := c.owners(testKey)
				dead := list[1]
				doc, err := c.ring.Document().GiveUp(dead.uuid())
				if err != nil {
					t.Fatal(err)
				}
				c.ringFor(doc)
				o := defaults(3)
				o.Sloppy = true
				prepare(c, dead, []*node{list[2], list[3]}, &o)
				for _, n := range []*node{list[0], list[4]} { // an owner, and one that forwards
					n.put("v", o)
					n.get(o)
					n.coordinator.Explain(context.Background(), testKey, 3)
					if asked := n.links[dead.index].calls.Load(); asked != 0 {
						t.Errorf("n%d has asked it %d times", n.index, asked)
					}
				}
				if missed := c.takeMissed(); slices.Contains(missed, dead.index) {
					t.Error("somebody is to bring it what it lacks")
				}
			})
		})
	}
}

// A fallback keeps for the owners that follow what a dead one would have had.
func TestHintsForDeadOwners(t *testing.T) {
	bubble(t, 4, 3, func(t *testing.T, c *testCluster) {
		list := c.owners(testKey)
		doc, err := c.ring.Document().GiveUp(list[1].uuid())
		if err != nil {
			t.Fatal(err)
		}
		c.ringFor(doc)
		o := defaults(3)
		o.Sloppy, o.W = true, 3
		res, err := list[0].put("v", o)
		if want := (Receipt{Replicas: 3, Primaries: 2, Fallbacks: 1, Durable: 3, N: 3, Ring: doc.Version}); err != nil || res.Receipt != want {
			t.Errorf("%+v, %v", res.Receipt, err)
		}
		if got := values(list[3].hint(list[1], testKey)); got != "v" {
			t.Errorf("the hint is %q", got)
		}
	})
}

// The sender still copies and knows the present owner alone. That one has switched already.
func TestForwardToAnOwnerThatHasSwitched(t *testing.T) {
	bubble(t, 3, 1, func(t *testing.T, c *testCluster) {
		partition := c.ring.Partition(testKey.Name())
		former := c.nodes[c.ring.Preference(partition)[0]]
		doc := c.ring.Document()
		doc.Stage, doc.Members[former.index].Status = ring.StageSwitching, ring.StatusLeaving
		c.ringFor(doc)
		if _, err := former.coordinator.Coordinate(t.Context(), putOf("v", defaults(1), nil), false); err != nil {
			t.Fatal(err)
		}
		for _, m := range c.ring.Owners(partition, 1) {
			if values(c.nodes[m].object(testKey)) != "v" {
				t.Errorf("member %d lacks the write", m)
			}
		}
	})
}
