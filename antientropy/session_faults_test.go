package antientropy

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/vclock"
)

// A repairPath describes two replicas whose repair takes a certain sequence of requests.
type repairPath struct {
	common, onlyLocal, onlyPeer int // numbers of keys, in the buckets "common", "local" and "peer"
	hasHistory                  bool
}

var repairPaths = map[string]repairPath{
	"history": {common: 3, onlyLocal: 2, onlyPeer: 2, hasHistory: true},
	"scan":    {common: 3, onlyLocal: 2, onlyPeer: 2},
	"pull":    {onlyLocal: 2, onlyPeer: 9},
	"push":    {onlyLocal: 9, onlyPeer: 2},
}

// run runs a test with two nodes that have such replicas of the only partition. Node a is the local one.
func (p repairPath) run(t *testing.T, test func(t *testing.T, a, b *fakeNode)) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 1)
		a, b := c.nodes[0], c.nodes[1]
		if p.hasHistory {
			c.buildTrees()
		}

		for i := range p.common {
			c.putOnAllOwners(nameOf("common", i), "v")
		}
		for i := range p.onlyLocal {
			a.store.put(nameOf("local", i), "v")
		}
		for i := range p.onlyPeer {
			b.store.put(nameOf("peer", i), "v")
		}

		c.buildTrees()
		test(t, a, b)
	})
}

func onEveryRepairPath(t *testing.T, test func(t *testing.T, a, b *fakeNode)) {
	for name, path := range repairPaths {
		t.Run(name, func(t *testing.T) { path.run(t, test) })
	}
}

// atEveryRequest runs a test for each request of each repair path, except for the end of the
// session. The test must run a session. Its argument isDue is true once, for the chosen request.
func atEveryRequest(t *testing.T, test func(t *testing.T, a, b *fakeNode, isDue func() bool)) {
	for name, path := range repairPaths {
		requests := 0
		path.run(t, func(_ *testing.T, a, b *fakeNode) {
			a.mustExchange(b)
			for _, count := range a.c.calls {
				requests += count
			}
		})

		for chosen := 1; chosen < requests; chosen++ {
			seen := 0
			isDue := func() bool {
				seen++
				return seen == chosen
			}
			t.Run(fmt.Sprint(name, " request ", chosen), func(t *testing.T) {
				path.run(t, func(t *testing.T, a, b *fakeNode) { test(t, a, b, isDue) })
			})
		}
	}
}

func (n *fakeNode) wantProof(peer *fakeNode, want proof) {
	n.c.t.Helper()
	if got := n.proveWith(peer); got != want {
		n.c.t.Errorf("the session proves %+v, want %+v", got, want)
	}
	if want.verified && n.c.countDivergent() > 0 {
		n.c.t.Error("the replicas still differ")
	}
}

func TestSessionWithAFailedRequestProvesNothing(t *testing.T) {
	withOutcome := func(o outcome) func([]byte) ([]byte, error) {
		return func(b []byte) ([]byte, error) { return append([]byte{byte(o)}, b[1:]...), nil }
	}

	for name, spoil := range map[string]func(response []byte) ([]byte, error){
		"lost":            func([]byte) ([]byte, error) { return nil, errInjected },
		"empty":           func([]byte) ([]byte, error) { return nil, nil },
		"truncated":       func(b []byte) ([]byte, error) { return b[:len(b)-1], nil },
		"refused":         withOutcome(outcomeRefused),
		"busy":            withOutcome(outcomeBusy),
		"unknown outcome": withOutcome(outcomeClaimed + 1),
	} {
		t.Run(name, func(t *testing.T) {
			atEveryRequest(t, func(_ *testing.T, a, b *fakeNode, isDue func() bool) {
				a.manager().cfg.Call = func(ctx context.Context, to string, kind cluster.Kind, request []byte) ([]byte, error) {
					response, err := a.call(ctx, to, kind, request)
					if isDue() {
						return spoil(response)
					}
					return response, err
				}

				a.wantProof(b, provesNothing)
				a.wantProof(b, provesEqual)
			})
		})
	}
}

func TestDiscardedTreesDoNotPassForEqualTrees(t *testing.T) {
	for side := range 2 {
		atEveryRequest(t, func(t *testing.T, a, b *fakeNode, isDue func() bool) {
			a.c.setCallFailure(func(string, string, cluster.Kind) error {
				if isDue() {
					a.c.nodes[side].manager().trees.localPartition(0).invalidateTrees()
				}
				return nil
			})

			if got := a.proveWith(b); got != provesNothing && a.c.countDivergent() > 0 {
				t.Errorf("node %d has discarded its trees, and the replicas differ: got %+v", side, got)
			}
		})
	}
}

