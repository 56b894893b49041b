package quorum

import (
	"errors"
	"testing"
	"time"
)

const (
	defaultHintAfter = 250 * time.Millisecond
	// outvotedWait is how long a request waits for a silent owner that could complete its quorum.
	outvotedWait = defaultHintAfter + ownerPatience
	// overdueReply is a delay after which a fallback node has been asked.
	overdueReply = 400 * time.Millisecond
)

func TestHintCompletesAQuorumOnlyIfTheOwnersCannot(t *testing.T) {
	for name, tc := range map[string]struct {
		fault     func(c *testCluster, owner *testNode)
		w         Level
		took      time.Duration
		primaries int
	}{
		"slow":           {func(c *testCluster, n *testNode) { c.delayCallsTo(slowReply, n) }, 2, slowReply, 2},
		"overdue":        {func(c *testCluster, n *testNode) { c.delayCallsTo(overdueReply, n) }, 2, overdueReply, 2},
		"frozen":         {func(c *testCluster, n *testNode) { c.makeUnresponsive(n) }, 2, outvotedWait, 1},
		"down":           {func(c *testCluster, n *testNode) { c.takeDown(n) }, 2, 0, 0},
		"cannot suffice": {func(c *testCluster, n *testNode) { c.makeUnresponsive(n) }, 3, defaultHintAfter, 1},
	} {
		for _, receiver := range []int{0, 4} {
			runWithOwners(t, name, func(t *testing.T, c *testCluster, nodes []*testNode) {
				c.takeDown(nodes[1])
				tc.fault(c, nodes[2])
				o := sloppyOptions(3)
				o.W = tc.w

				check := time.AfterFunc(time.Millisecond, func() {
					if nodes[3].hint(nodes[1], testKey).Missing() {
						t.Error("the hint has waited too, and not only its vote")
					}
				})
				defer check.Stop()

				start := time.Now()
				got, err := nodes[receiver].put("v", o)
				if err != nil || got.Receipt.Primaries != tc.primaries || got.Receipt.FellShort || time.Since(start) != tc.took {
					t.Errorf("got %+v, %v after %v", got.Receipt, err, time.Since(start))
				}
			})
		}
	}
}

func TestHintDoesNotOutvoteTheOwnersOfEitherPlacement(t *testing.T) {
	for _, member := range []int{0, 3} { // The first member leaves, and the other one joins.
		runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
			stays, _, _ := startReplacement(t, c)
			c.takeDown(stays[1])
			c.delayCallsTo(overdueReply, c.nodes[member])

			_, err := stays[0].put("v", sloppyOptions(3))
			mustSucceed(t, err)
			wantStored(t, "v", c.nodes[member])
		})
	}
}

// The first zone has lost two owners, which must not weaken the quorum of the second zone.
func TestHintDoesNotOutvoteTheOwnersOfAnyZone(t *testing.T) {
	for _, level := range []Level{LevelLocalQuorum, LevelEachQuorum} {
		runTwoZones(t, func(t *testing.T, c *testCluster, a, b []*testNode) {
			c.takeDown(a[1], a[2], b[1])
			c.delayCallsTo(overdueReply, b[2])

			_, err := b[0].put("v", zoneOptions(level))
			mustSucceed(t, err)
			wantStored(t, "v", b[2])
		})
	}
}

func TestFallbackCompletesAReadOnlyIfTheOwnersCannot(t *testing.T) {
	older := newObject(9, "old")
	newer := overwrite(older, 10, "new")

	for name, change := range map[string]func(r *GetRequest){
		"plain":               func(*GetRequest) {},
		"with a repair first": func(r *GetRequest) { r.RepairBefore = true },
		"partial":             func(r *GetRequest) { r.Partial = true },
	} {
		for _, hasOlder := range []bool{false, true} {
			runWithOwners(t, name, func(t *testing.T, c *testCluster, nodes []*testNode) {
				if hasOlder {
					nodes[0].seed(testKey, older)
				}
				c.takeDown(nodes[1])
				nodes[2].seed(testKey, newer)
				c.delayCallsTo(overdueReply, nodes[2])

				r := GetRequest{Key: testKey, Options: sloppyOptions(3)}
				change(&r)
				got, err := nodes[0].coordinator.Get(t.Context(), r)
				if err != nil || !got.Object.Equal(newer) || got.Receipt.Primaries != 2 || got.Unanimous {
					t.Errorf("got %q with %+v, %v", joinValues(got.Object), got.Receipt, err)
				}
			})
		}
	}

	runWithOwners(t, "the value of a hint stays", func(t *testing.T, c *testCluster, nodes []*testNode) {
		nodes[3].seedHint(nodes[1], newer)
		c.delayCallsTo(overdueReply, nodes[1], nodes[2])

		got, err := nodes[0].get(sloppyOptions(3))
		if err != nil || !got.Object.Equal(newer) {
			t.Errorf("got %q, %v", joinValues(got.Object), err)
		}
	})
}

