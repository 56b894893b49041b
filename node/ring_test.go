package node

// sleep-ok: all tests run in bubbles.

import (
	"errors"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/cluster/membership"
	"cartwheel/ring"
)

// Two of three members are leaving when the third is lost. The two have the only replicas, so they
// must stay.
func TestAllNextOwnersAreLost(t *testing.T) {
	for _, stage := range []ring.Stage{ring.StageCopying, ring.StageSwitching} {
		withTestEnv(t, func(t *testing.T, env *testEnv) {
			nodes := env.startCluster(3)
			nodes[0].put("k", "v")
			c := nodes[0].reconfigurer.Load()
			if err := c.Change(t.Context(), ring.Change{Leave: []string{nodes[0].self.UUID, nodes[1].self.UUID}}); err != nil {
				t.Fatal(err)
			}
			env.await("the stage", func() bool { return nodes[2].View().Ring.Stage() == stage })
			nodes[2].stopAbruptly()
			if err := c.Change(t.Context(), ring.Change{Dead: []string{nodes[2].self.UUID}}); err != nil {
				t.Fatal(err)
			}
			env.await("a ring of two", func() bool { return nodes[0].View().Ring.Settled() })
			nodes[1].get("k", "v")
		})
	}
}

// stopAbruptly closes the node's transport before stopping the node. During a graceful shutdown,
// the node could still agree to further ring versions.
func (m *testNode) stopAbruptly() {
	if err := m.transport.Close(); err != nil {
		m.env.t.Error(err)
	}
	m.stop()
}

// Two goroutines install rings, and the older ring comes last. The node must keep the cluster label
// of the newer ring.
func TestOlderRingDoesNotReplaceNewerRing(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(2)
		old := nodes[0].View().Ring.Document()
		alone := old
		alone.Version, alone.Parent, alone.Label = 2, old.Hash(), "alone"
		if err := errors.Join(nodes[0].reconfigurer.Load().Take(alone), nodes[1].reconfigurer.Load().Take(alone), nodes[0].installRing(old)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		nodes[0].put("k?w=all", "v")
	})
}

// A member that has left exits without an error only if it has transferred all its data, whichever
// ring versions it has seen since.
func TestExitStatusOfLeavingMember(t *testing.T) {
	for _, forceRemoved := range []bool{true, false} {
		withTestEnv(t, func(t *testing.T, env *testEnv) {
			nodes := env.startCluster(2)
			nodes[0].stop() // The test creates the ring versions itself.
			m := nodes[1]
			adopt := func(doc ring.Document, err error) ring.Document {
				if err := errors.Join(err, m.reconfigurer.Load().Take(doc)); err != nil {
					t.Fatal(err)
				}
				return doc
			}
			doc := adopt(m.View().Ring.Document().Begin(ring.Change{Leave: []string{m.self.UUID}}))
			for range 2 {
				doc, _ = doc.Advance()
				adopt(doc, nil)
			}
			var want error
			if forceRemoved {
				want = membership.ErrRemoved
				adopt(doc.GiveUp(m.self.UUID))
			} else {
				env.await("it to be clean", func() bool { return m.rebalanceProgress.Report(doc.Version, true).Clean })
				missed, _ := doc.Advance()
				adopt(missed.Begin(ring.Change{}))
			}
			<-m.exited
			if !errors.Is(m.err, want) {
				t.Errorf("given up: %v; it ends with %v", forceRemoved, m.err)
			}
			m.err = nil
		})
	}
}

// All nodes stop while one is joining, and come back at new addresses. Their only seed is the
// joining node.
func TestAllAddressesChangeWithJoinerAsOnlySeed(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := append(env.startCluster(2), env.startJoiner("n3", 3))
		nodes[0].put("k", "v")
		env.await("copying", func() bool { return nodes[2].View() != nil && nodes[2].View().Ring.Stage() == ring.StageCopying })
		for _, m := range slices.Backward(nodes) {
			m.stopAbruptly()
		}
		for i, m := range slices.Backward(nodes) {
			nodes[i] = env.startJoiner(m.cfg.Name, 21+i, func(c *Config) { c.Join = []string{"10.0.0.23:7000"} })
			time.Sleep(5 * time.Second)
		}
		env.awaitSettled(nodes...)
		nodes[2].get("k", "v")
	})
}
