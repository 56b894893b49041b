package quorum

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"
)

// editViews applies a change to each view that the node's coordinator gets.
func (n *testNode) editViews(change func(*View)) {
	original := n.coordinator.view
	n.coordinator.view = func() *View {
		v := *original()
		change(&v)
		return &v
	}
}

func TestOwnersThatGossipWronglyReportsAsDownAreNotOutvoted(t *testing.T) {
	for name, doubt := range map[string]func(*View){
		"reconnecting": func(v *View) { v.IsReconnecting = func() bool { return true } },
		"connected":    func(v *View) { v.MayBeReachable = func(int) bool { return true } },
	} {
		runWithOwners(t, name, func(t *testing.T, c *testCluster, nodes []*testNode) {
			fallback := nodes[3].coordinator.view().Self
			nodes[0].editViews(func(v *View) {
				v.Alive = make([]bool, len(v.Alive))
				v.Alive[fallback] = true
				doubt(v)
			})
			c.delayCallsTo(overdueReply, nodes[1], nodes[2])

			written, err := nodes[0].put("v", sloppyOptions(3))
			if err != nil || written.Receipt.Primaries < 2 {
				t.Errorf("the put has returned %+v, %v", written.Receipt, err)
			}
			read, err := nodes[0].get(sloppyOptions(3))
			if err != nil || read.Receipt.Primaries < 2 {
				t.Errorf("the read has returned %+v, %v", read.Receipt, err)
			}
		})
	}
}

// A node's circuit breakers open while the node itself is isolated, so they prove nothing afterwards.
func TestOwnersWithOpenBreakersAreAwaitedOnlyWhileReconnecting(t *testing.T) {
	for name, isReconnecting := range map[string]bool{"reconnecting": true, "connected": false} {
		runWithOwners(t, name, func(t *testing.T, c *testCluster, nodes []*testNode) {
			nodes[0].suspect(nodes[1], nodes[2])
			nodes[0].editViews(func(v *View) { v.IsReconnecting = func() bool { return isReconnecting } })
			c.delayCallsTo(overdueReply, nodes[1], nodes[2])

			written, err := nodes[0].put("v", sloppyOptions(3))
			if err != nil || written.Receipt.HasOwnerMajority() != isReconnecting {
				t.Errorf("the put has returned %+v, %v", written.Receipt, err)
			}

			read, err := nodes[0].get(sloppyOptions(3))
			if err != nil || read.Receipt.HasOwnerMajority() != isReconnecting {
				t.Errorf("the read has returned %+v, %v", read.Receipt, err)
			}
		})
	}
}

func TestOwnersThatCannotReplyAreNotAwaited(t *testing.T) {
	for name, ruleOut := range map[string]func(*testCluster, []*testNode){
		"force-removed while reconnecting": func(c *testCluster, nodes []*testNode) {
			c.forceRemove(nodes[1])
			c.forceRemove(nodes[2])
			nodes[0].editViews(func(v *View) { v.IsReconnecting = func() bool { return true } })
		},
		"down for gossip and the transport": func(_ *testCluster, nodes []*testNode) {
			nodes[0].alive[nodes[1].index] = false
			nodes[0].alive[nodes[2].index] = false
			nodes[0].editViews(func(v *View) { v.MayBeReachable = func(int) bool { return false } })
		},
	} {
		runWithOwners(t, name, func(t *testing.T, c *testCluster, nodes []*testNode) {
			c.makeUnresponsive(nodes[1], nodes[2])
			ruleOut(c, nodes)

			start := time.Now()
			_, err := nodes[0].put("v", sloppyOptions(3))
			mustSucceed(t, err)
			_, err = nodes[0].get(sloppyOptions(3))
			mustSucceed(t, err)

			if waited := time.Since(start); waited != 0 {
				t.Errorf("a put and a read have waited for %v", waited)
			}
		})
	}
}

func TestReconnectingNodeWritesToAnOwnerThatReturnsDuringThePut(t *testing.T) {
	runWithOwners(t, "two owners are down", func(t *testing.T, c *testCluster, nodes []*testNode) {
		c.takeDown(nodes[1], nodes[2])
		nodes[0].editViews(func(v *View) { v.IsReconnecting = func() bool { return true } })

		toOwner := nodes[0].links[nodes[1].index]
		heal := time.AfterFunc(3*askAgainInterval/2, func() { toOwner.set(func(l *link) { l.cut = false }) })
		defer heal.Stop()

		written, err := nodes[0].put("v", sloppyOptions(3))
		if err != nil || !written.Receipt.HasOwnerMajority() {
			t.Errorf("the put has returned %+v, %v", written.Receipt, err)
		}
	})
}

