package quorum

import (
	"testing"
	"time"

	"cartwheel/vclock"
)

func TestWriteWithoutAnyAcknowledgementMayStillBeStored(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		n := c.nodes[0]
		n.store.failCommit = refusedError(StorageDown)
		n.links[1].breaks = true
		n.links[2].breaks = true

		_, err := n.put("v", strictOptions(3))
		if !wantUnsatisfied(t, err, "DW", 0, 2).Written {
			t.Error("the error says that nothing was written")
		}
	})
}

// The first owner stores the write, fails its quorum, and is force-removed meanwhile.
func TestAttemptAfterAForceRemovedOwnerIsARepeatInTheRemainingTime(t *testing.T) {
	runWithOwners(t, "the owner is cut off", func(t *testing.T, c *testCluster, nodes []*testNode) {
		nodes[0].links[nodes[1].index].cut = true
		nodes[0].links[nodes[2].index].cut = true
		nodes[3].links[nodes[0].index].delay = slowReply

		forwards, _ := watchRequests(nodes[3])
		nodes[3].changeView(func(v *View) {
			if len(forwards) > 0 {
				v.Ring = newRing(t, 5, 3, nodes[0].index)
			}
		})

		r := newPutRequest("v", strictOptions(3), nil)
		nodes[3].mustUpdate(t, r)

		<-forwards
		if second := (<-forwards).Request; !second.IsRepeat || second.Timeout != r.Timeout-slowReply {
			t.Errorf("the second attempt is %+v", second)
		}
	})
}

func TestOwnerRemembersAnAppliedUpdateWhileItTriesAnotherOwner(t *testing.T) {
	runWithOwners(t, "the first owner refuses", func(t *testing.T, _ *testCluster, nodes []*testNode) {
		r := newIncrement(t, 1)
		seedUpdate(t, r, nodes[:3]...)
		nodes[1].store.applied = r.RequestID
		nodes[0].store.writeErr = refusedError(StorageDown)

		mints := watchMints(nodes[1])
		nodes[1].interrupt()
		nodes[1].mustUpdate(t, r)

		if m := <-mints; !m.InBase {
			t.Error("the store was not told that the update has been applied")
		}
	})
}

func TestInterruptedNodeReplacesTheLastWriteThatItHasMissed(t *testing.T) {
	runWithOwners(t, "a put without an id", func(t *testing.T, _ *testCluster, nodes []*testNode) {
		r := newForgottenPut(nodes[1:3]...)
		r.RequestID = vclock.RequestID{}
		r.Lossy = true

		nodes[0].interrupt()
		nodes[0].mustUpdate(t, r)
		wantStored(t, string(r.Value), nodes[:3]...)
	})
}

func TestRetryThatCannotReachPWIsNotStored(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		c.takeDown(c.nodes[1:]...)

		r := newPutRequest("v", Options{N: 3, W: 1, PW: 2, Timeout: time.Second}, nil)
		r.Attempt = 2
		wantUnsatisfied(t, c.nodes[0].update(r), "PW", 1, 2)
		wantStored(t, "", c.nodes...)
	})
}

func TestRepeatOfAPutToEveryZoneReadsEveryZone(t *testing.T) {
	runTwoZones(t, func(t *testing.T, c *testCluster, a, b []*testNode) {
		c.countPerZone(a, b)
		c.delayCallsTo(slowReply, b...)

		r := newForgottenPut(b[:2]...)
		r.Options = zoneOptions(LevelEachQuorum)
		r.IsRepeat = true

		_, err := a[0].coordinator.Coordinate(t.Context(), r, false)
		mustSucceed(t, err)
		wantStored(t, "later", a[0])
	})
}
