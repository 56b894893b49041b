package quorum

import (
	"context"
	"fmt"
	"testing"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/vclock"
)

// newSessionRead returns a read with R=1 by a session that has seen the object.
func newSessionRead(seen vclock.Object) GetRequest {
	return GetRequest{Key: testKey, Session: seen.Clock, Options: oneReplicaOptions()}
}

func TestSessionLapsesOnlyAfterACompleteSearch(t *testing.T) {
	for name, fault := range map[string]func(c *testCluster, nodes []*testNode){
		"an owner and a fallback node are down": func(c *testCluster, nodes []*testNode) { c.takeDown(nodes[2:4]...) },
		"an owner is force-removed":             func(c *testCluster, nodes []*testNode) { c.forceRemove(nodes[2]) },
		"a member is leaving": func(c *testCluster, nodes []*testNode) {
			c.startLeaving(nodes[4])
		},
		"an owner fails after its first reply": func(c *testCluster, nodes []*testNode) {
			c.delayCallsTo(slowReply, nodes[4])
			time.AfterFunc(slowReply/2, func() { c.makeUnresponsive(nodes[2]) })
		},
		"a fallback node replies during the last round": func(c *testCluster, nodes []*testNode) {
			nodes[0].alive[nodes[4].index] = false
			c.delayCallsTo(failureGracePeriod+slowReply/2, nodes[4])
			c.delayCallsTo(slowReply, nodes[2])
		},
	} {
		runWithOwners(t, name, func(t *testing.T, c *testCluster, nodes []*testNode) {
			fault(c, nodes)
			_, err := nodes[0].coordinator.Get(t.Context(), newSessionRead(newObject(9, "v")))
			wantError(t, err, ErrSessionUnsatisfied)
		})
	}
}

// A local read has one round of its own, and its search has four.
func TestAbortedSearchIsNoSuccess(t *testing.T) {
	r := newSessionRead(newObject(99, "v"))
	r.Options = zoneOptions(LevelLocalQuorum)

	for round := range time.Duration(5) {
		at := round*slowReply + slowReply/2
		t.Run(at.String(), func(t *testing.T) {
			runTwoZones(t, func(t *testing.T, c *testCluster, a, _ []*testNode) {
				c.delayCallsTo(slowReply, c.nodes...)

				_, err := a[0].coordinator.Get(cancelAfter(t, at), r)
				wantError(t, err, context.Canceled)

				a[1].abortAfter(at)
				_, err = a[1].coordinator.Get(t.Context(), r)
				wantError(t, err, ErrClosed)
				time.Sleep(time.Minute)
			})
		})
	}
}

func TestSessionReadFailsIfItsNextStepCannotStart(t *testing.T) {
	written := newObject(9, "v")
	r := newSessionRead(written)
	r.R = 2
	r.RepairBefore = true

	// The node starts to shut down during the ordinary read, or during the search.
	for _, at := range []time.Duration{slowReply / 2, 3 * slowReply / 2} {
		runWithOwners(t, fmt.Sprint("shutdown after ", at), func(t *testing.T, c *testCluster, nodes []*testNode) {
			nodes[3].seedHint(nodes[0], written)
			c.delayCallsTo(slowReply, nodes...)
			time.AfterFunc(at, nodes[0].coordinator.Close)

			_, err := nodes[0].coordinator.Get(t.Context(), r)
			wantError(t, err, ErrClosed)
		})
	}

	runWithOwners(t, "a new ring before the repair", func(t *testing.T, _ *testCluster, nodes []*testNode) {
		nodes[3].seedHint(nodes[0], written)
		nodes[0].changeView(func(v *View) {
			if nodes[0].links[nodes[3].index].reads.Load() > 0 {
				v.Ring = newRing(t, 5, 3)
			}
		})

		_, err := nodes[0].coordinator.Get(t.Context(), r)
		wantError(t, err, ErrSessionUnsatisfied)
	})
}