func TestRequestForOneReplicaAwaitsNoOutvotedOwner(t *testing.T) {
	runWithOwners(t, "read", func(t *testing.T, c *testCluster, nodes []*testNode) {
		nodes[3].seedHint(nodes[0], newObject(9, "v"))
		c.makeUnresponsive(nodes[:3]...)

		start := time.Now()
		if _, err := nodes[3].get(oneReplicaOptions()); err != nil || time.Since(start) != defaultHintAfter {
			t.Errorf("got %v after %v", err, time.Since(start))
		}
	})
	runWithOwners(t, "search for an earlier attempt", func(t *testing.T, c *testCluster, nodes []*testNode) {
		nodes[0].seed(testKey, newObject(9, "v"))
		c.makeUnresponsive(nodes[1:3]...)
		plan := PlanRead(ForRetry, &PlannedWrite{Options: oneReplicaOptions(), Replicas: 3})
		plan.Key = testKey

		timeout := 10 * time.Second
		start := time.Now()
		if _, err := plan.Run(t.Context(), nodes[0].coordinator.Get, &timeout); err != nil || time.Since(start) != defaultHintAfter {
			t.Errorf("got %v after %v", err, time.Since(start))
		}
	})
	runWithOwners(t, "write", func(t *testing.T, c *testCluster, nodes []*testNode) {
		nodes[0].store.fsync = slowReply
		c.takeDown(nodes[1:3]...)

		start := time.Now()
		if _, err := nodes[0].put("v", oneReplicaOptions()); err != nil || time.Since(start) != 0 {
			t.Errorf("got %v after %v", err, time.Since(start))
		}
	})
}

// The late owner has the only copy of the newer value, and is the only other owner that can store a write.
func TestTimeoutThatEndsTheWaitForALateOwnerFailsTheRequest(t *testing.T) {
	older := newObject(9, "old")
	newer := overwrite(older, 10, "new")

	for timeout := 100 * time.Millisecond; timeout < 10*time.Second; timeout += timeout / 4 {
		runWithOwners(t, timeout.String(), func(t *testing.T, c *testCluster, nodes []*testNode) {
			nodes[0].seed(testKey, older)
			nodes[2].seed(testKey, newer)
			c.takeDown(nodes[1])
			c.delayCallsTo(overdueReply, nodes[2])
			o := sloppyOptions(3)
			o.Timeout = timeout

			read, err := nodes[0].get(o)
			isCurrent := err == nil && read.Object.Equal(newer)
			mayTimeOut := timeout <= defaultHintAfter+2*overdueReply // The owner sends its digest, and then its object.
			if !isCurrent && !(mayTimeOut && errors.Is(err, ErrTimeout)) {
				t.Errorf("the read has returned %q, %v", joinValues(read.Object), err)
			}

			written, err := nodes[0].put("v", o)
			isOnTwoOwners := err == nil && written.Receipt.Primaries == 2
			if !isOnTwoOwners && !(timeout < overdueReply && errors.Is(err, ErrTimeout)) {
				t.Errorf("the write has returned %+v, %v", written.Receipt, err)
			}
		})
	}
}

func TestTimeoutThatCoversTheWaitForFrozenOwnersFailsNoRequest(t *testing.T) {
	for timeout := outvotedWait + 50*time.Millisecond; timeout < time.Minute; timeout *= 2 {
		runWithOwners(t, timeout.String(), func(t *testing.T, c *testCluster, nodes []*testNode) {
			c.makeUnresponsive(nodes[1:3]...)
			o := sloppyOptions(3)
			o.Timeout = timeout

			_, err := nodes[0].put("v", o)
			mustSucceed(t, err)
			_, err = nodes[0].get(o)
			mustSucceed(t, err)
		})
	}
}

// The read before a plain PUT has only half of the timeout, but the time to spare depends on all of it.
func TestOptionalReadAwaitsOutvotedOwnersWithAModerateTimeout(t *testing.T) {
	runWithOwners(t, "4 s", func(t *testing.T, c *testCluster, nodes []*testNode) {
		older := newObject(9, "old")
		nodes[0].seed(testKey, older)
		c.takeDown(nodes[1])
		nodes[2].seed(testKey, overwrite(older, 10, "new"))
		c.delayCallsTo(overdueReply, nodes[2])

		plan := PlanRead(ForReplacement, &PlannedWrite{Options: sloppyOptions(3)})
		plan.Key = testKey
		timeout := 4 * time.Second
		if got, err := plan.Run(t.Context(), nodes[0].coordinator.Get, &timeout); err != nil || got.Receipt.Primaries != 2 {
			t.Errorf("got %+v, %v", got.Receipt, err)
		}
	})
}
