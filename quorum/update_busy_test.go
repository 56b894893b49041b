package quorum

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster/lag"
	"cartwheel/internal/model/crdt"
)

// timeIncrement increments the test key with the given timeout, and returns how long that took.
func (n *testNode) timeIncrement(t *testing.T, timeout time.Duration) time.Duration {
	t.Helper()
	r, start := newUpdateRequest(t, crdt.Counter, `1`), time.Now()
	r.Timeout = timeout
	n.mustUpdate(t, r)
	return time.Since(start)
}

// All owners need more than a third of the timeout, so a second attempt would only add to their load.
func TestUpdateWaitsForBusyOwner(t *testing.T) {
	for name, tc := range map[string]struct {
		sender     int
		firstFails bool
	}{
		"another node coordinates": {sender: 3},
		"the sender coordinates":   {sender: 1, firstFails: true},
	} {
		runWithOwners(t, name, func(t *testing.T, _ *testCluster, nodes []*testNode) {
			for _, n := range nodes {
				n.store.fsync = 400 * time.Millisecond
			}
			sender := nodes[tc.sender]
			sender.links[nodes[0].index].cut = tc.firstFails
			sender.timeIncrement(t, time.Minute)
			for _, n := range nodes {
				n.store.fsync = 340 * time.Millisecond
			}
			for range 100 { // These outlast the memory of the first, slowest update.
				sender.timeIncrement(t, 600*time.Millisecond)
			}
			if got := sender.coordinator.Stats().Reforwarded; got != 0 {
				t.Errorf("the updates had %d second attempts, want none", got)
			}
			wantTyped(t, "101", nodes[:3]...)
		})
	}
}

func TestUpdateLeavesOwnerThatStops(t *testing.T) {
	const ms = time.Millisecond
	for name, tc := range map[string]struct {
		usualDelay, idle, timeout time.Duration
		showsLife                 bool
		want                      time.Duration
	}{
		"a fast owner gets a third of the timeout": {usualDelay: 10 * ms, timeout: 900 * ms, want: 300 * ms},
		"a busy owner gets twice its delay":        {usualDelay: 400 * ms, timeout: 900 * ms, want: 800 * ms},
		"an old delay does not count":              {usualDelay: 400 * ms, idle: time.Minute, timeout: 900 * ms, want: 300 * ms},
		"a silent owner gets at most a second":     {usualDelay: 900 * ms, timeout: time.Minute, want: time.Second},
		"a hung owner gets at most hangTimeout":    {usualDelay: 4 * time.Second, showsLife: true, timeout: 9 * time.Second, want: hangTimeout},
	} {
		runWithOwners(t, name, func(t *testing.T, _ *testCluster, nodes []*testNode) {
			first := nodes[0].index
			sender := &testNode{coordinator: New(Config{}, func() *View {
				v := nodes[3].view()
				v.Replicas[first] = replicaWithHealth{Replica: v.Replicas[first], usable: true, answering: true, alive: tc.showsLife}
				return v
			})}
			defer sender.coordinator.Close()
			nodes[3].links[first].delay = tc.usualDelay
			sender.timeIncrement(t, time.Minute)
			time.Sleep(tc.idle)
			nodes[3].links[first].unresponsive = true
			if got := sender.timeIncrement(t, tc.timeout); got != tc.want {
				t.Errorf("the second owner applied the update after %v, want %v", got, tc.want)
			}
			wantMints(t, nodes[:3], 1, 1, 0)
		})
	}
}

// The first owner never gets to one update, but completes other updates for some time.
func TestUpdateStaysWithOwnerThatMakesProgress(t *testing.T) {
	const interval, busyTime = 2 * time.Second, 12 * time.Second
	runWithOwners(t, "a long queue", func(t *testing.T, _ *testCluster, nodes []*testNode) {
		first := nodes[0].index
		sender := &testNode{coordinator: New(Config{}, func() *View {
			v := nodes[3].view()
			v.Replicas[first] = replicaWithHealth{Replica: v.Replicas[first], usable: true, answering: true, alive: true}
			return v
		})}
		defer sender.coordinator.Close()

		var queued sync.WaitGroup
		defer queued.Wait()

		nodes[3].links[first].unresponsive = true
		queued.Go(func() {
			if got, want := sender.timeIncrement(t, time.Minute), busyTime+hangTimeout; got != want {
				t.Errorf("the update was repeated after %v, want %v", got, want)
			}
		})
		synctest.Wait()
		nodes[3].links[first].unresponsive = false

		for range busyTime / interval {
			time.Sleep(interval)
			sender.timeIncrement(t, time.Minute)
		}
	})
}

// One slow update makes later updates wait for their whole timeout, and also makes that wait too usual to cause a probe.
func TestUpdateThatTimesOutProbesOwner(t *testing.T) {
	const timeout = 500 * time.Millisecond
	runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
		nodes := c.preferenceList(testKey)
		var meters lag.Members
		for range nodes {
			meters = append(meters, new(lag.Meter))
		}
		sender := &testNode{coordinator: New(Config{}, func() *View {
			v := nodes[3].view()
			v.Lag = meters
			return v
		})}
		defer sender.coordinator.Close()
		meter, toOwner := meters[nodes[0].index], nodes[3].links[nodes[0].index]
		meter.SetProbe(func(done func(time.Duration, error)) { done(0, nil) })
		toOwner.delay = 900 * time.Millisecond
		sender.timeIncrement(t, time.Minute)

		meter.SetProbe(func(done func(time.Duration, error)) { done(timeout, nil) })
		toOwner.unresponsive = true
		r := newUpdateRequest(t, crdt.Counter, `1`)
		r.Timeout = timeout
		if err := sender.update(r); !errors.Is(err, ErrTimeout) {
			t.Fatalf("the first update after the owner's disk hung returned %v, want a timeout", err)
		}
		if got := sender.timeIncrement(t, timeout); got != 0 {
			t.Errorf("the next update waited %v for the hung owner", got)
		}
	})
}