func TestReadThatIsCanceledBetweenTwoRoundsFails(t *testing.T) {
	runWithOwners(t, "two owners are down", func(t *testing.T, c *testCluster, nodes []*testNode) {
		nodes[0].seed(testKey, newObject(9, "v"))
		c.takeDown(nodes[1], nodes[2])
		nodes[0].editViews(func(v *View) { v.IsReconnecting = func() bool { return true } })

		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(askAgainInterval/2, cancel)

		got, err := nodes[0].coordinator.Get(ctx, GetRequest{Key: testKey, Options: sloppyOptions(3)})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("the read has returned %q, %v", joinValues(got.Object), err)
		}
	})
}

func TestRequestFailsIfItsTimeoutEndsWhileTheNodeIsReconnecting(t *testing.T) {
	const reconnecting = 3 * time.Second
	requests := map[string]func(*testNode, Options) error{
		"put":  func(n *testNode, o Options) error { _, err := n.put("v", o); return err },
		"read": func(n *testNode, o Options) error { _, err := n.get(o); return err },
	}

	for name, request := range requests {
		for timeout, want := range map[time.Duration]error{reconnecting - time.Second: ErrTimeout, reconnecting + time.Second: nil} {
			runWithOwners(t, fmt.Sprint(name, " within ", timeout), func(t *testing.T, c *testCluster, nodes []*testNode) {
				nodes[0].seed(testKey, newObject(9, "old"))
				c.takeDown(nodes[1], nodes[2])
				start := time.Now()
				nodes[0].editViews(func(v *View) { v.IsReconnecting = func() bool { return time.Since(start) < reconnecting } })

				o := sloppyOptions(3)
				o.Timeout = timeout
				if err := request(nodes[0], o); !errors.Is(err, want) || time.Since(start) > timeout {
					t.Errorf("got %v after %v, want %v", err, time.Since(start), want)
				}
			})
		}
	}
}

func TestReconnectingNodeAsksTheOwnersOfItsZoneAgain(t *testing.T) {
	for _, level := range []Level{LevelLocalQuorum, LevelEachQuorum} {
		runTwoZones(t, func(t *testing.T, c *testCluster, _, b []*testNode) {
			b[0].editViews(func(v *View) {
				v.Alive = slices.Clone(v.Alive)
				v.Alive[b[1].index] = false
				v.Alive[b[2].index] = false
				v.IsReconnecting = func() bool { return true }
			})
			c.takeDown(b[1])
			c.delayCallsTo(overdueReply, b[2])

			_, err := b[0].put("v", zoneOptions(level))
			mustSucceed(t, err)
			wantStored(t, "v", b[2])

			read, err := b[0].get(zoneOptions(LevelLocalQuorum))
			if err != nil || read.Receipt.Primaries < 2 {
				t.Errorf("the read has returned %+v, %v", read.Receipt, err)
			}
		})
	}
}

func TestFallbackNodesDoNotCompleteTheReadOfADelete(t *testing.T) {
	for name, tc := range map[string]struct {
		down, receiver int
		r, pr, w       Level
		missedPR       int // 0 if the delete succeeds
	}{
		"two owners":           {down: 1, r: LevelQuorum, w: 2},
		"one owner":            {down: 2, r: LevelQuorum, w: 2, missedPR: 2},
		"one owner, forwarded": {down: 2, receiver: 4, r: 2, w: 2, missedPR: 2},
		"one owner, pr=1":      {down: 2, r: 2, pr: 1, w: 2, missedPR: 2},
		"two owners, r=3":      {down: 1, r: 3, w: 2, missedPR: 3},
		"two owners, pr=3":     {down: 1, r: 2, pr: 3, w: 2, missedPR: 3},
		"two owners, pr=all":   {down: 1, r: 2, pr: LevelAll, w: 2, missedPR: 3},
		"one owner, r=1":       {down: 2, r: 1, w: 2},
		"no owner, r=1":        {down: 3, receiver: 3, r: 1, w: 2, missedPR: 1},
		"no owner, eventual":   {down: 3, receiver: 3, r: 1, w: 1},
	} {
		runWithOwners(t, name, func(t *testing.T, c *testCluster, nodes []*testNode) {
			nodes[0].seed(testKey, newObject(9, "old"))
			nodes[3].seedHint(nodes[0], newObject(9, "old"))
			c.takeDown(nodes[3-tc.down : 3]...)

			o := sloppyOptions(3)
			o.R, o.PR, o.W, o.DW = tc.r, tc.pr, tc.w, tc.w
			got, err := nodes[tc.receiver].coordinator.Delete(t.Context(), DeleteRequest{Key: testKey, Options: o})
			if tc.missedPR == 0 {
				if err != nil || got.NotFound || got.Receipt.FellShort {
					t.Errorf("the delete has returned %+v, %v", got, err)
				}
				return
			}

			missed, ok := errors.AsType[*UnsatisfiedError](err)
			if !ok || missed.Written || missed.Want != tc.missedPR {
				t.Errorf("the delete has returned %v, want a missed quorum of %d", err, tc.missedPR)
			}
			wantStored(t, "old", nodes[0])
		})
	}
}
