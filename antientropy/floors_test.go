package antientropy

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// fakeFloors records how the nodes of a fakeCluster raise floors.
type fakeFloors struct {
	sync.Mutex
	unresponsive, unreliable string // UUIDs
	refusesToRaise           string
	onRaise                  func() // called once, without the lock, before the floors rise
	requests, raises         int
	ownFloors                []uint64 // the arguments atLeast of RaiseOwnFloor
}

const fakeHighestPromise = 42

func (f *fakeFloors) update(change func()) {
	f.Lock()
	defer f.Unlock()
	change()
}

func (f *fakeFloors) raiseCount() (n int) {
	f.update(func() { n = f.raises })
	return n
}

func without(members []string, uuid string) []string {
	return slices.DeleteFunc(slices.Clone(members), func(m string) bool { return m == uuid })
}

func (f *fakeFloors) HighestPromise(_ context.Context, members []string) (highest uint64, responded, unreliable []string) {
	f.Lock()
	defer f.Unlock()
	if f.requests++; slices.Contains(members, f.unreliable) {
		unreliable = []string{f.unreliable}
	}
	return fakeHighestPromise, without(members, f.unresponsive), unreliable
}

func (f *fakeFloors) RaiseOwnFloor(_ context.Context, _ []string, atLeast uint64) (uint64, []string, error) {
	f.update(func() { f.requests, f.ownFloors = f.requests+1, append(f.ownFloors, atLeast) })
	return atLeast + 1, nil, nil
}

func (f *fakeFloors) RaiseFloors(_ context.Context, members []string, _ uint64) (raised []string, _ error) {
	var hook func()
	f.update(func() { hook, f.onRaise = f.onRaise, nil })
	if hook != nil {
		hook()
	}
	f.update(func() {
		f.requests, f.raises, raised = f.requests+1, f.raises+1, without(without(members, f.unresponsive), f.refusesToRaise)
	})
	return raised, nil
}

// startWithFloors returns a running cluster that is in sync. Its ring lists no consistent type yet.
func startWithFloors(t *testing.T, members int) (*fakeCluster, *fakeFloors) {
	c, f := newCluster(t, members, 8), new(fakeFloors)
	c.config.Floors = f
	for _, n := range c.nodes {
		n.resetManager()
	}
	c.start()
	t.Cleanup(c.shutdown)
	time.Sleep(5 * time.Second)
	return c, f
}

// addConsistentType installs the next ring version, which lists one more consistent type.
func (c *fakeCluster) addConsistentType(name string) {
	doc := c.ring.Document()
	doc.Version, doc.Parent = doc.Version+1, doc.Hash()
	doc.ConsistentTypes = append(doc.ConsistentTypes, ring.ConsistentType{Name: name, N: 3, Open: true})
	c.setRing(doc)
}

// lostPartitions returns the partitions in which the node does not vote.
func (n *fakeNode) lostPartitions() (list []uint16) {
	for p := range uint16(n.c.ring.Partitions()) {
		if n.manager().MayHaveLostData(p) {
			list = append(list, p)
		}
	}
	return list
}

func (n *fakeNode) wantLostAfterAMinute(t *testing.T, why string, want ...uint16) {
	t.Helper()
	time.Sleep(time.Minute)
	if got := n.lostPartitions(); !slices.Equal(got, want) {
		t.Fatalf("%s: the node does not vote in the partitions %v, want %v", why, got, want)
	}
}

// failSessionsOf makes the sessions that a node starts fail.
func (c *fakeCluster) failSessionsOf(n *fakeNode) {
	c.setCallFailure(func(from, _ string, _ cluster.Kind) error {
		if from == n.uuid {
			return errors.New("the network is down")
		}
		return nil
	})
}

func TestNoFloorsWithoutConsistentTypes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, f := startWithFloors(t, 4)
		c.nodes[0].manager().MarkAllRecovering()
		c.nodes[0].wantLostAfterAMinute(t, "after the sessions")
		next, err := c.ring.Document().Begin(ring.Change{Leave: []string{c.nodes[0].uuid}})
		if err != nil {
			t.Fatal(err)
		}
		c.setRing(next)
		m := c.nodes[1].manager()
		if !waitFor(time.Minute, func() bool { return m.PartitionsToCopy(next.Version) == 0 }) || m.PendingFloor(next.Version) != "" {
			t.Errorf("the change is waiting: %q", m.PendingFloor(next.Version))
		}
		time.Sleep(time.Minute)
		f.update(func() {
			if f.requests != 0 {
				t.Errorf("%d requests about floors", f.requests)
			}
		})
	})
}

func TestRecoveryNeedsFloorsAndThenSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, f := startWithFloors(t, 3)
		c.addConsistentType("a")
		n := c.nodes[0]
		f.update(func() { f.refusesToRaise = c.nodes[1].uuid })
		n.manager().MarkRecovering(5)
		n.wantLostAfterAMinute(t, "an owner has not raised its floor", 5)
		if !n.manager().MayHaveLostPromises() {
			t.Error("the highest promise counts as reliable before the floors are raised")
		}
		c.failSessionsOf(n)
		f.update(func() { f.refusesToRaise = "" })
		n.wantLostAfterAMinute(t, "all sessions preceded the floors", 5)
		if n.manager().MayHaveLostPromises() {
			t.Error("the highest promise counts as unreliable after the floors were raised")
		}
		c.setCallFailure(nil)
		n.wantLostAfterAMinute(t, "after floors and sessions")
	})
}

