package quorum

import (
	"testing"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/vclock"
)

func newRenewal(t *testing.T, element string, ttl time.Duration) PutRequest {
	r := newUpdateRequest(t, crdt.Set, `{"add":"`+element+`"}`)
	r.Expiry = time.Now().Add(ttl).UnixMilli()
	return r
}

func TestSurveyReach(t *testing.T) {
	for _, test := range []struct {
		missing, w int
		want       crdt.Reach
	}{
		{0, 1, crdt.AllOperations}, {1, 0, crdt.SomeOperations}, {1, 1, crdt.SomeOperations},
		{1, 2, crdt.AllAcknowledged}, {2, 2, crdt.SomeOperations}, {2, 3, crdt.SomeOperations},
	} {
		if got := surveyReach(test.missing, spareMembers(test.w)); got != test.want {
			t.Errorf("%+v: the reach is %d", test, got)
		}
	}
}

func TestExpiredContentIsDiscardedOnlyIfNoQuorumIsMissing(t *testing.T) {
	for name, test := range map[string]struct {
		fault    func(c *testCluster, nodes []*testNode)
		siblings int // and actors
	}{
		"healthy":            {func(*testCluster, []*testNode) {}, 1},
		"an owner is down":   {func(c *testCluster, nodes []*testNode) { c.takeDown(nodes[2]) }, 1},
		"a fallback is down": {func(c *testCluster, nodes []*testNode) { c.takeDown(nodes[4]) }, 1},
		"two are down":       {func(c *testCluster, nodes []*testNode) { c.takeDown(nodes[3:]...) }, 2},
		"one is down, and one recovers": {func(c *testCluster, nodes []*testNode) {
			c.takeDown(nodes[4])
			nodes[2].store.readErr = refusedError(Recovering)
		}, 2},
		"two are cut off": {func(_ *testCluster, nodes []*testNode) {
			nodes[0].links[nodes[2].index].cut = true
			nodes[0].links[nodes[3].index].cut = true
		}, 2},
	} {
		runWithOwners(t, name, func(t *testing.T, c *testCluster, nodes []*testNode) {
			nodes[0].mustUpdate(t, newRenewal(t, "old", time.Minute))
			time.Sleep(time.Hour)

			test.fault(c, nodes)
			nodes[1].mustUpdate(t, newRenewal(t, "new", time.Minute))

			wantTyped(t, `["new"]`, nodes[0])
			if o := nodes[0].object(testKey); len(o.Siblings) != test.siblings || len(o.Clock) != test.siblings {
				t.Errorf("%d siblings and %d actors, want %d", len(o.Siblings), len(o.Clock), test.siblings)
			}
		})
	}
}

func TestRenewalThatOnlyHintsHaveIsFound(t *testing.T) {
	runWithOwners(t, "undelivered", func(t *testing.T, _ *testCluster, nodes []*testNode) {
		nodes[0].mustUpdate(t, newRenewal(t, "old", time.Minute))
		renewal := seedUpdate(t, newRenewal(t, "hinted", 2*time.Hour))
		nodes[4].store.records[recordKey(nodes[1].uuid(), testKey.Name())] = vclock.Record{Object: renewal}
		time.Sleep(time.Hour)

		nodes[0].mustUpdate(t, newRenewal(t, "new", time.Minute))
		wantTyped(t, `["hinted","new","old"]`, nodes[0])
	})
}

func TestContextThatNoMemberKnowsNeedsAllMembers(t *testing.T) {
	runWithOwners(t, "reaped", func(t *testing.T, _ *testCluster, nodes []*testNode) {
		removal := newRemoval(t, "a", seedSet(t))

		nodes[4].store.readErr = refusedError(Busy)
		if err := nodes[0].update(removal); err == nil {
			t.Error("the removal has succeeded, although a member may have its element")
		}
		wantMints(t, nodes, 0, 0, 0, 0, 0)

		nodes[4].store.readErr = nil
		nodes[0].mustUpdate(t, removal)
	})
}

func TestOneSlowMemberDelaysASurveyOnlyBriefly(t *testing.T) {
	for name, slow := range map[string]int{"an owner": 2, "a fallback node": 4} {
		runWithOwners(t, name, func(t *testing.T, _ *testCluster, nodes []*testNode) {
			nodes[0].mustUpdate(t, newRenewal(t, "old", time.Minute))
			time.Sleep(time.Hour)

			nodes[0].links[nodes[slow].index].delay = time.Second
			start := time.Now()
			nodes[0].mustUpdate(t, newRenewal(t, "new", time.Minute))

			if took, o := time.Since(start), nodes[0].object(testKey); took > 100*time.Millisecond || len(o.Siblings) != 1 {
				t.Errorf("the update has taken %v, and has left %d siblings", took, len(o.Siblings))
			}
			time.Sleep(time.Minute)
		})
	}
}

// The key is reaped between the read of the receiving node and the update.
func TestReadContextThatNoMemberKnowsIsAccepted(t *testing.T) {
	runWithOwners(t, "reaped", func(t *testing.T, _ *testCluster, nodes []*testNode) {
		r := newUpdateRequest(t, crdt.Set, `{"add":"a"}`)
		r.Update = withReadContext(&crdt.Update{Operation: crdt.Delete(crdt.Set)}, seedSet(t))
		nodes[0].mustUpdate(t, r)
	})
}

// A fallback node has no dormant states, so it would accept the update, and the owners would merge its sibling.
func TestFallbackNodeDoesNotBypassTheLimitOfDormantStates(t *testing.T) {
	runCluster(t, 6, 3, func(t *testing.T, c *testCluster) {
		nodes := c.preferenceList(testKey)
		c.takeDown(nodes[4:]...)
		for range 64 {
			nodes[0].mustUpdate(t, newRenewal(t, "a", time.Minute))
			time.Sleep(time.Hour)
		}

		r := newRenewal(t, "a", time.Minute)
		r.Sloppy = true
		err := nodes[0].update(r)
		if siblings := len(nodes[0].object(testKey).Siblings); !hasReason(err, TooLarge) || siblings != 64 {
			t.Errorf("the update has returned %v, and the key has %d siblings", err, siblings)
		}
	})
}