func TestSessionReadHidesNoError(t *testing.T) {
	written := newObject(9, largeValue)

	runWithOwners(t, "a failed quorum", func(t *testing.T, c *testCluster, nodes []*testNode) {
		nodes[0].seed(testKey, written)
		c.takeDown(nodes[1:]...)

		r := newSessionRead(written)
		r.R = 2
		_, err := nodes[0].coordinator.Get(t.Context(), r)
		wantUnsatisfied(t, err, "R", 1, 2)
	})

	runWithOwners(t, "an exhausted quota", func(t *testing.T, _ *testCluster, nodes []*testNode) {
		nodes[2].seed(testKey, written)

		r := newSessionRead(written)
		r.Room = exhaustedQuota{}
		_, err := nodes[0].coordinator.Get(t.Context(), r)
		wantError(t, err, ErrQuotaExceeded)
	})

	runWithOwners(t, "a partial result", func(t *testing.T, c *testCluster, nodes []*testNode) {
		nodes[1].seed(testKey, newObject(8, "other"))
		c.takeDown(nodes[2])

		r := newSessionRead(written)
		r.Partial = true
		got, err := nodes[0].coordinator.Get(t.Context(), r)
		wantError(t, err, ErrSessionUnsatisfied)
		if joinValues(got.Object) != "other" {
			t.Errorf("the partial result is %q", joinValues(got.Object))
		}
	})
}

func TestSearchMergesAndCountsEveryReply(t *testing.T) {
	runWithOwners(t, "the last hint has the write", func(t *testing.T, _ *testCluster, nodes []*testNode) {
		written := newObject(9, "v")
		r := newSessionRead(written)
		r.RequestID = vclock.RequestID{5}

		nodes[1].seed(testKey, newObject(8, "other"))
		nodes[1].store.applied = r.RequestID
		nodes[4].seedHint(nodes[2], written)

		got, err := nodes[0].coordinator.Get(t.Context(), r)
		mustSucceed(t, err)
		if joinValues(got.Object) != "other,v" || !got.Did || got.Unanimous {
			t.Errorf("got %+v", got)
		}

		if want := (Receipt{Replicas: 4, Primaries: 3, Fallbacks: 1, N: 3, Ring: 7, Stale: 3}); got.Receipt != want {
			t.Errorf("the receipt is %+v, want %+v", got.Receipt, want)
		}
		wantStored(t, "other,v", nodes[:3]...)
	})
}

func TestSearchStoresItsResultInBothPlacements(t *testing.T) {
	runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
		stays, _, joins := startReplacement(t, c)
		written := newObject(9, "v")
		joins.seed(testKey, written)
		joins.store.writeErr = refusedError(StorageDown)

		r := newSessionRead(written)
		r.R = 3
		r.RepairBefore = true
		_, err := stays[0].coordinator.Get(t.Context(), r)
		wantUnsatisfied(t, err, "R", 2, 3)
	})
}

func TestRemovalIncludesTheWritesOfItsSession(t *testing.T) {
	runWithOwners(t, "the writes are out of reach", func(t *testing.T, c *testCluster, nodes []*testNode) {
		r := newRemoval(t, "a", vclock.Object{})
		r.Update.Context = seedSet(t, nodes[2]).Clock
		c.takeDown(nodes[2])

		wantRefusal(t, nodes[0].update(r), Failed)
	})

	runWithOwners(t, "the storing node of a delete lacks them", func(t *testing.T, _ *testCluster, nodes []*testNode) {
		r := DeleteRequest{Key: testKey, Session: seedSet(t, nodes[2]).Clock, Options: typedOptions(crdt.Set)}
		r.R = 1

		_, err := nodes[2].coordinator.Delete(t.Context(), r)
		mustSucceed(t, err)
		wantTyped(t, "", nodes[:3]...)
	})
}

func TestReceiptOfALocalSearchCountsOnlyItsZone(t *testing.T) {
	runTwoZones(t, func(t *testing.T, _ *testCluster, a, b []*testNode) {
		written := newObject(99, "v")
		a[3].seedHint(a[0], newObject(98, "other"))
		b[3].seedHint(b[0], written)

		r := newSessionRead(written)
		r.Options = zoneOptions(LevelLocalQuorum)
		got, err := a[0].coordinator.Get(t.Context(), r)
		if err != nil || got.Receipt.Primaries != 3 || got.Receipt.Fallbacks != 1 {
			t.Errorf("got %+v, %v", got.Receipt, err)
		}
	})
}