func TestRecoveryStartsOver(t *testing.T) {
	for name, event := range map[string]func(*fakeCluster){
		"partition lost":     func(c *fakeCluster) { c.nodes[0].manager().MarkRecovering(5) },
		"store lost":         func(c *fakeCluster) { c.nodes[0].manager().MarkAllRecovering() },
		"other ring version": func(c *fakeCluster) { c.addConsistentType("b") },
	} {
		for when, during := range map[string]bool{"while raising": true, "after raising": false} {
			t.Run(name+" "+when, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c, f := startWithFloors(t, 3)
					c.addConsistentType("a")
					n, resume := c.nodes[0], make(chan struct{})
					c.failSessionsOf(n)
					f.update(func() { f.onRaise = func() { <-resume } })
					n.manager().MarkRecovering(5)
					synctest.Wait()
					if during {
						event(c)
					}
					close(resume)
					if synctest.Wait(); !during {
						event(c)
					}
					synctest.Wait()
					if f.raiseCount() != 2 || n.manager().MayHaveLostPromises() {
						t.Errorf("the floors were raised %d times, want 2", f.raiseCount())
					}
					c.setCallFailure(nil)
					n.wantLostAfterAMinute(t, "in the end")
				})
			})
		}
	}
}

func TestTypeIsOpenedDuringRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, f := startWithFloors(t, 3)
		n := c.nodes[0]
		c.failSessionsOf(n)
		n.manager().MarkRecovering(5)
		f.update(func() { f.unresponsive = c.nodes[1].uuid })
		c.addConsistentType("a")
		c.setCallFailure(nil)
		n.wantLostAfterAMinute(t, "an owner has not reported its promise", 5)
		f.update(func() { f.unresponsive = "" })
		n.wantLostAfterAMinute(t, "all owners respond")
	})
}

func TestMissingOwnerBlocksOnlyItsPartitions(t *testing.T) {
	for name, isDown := range map[string]bool{"down": true, "unresponsive": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, f := startWithFloors(t, 5)
				c.addConsistentType("a")
				const missing = 1
				if f.update(func() { f.unresponsive = c.nodes[missing].uuid }); isDown {
					c.setLiveness(true, missing)
				}
				n := c.nodes[0]
				owned := n.manager().currentPlacement().owned
				shared := slices.DeleteFunc(slices.Clone(owned), func(p uint16) bool { return !c.ring.Owns(missing, p, 3) })
				if len(shared) == 0 || len(shared) == len(owned) {
					t.Fatalf("the nodes share %v of %v, so the test proves nothing", shared, owned)
				}
				n.manager().MarkAllRecovering()
				n.wantLostAfterAMinute(t, "one member is missing", shared...)
				if f.raiseCount() != 1 {
					t.Errorf("the floors were raised %d times, want once", f.raiseCount())
				}
				f.update(func() { f.unresponsive = "" })
				c.setLiveness(true)
				n.wantLostAfterAMinute(t, "the member is back")
			})
		})
	}
}

// An old copy of a node that was the only member has no other owner to wait for.
func TestNoRecoveryUnderAnOldRing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, f := startWithFloors(t, 1)
		n := c.nodes[0]
		n.manager().AwaitRing(c.ring.Version() + 1)
		n.manager().MarkRecovering(5)
		n.wantLostAfterAMinute(t, "the ring is old", 5)
		c.addConsistentType("a")
		n.wantLostAfterAMinute(t, "the ring is current")
		if f.raiseCount() != 1 {
			t.Errorf("the floors were raised %d times, want once", f.raiseCount())
		}
	})
}

func TestNextOwnerVotesAtOnceAndRaisesItsFloorLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, f := startWithFloors(t, 4)
		c.addConsistentType("a")
		next, err := c.ring.Document().Begin(ring.Change{Leave: []string{c.nodes[0].uuid}})
		if err != nil {
			t.Fatal(err)
		}
		n := c.nodes[1]
		want := func(when, reason string, floors ...uint64) {
			t.Helper()
			n.manager().PartitionsToCopy(next.Version)
			n.wantLostAfterAMinute(t, when)
			if got := n.manager().PendingFloor(next.Version); (got == "") != (reason == "") || !strings.Contains(got, reason) {
				t.Errorf("%s: the change waits because %q, want %q", when, got, reason)
			}
			f.update(func() {
				if !slices.Equal(f.ownFloors, floors) {
					t.Errorf("%s: the floor was raised above %v, want %v", when, f.ownFloors, floors)
				}
			})
		}
		c.failSessionsOf(n)
		c.setRing(next)
		want("while copying", "taking over")
		if n.recoveringCount() == 0 {
			t.Fatal("the node has no new partition, so the test proves nothing")
		}
		f.update(func() { f.unresponsive = c.nodes[0].uuid })
		c.setCallFailure(nil)
		want("the leaving owner does not respond", "a response from n0")
		f.update(func() { f.unresponsive, f.unreliable = "", c.nodes[0].uuid })
		want("the leaving owner has lost data", "n0 to recover")
		f.update(func() { f.unreliable = "" })
		want("all owners respond", "", fakeHighestPromise)

		// After a forced removal, the change continues under another version, and without that member.
		if next, err = next.GiveUp(c.nodes[0].uuid); err != nil {
			t.Fatal(err)
		}
		f.update(func() { f.unresponsive = c.nodes[0].uuid })
		c.setRing(next)
		want("after a forced removal", "", fakeHighestPromise, fakeHighestPromise)
	})
}