// A full sync turns into a comparison of leaves if another session delivers most keys meanwhile.
func TestSessionRepairsWhatAnotherSessionHasLeft(t *testing.T) {
	atEveryRequest(t, func(t *testing.T, a, b *fakeNode, isDue func() bool) {
		a.c.setCallFailure(func(_, _ string, kind cluster.Kind) error {
			if isDue() && kind == cluster.KindRoots {
				for _, name := range a.store.sortedNames(0)[1:] {
					a.copyKeyTo(b, name)
				}
			}
			return nil
		})

		a.wantProof(b, provesEqual)
	})
}

func TestOneFailedLocalMergeProvesNothing(t *testing.T) {
	for key := range 2 {
		for _, isLowOnSpace := range []bool{false, true} {
			onEveryRepairPath(t, func(_ *testing.T, a, b *fakeNode) {
				a.manager().cfg.LowOnSpace = func() bool { return isLowOnSpace }
				a.store.refuseKey(nameOf("peer", key))
				a.wantProof(b, provesNothing)

				// Now the whole batch fails, and the peer refuses an object too.
				a.store.put(nameOf("local", 0), "w")
				b.store.refuseKey(nameOf("local", 0))
				a.wantProof(b, provesNothing)
			})
		}
	}
}

func TestOneRefusedObjectLeavesThePeerUnverified(t *testing.T) {
	for key := range 2 {
		onEveryRepairPath(t, func(_ *testing.T, a, b *fakeNode) {
			b.store.refuseKey(nameOf("local", key))
			a.wantProof(b, provesReceived)
		})
	}
}

func TestMissingAcknowledgementsLeaveThePeerUnverified(t *testing.T) {
	onEveryRepairPath(t, func(_ *testing.T, a, b *fakeNode) {
		a.manager().cfg.Sender = senderFunc(func(context.Context, string, []cluster.Item) ([]bool, error) {
			return []bool{true}, nil
		})
		a.wantProof(b, provesReceived)
	})
}

func TestObjectsWithheldAfterARefusalLeaveThePeerUnverified(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 4)
		m := c.nodes[0].manager()
		m.cfg.Parallel = 1
		m.MarkAllRecovering()
		for i := range 30 {
			c.nodes[0].store.put(nameOf("b", i), "v")
		}
		c.buildTrees()
		c.send = func(string, string, cluster.Item) error { return &cluster.RefusedError{Failed: 1} }

		err := m.Exchange(t.Context(), "node-1")
		if status := m.Status(); err == nil || status.Never != 4 || status.Unsure != 0 {
			t.Errorf("got %v and %+v, want all partitions recovered but unverified", err, status)
		}
	})
}

func TestLaterBatchesDoNotHideAFailedMerge(t *testing.T) {
	for name, path := range map[string]repairPath{
		"one page":      {onlyPeer: maxQueuedMerges + 1},
		"several pages": {onlyPeer: 2},
	} {
		path.run(t, func(_ *testing.T, a, b *fakeNode) {
			if name == "several pages" {
				b.store.put(nameOf("peer", 2), strings.Repeat("v", maxPageBytes))
			}
			a.store.refuseKey(nameOf("peer", 0))
			a.wantProof(b, provesNothing)
		})
	}
}

func TestSessionWaitsUntilItsMergesAreDurable(t *testing.T) {
	onEveryRepairPath(t, func(_ *testing.T, a, b *fakeNode) {
		a.store.mergeDelay = time.Second
		a.wantProof(b, provesEqual)
	})
}

// Two of these objects exceed a page, a response or a batch.
func TestRepairSkipsNoKeyAtTheEndOfAMessage(t *testing.T) {
	large := strings.Repeat("v", maxPageBytes/2)
	onEveryRepairPath(t, func(t *testing.T, a, b *fakeNode) {
		for i := range 2 {
			a.store.put(nameOf("local", i), large)
			b.store.put(nameOf("local", i), large)
			b.store.put(nameOf("peer", i), large)
		}

		a.wantProof(b, provesEqual)
		for _, n := range a.c.nodes {
			for _, name := range []string{nameOf("local", 1), nameOf("peer", 1)} {
				if size := n.store.objects[0][name].Size(); size < len(large) {
					t.Errorf("%s has only %d bytes of %q", n.uuid, size, name)
				}
			}
		}
	})
}

func TestFailedScanProvesNothing(t *testing.T) {
	for _, path := range []string{"scan", "pull", "push"} {
		for side := range 2 {
			repairPaths[path].run(t, func(_ *testing.T, a, b *fakeNode) {
				a.c.nodes[side].store.scanErrs = map[uint16]error{0: errInjected}
				a.wantProof(b, provesNothing)
			})
		}
	}
}

// failingThrottle returns fixed errors.
type failingThrottle struct{ waitErr, moveErr error }

func (f failingThrottle) Wait(context.Context, int) error { return f.waitErr }
func (f failingThrottle) Move(context.Context, int) error { return f.moveErr }

