package faults

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/tools/chaos/control"
)

// TestCounterIsExactUnderFaults has 64 clients increment one hot counter and a few others, while the
// first owner of the hot counter is killed, paused and partitioned. The clients retry every
// increment until it is acknowledged, so each counter must equal the number of its increments.
func TestCounterIsExactUnderFaults(t *testing.T) {
	t.Parallel()
	c := startCounterCluster(t, 3)
	c.runRound(t, c.preference[0], time.Second)
}

// TestCounterIsExactUnderLongFaults applies the faults to every node in turn, and finally to the
// first owner again. With five nodes, both sides of each partition acknowledge increments.
func TestCounterIsExactUnderLongFaults(t *testing.T) {
	if !longtest.Enabled() {
		t.Skip("the faults take several minutes; make test-long runs this test")
	}
	for _, nodes := range []int{3, 5} {
		t.Run(fmt.Sprintf("%d nodes", nodes), func(t *testing.T) {
			c := startCounterCluster(t, nodes)
			for _, victim := range append(c.preference, c.preference[0]) {
				c.runRound(t, victim, 4*time.Second)
			}
		})
	}
}

// counterCluster is a cluster with fault injection, and the counters that its clients increment.
type counterCluster struct {
	*incrementLoad
	chaos      *control.Client
	preference []string // all nodes, in the order of the hot counter's preference list
}

func startCounterCluster(t *testing.T, nodes int) *counterCluster {
	t.Helper()
	d := lab.StartChaosDev(t, nodes)
	chaos, err := control.New("http://" + e2e.Addr(d.Port+e2e.ChaosOffset))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(chaos.Close)
	c := &counterCluster{incrementLoad: newIncrementLoad(t, d, nodes), chaos: chaos}
	e2e.Eventually(t, e2e.ShortTimeout, "the bucket type exists", func() error {
		return c.nodes[0].SetTypeProperties(t.Context(), "counters", map[string]any{"datatype": "counter"})
	})
	explanation, err := c.explain(t.Context(), hotCounter)
	if c.preference = explanation.Preference; err != nil || len(c.preference) != nodes {
		t.Fatalf("the preference list is %v: %v", c.preference, err)
	}
	return c
}

// runRound kills, pauses and partitions the victim under load, each for at least the given time. The
// load ends during the partition. runRound then heals the partition and checks the counters.
func (c *counterCluster) runRound(t *testing.T, victim string, length time.Duration) {
	t.Helper()
	others := slices.DeleteFunc(slices.Clone(c.preference), func(name string) bool { return name == victim })
	minority, majority := []string{victim}, others
	hasSloppyMinority := len(others) > 2 // Two nodes can reach a sloppy quorum.
	if hasSloppyMinority {
		minority, majority = []string{victim, others[len(others)-1]}, others[:len(others)-1]
	}
	finish := c.start(t)
	c.awaitIncrements(t, c.preference, 0)
	for _, fault := range [][2]string{{"kill", "start"}, {"pause", "resume"}} {
		c.apply(t, control.NodeSteps(fault[0], victim))
		c.awaitIncrements(t, others, length)
		c.apply(t, control.NodeSteps(fault[1], victim))
		c.awaitIncrements(t, c.preference, length/2)
	}
	c.apply(t, control.PartitionSteps(minority, majority))
	c.awaitIncrements(t, majority, length)
	if hasSloppyMinority {
		c.incrementWithTimedIDs(t, minority)
	}
	finish()
	c.apply(t, control.HealSteps())
	c.expectExactCounters(t, victim)
}

func (c *counterCluster) apply(t *testing.T, steps []control.Step) {
	t.Helper()
	if _, err := c.chaos.Apply(t.Context(), steps); err != nil {
		t.Fatal(err)
	}
}

// expectExactCounters waits until the replicas have converged, and then requires the exact values
// from every node. Meanwhile it reads the hot counter, and records for how long it was too high.
func (c *counterCluster) expectExactCounters(t *testing.T, victim string) {
	t.Helper()
	healedAt, want := time.Now(), c.increments[hotCounter].Load()
	var excess int64
	var tooHighFor time.Duration
	e2e.Eventually(t, e2e.ShortTimeout, "the replicas have converged", func() error {
		for node := range c.nodes {
			// A read may still fail, and then says nothing about the value.
			if got, err := c.read(t.Context(), node, hotCounter, client.Quorum{Timeout: attemptTimeout}); err == nil && got > want {
				excess, tooHighFor = max(excess, got-want), time.Since(healedAt)
			}
		}
		return c.checkConverged(t.Context())
	})
	for counter := range c.increments {
		for node := range c.nodes {
			got, err := c.read(t.Context(), node, counter, client.Quorum{R: "1"})
			acknowledged, forgotten := c.increments[counter].Load(), c.forgotten[counter].Load()
			if err != nil || got < acknowledged || got > acknowledged+forgotten {
				t.Fatalf("after the faults of %s, n%d returns %d for counter %d, want %d and up to %d more (%v)",
					victim, node+1, got, counter, acknowledged, forgotten, err)
			}
		}
	}
	if c.retries.Load() == 0 {
		t.Error("no increment had to be retried, so the faults had no effect")
	}
	t.Attr("after_faults_of_"+victim, fmt.Sprintf("the hot counter is %d after %d retries and %d forgotten outcomes; it was up to %d too high for %v after healing",
		want, c.retries.Load(), c.forgotten[hotCounter].Load(), excess, tooHighFor.Round(time.Millisecond)))
}

// checkConverged returns an error unless all hints are delivered and the owners of each counter have
// identical replicas. It triggers read repair, so that the test need not wait for anti-entropy.
func (c *counterCluster) checkConverged(ctx context.Context) error {
	for _, node := range c.nodes {
		view, err := node.Cluster(ctx)
		if err != nil {
			return err
		}
		if !view.Ready || e2e.CountAlive(view.Members) < len(c.nodes) || view.Repair.HintsPending > 0 {
			return fmt.Errorf("%s sees %d nodes and has %d hints", view.Node, e2e.CountAlive(view.Members), view.Repair.HintsPending)
		}
	}
	for counter := range c.increments {
		_, readErr := c.read(ctx, 0, counter, client.Quorum{R: "all", PR: "all", ReadRepair: "before"})
		explanation, err := c.explain(ctx, counter)
		if err := errors.Join(readErr, err, explanation.CheckInSync()); err != nil {
			return err
		}
	}
	return nil
}