func TestRepairThatTheThrottleInterruptsProvesNothing(t *testing.T) {
	onEveryRepairPath(t, func(_ *testing.T, a, b *fakeNode) {
		a.manager().cfg.Throttle = failingThrottle{moveErr: context.Canceled}
		a.wantProof(b, provesNothing)
	})

	for side := range 2 {
		repairPaths["history"].run(t, func(_ *testing.T, a, b *fakeNode) {
			a.c.nodes[side].manager().cfg.Throttle = failingThrottle{waitErr: context.DeadlineExceeded}
			a.wantProof(b, provesNothing)
		})
	}
}

func TestPageThatTheThrottleInterruptsIsContinued(t *testing.T) {
	repairPath{onlyPeer: scanStep + 2}.run(t, func(_ *testing.T, a, b *fakeNode) {
		b.manager().cfg.Throttle = failingThrottle{waitErr: context.DeadlineExceeded}
		a.wantProof(b, provesEqual)
	})
}

func TestObjectThatThePeerLosesBeforeTheFetchProvesNothing(t *testing.T) {
	for _, lose := range []func(*fakeStore, string){(*fakeStore).drop, (*fakeStore).corruptRecord} {
		repairPaths["scan"].run(t, func(_ *testing.T, a, b *fakeNode) {
			a.c.beforeNextCall(cluster.KindFetch, func() { lose(b.store, nameOf("peer", 0)) })
			a.wantProof(b, provesNothing)
		})
	}
}

func TestKeyWithAnotherLocalNValIsNeitherStoredNorVerified(t *testing.T) {
	disputed := nameOf("peer", 0)
	onEveryRepairPath(t, func(t *testing.T, a, b *fakeNode) {
		a.manager().cfg.N = func(name string) int {
			if name == disputed {
				return 1
			}
			return 3
		}

		a.wantProof(b, provesNothing)
		if !a.store.objects[0][disputed].Missing() {
			t.Error("the node has stored a key that it may not own")
		}
	})
}

func TestUnexplainedDifferenceProvesNothing(t *testing.T) {
	for _, path := range []repairPath{{}, repairPaths["scan"], repairPaths["history"]} {
		path.run(t, func(_ *testing.T, a, b *fakeNode) {
			b.manager().Update(0, nameOf("only in the tree", 0), 0, 77, false)
			b.store.refuseKey(nameOf("local", 0))
			a.wantProof(b, provesNothing)
		})
	}
}

func TestKeyThatThePeerHasInTheWrongPartitionIsNotStored(t *testing.T) {
	for _, hasHistory := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 2, 2)
			a, b := c.nodes[0], c.nodes[1]
			c.buildTrees()
			if hasHistory {
				for i := range 10 {
					c.putOnAllOwners(nameOf("common", i), "v")
				}
			}
			name := nameOf("b", 0)
			b.store.Merge(1-c.ring.Partition(name), name, object(1, "v"), func(error) {})

			before := a.store.digests()
			err := a.manager().Exchange(t.Context(), b.uuid)
			if err == nil || !maps.Equal(a.store.digests(), before) {
				t.Errorf("the node has accepted the key, and the session returned %v", err)
			}
		})
	}
}

// Each write replaces the value of the other, so a plain merge would leave no value.
func TestRepairKeepsAValueOfWritesThatOverwroteEachOther(t *testing.T) {
	local, remote := object(1, "a"), object(2, "b")
	both, _ := vclock.Merge(local, remote)
	local.Clock = both.Clock
	remote.Clock = both.Clock

	d := difference{
		local:  entry{digest: digestOf(local), object: local},
		remote: entry{digest: digestOf(remote), object: remote},
	}
	forLocal, forPeer := d.objectsToMerge()
	isEmptied := !forPeer.Missing() && len(forPeer.Siblings) == 0
	if isEmptied || (forLocal.Missing() && forPeer.Missing()) {
		t.Errorf("this node merges %v, and the peer merges %v", forLocal, forPeer)
	}
}

// An object that arrives after its key's tombstone has been reaped would resurrect the value.
func TestReapingWaitsForRepairsInFlight(t *testing.T) {
	onEveryRepairPath(t, func(t *testing.T, a, b *fakeNode) {
		grace := new(cluster.Grace)
		a.manager().cfg.Grace = grace
		mayReap := func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			return grace.Wait(ctx) == nil
		}
		checkHold := func() {
			if mayReap() {
				t.Error("tombstones may be reaped while an object is in flight")
			}
		}

		a.c.beforeNextCall(cluster.KindFetch, checkHold)
		for _, n := range a.c.nodes {
			n.store.midScan = checkHold
			n.store.failMerge = func(string) error {
				checkHold()
				return nil
			}
		}

		a.wantProof(b, provesEqual)
		if !mayReap() {
			t.Error("reaping still waits after the session")
		}
	})
}
