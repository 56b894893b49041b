package node_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/nodeparts"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
)

// Two of three members are leaving when the third is lost. The two have the only replicas, so they
// must stay.
func TestAllNextOwnersAreLost(t *testing.T) {
	for _, stage := range []ring.Stage{ring.StageCopying, ring.StageSwitching} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			nodes := env.StartCluster(3)
			nodes[0].Put("k", "v")
			c := nodes[0].Reconfigurer.Load()
			if err := c.Change(t.Context(), ring.Change{Leave: []string{nodes[0].Self().UUID, nodes[1].Self().UUID}}); err != nil {
				t.Fatal(err)
			}
			env.Await("the stage", func() bool { return nodes[2].View().Ring.Stage() == stage })
			nodes[2].StopAbruptly()
			if err := c.Change(t.Context(), ring.Change{Dead: []string{nodes[2].Self().UUID}}); err != nil {
				t.Fatal(err)
			}
			env.Await("a ring of two", func() bool { return nodes[0].View().Ring.Settled() })
			nodes[1].Get("k", "v")
		})
	}
}

// Two goroutines install rings, and the older ring comes last. The node must keep the cluster label
// of the newer ring.
func TestOlderRingDoesNotReplaceNewerRing(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(2)
		old := nodes[0].View().Ring.Document()
		alone := old
		alone.Version, alone.Parent, alone.Label = 2, old.Hash(), "alone"
		if err := errors.Join(nodes[0].Reconfigurer.Load().Adopt(alone), nodes[1].Reconfigurer.Load().Adopt(alone), nodes[0].InstallRing(old)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		nodes[0].Put("k?w=all", "v")
	})
}

// A member that has left exits without an error only if it has transferred all its data, whichever
// ring versions it has seen since.
func TestExitStatusOfLeavingMember(t *testing.T) {
	for _, forceRemoved := range []bool{true, false} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			nodes := env.StartCluster(2)
			nodes[0].Stop() // The test creates the ring versions itself.
			m := nodes[1]
			adopt := func(doc ring.Document, err error) ring.Document {
				if err := errors.Join(err, m.Reconfigurer.Load().Adopt(doc)); err != nil {
					t.Fatal(err)
				}
				return doc
			}
			doc := adopt(m.View().Ring.Document().Begin(ring.Change{Leave: []string{m.Self().UUID}}))
			for range 2 {
				doc, _ = doc.Advance()
				adopt(doc, nil)
			}
			var want error
			if forceRemoved {
				want = membership.ErrRemoved
				adopt(doc.GiveUp(m.Self().UUID))
			} else {
				env.Await("the node to transfer all its data", func() bool { return m.RebalanceProgress.Report(doc.Version, true).Clean })
				missed, _ := doc.Advance()
				adopt(missed.Begin(ring.Change{}))
			}
			<-m.Exited
			if !errors.Is(m.Err, want) {
				t.Errorf("force-removed: %v; the node exited with %v", forceRemoved, m.Err)
			}
			m.Err = nil
		})
	}
}

// All nodes stop while one is joining, and come back at new addresses. Their only seed is the
// joining node.
func TestAllAddressesChangeWithJoinerAsOnlySeed(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := append(env.StartCluster(2), env.StartJoiner("n3", 3))
		nodes[0].Put("k", "v")
		env.Await("copying", func() bool { return nodes[2].View() != nil && nodes[2].View().Ring.Stage() == ring.StageCopying })
		for _, m := range slices.Backward(nodes) {
			m.StopAbruptly()
		}
		for i, m := range slices.Backward(nodes) {
			nodes[i] = env.StartJoiner(m.Config.Name, 21+i, func(c *node.Config) { c.Join = []string{"10.0.0.23:7000"} })
			time.Sleep(5 * time.Second)
		}
		env.AwaitSettled(nodes...)
		nodes[2].Get("k", "v")
	})
}

// nextRingWithJoiner returns the ring version after doc, in which n2 joins.
func nextRingWithJoiner(doc ring.Document) ring.Document {
	next := doc
	next.Version, next.Parent = doc.Version+1, doc.Hash()
	next.Members = append([]ring.Member{}, doc.Members...)
	next.Members = append(next.Members, ring.Member{UUID: "00000000-0000-4000-8000-000000000002", Name: "n2", Peer: "10.0.0.2:7000", Weight: 1, Status: ring.StatusJoining})
	return next
}

// A request with a newer ring arrives when another goroutine has saved that ring but not installed
// it yet.
func TestFetchRingInstallsSavedRing(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		n := env.StartCluster(1)[0]
		next := nextRingWithJoiner(n.View().Ring.Document())
		if _, err := n.Bootstrapper.Chain().Adopt(next); err != nil {
			t.Fatal(err)
		}
		if err := n.FetchRing(transport.Peer{Node: "n2", Addr: "10.0.0.2:7000"}, next.Version); err != nil {
			t.Fatal(err)
		}
		if v := n.View(); v.Ring.Version() != next.Version || v.Before == nil || len(n.Gossip().Peers()) != 2 {
			t.Errorf("the request is served by version %d, among %d members", v.Ring.Version(), len(n.Gossip().Peers()))
		}
	})
}

// Requests that wait for an unavailable ring time out concurrently, not one after another.
func TestFetchRingTimesOutConcurrently(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		n := env.StartCluster(1)[0]
		start, ended := time.Now(), make(chan error)
		for range 100 {
			go func() { ended <- n.FetchRing(transport.Peer{Node: "n2", Addr: "10.0.0.2:7000"}, 9) }()
		}
		for range 100 {
			if err := <-ended; err == nil {
				t.Error("fetching a ring that no node has succeeded")
			}
		}
		if took := time.Since(start); took > node.RingFetchTimeout+time.Second {
			t.Errorf("the operation took %v", took)
		}
	})
}

func TestRingChangesDuringAStart(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		n, err := node.New(env.Config("n1", 1, 1))
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		nodeparts.Of(n).Transport.Start()
		first, err := nodeparts.Of(n).Bootstrapper.Run(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if err := n.InstallRing(nextRingWithJoiner(first)); err != nil {
			t.Fatal(err)
		}
		if err := n.JoinCluster(context.Background(), first); err != nil {
			t.Fatal(err)
		}
		if v, peers := n.View(), n.Gossip().Peers(); v.Ring.Version() != first.Version+1 || len(peers) != 2 {
			t.Errorf("version %d of the ring, and %d members", v.Ring.Version(), len(peers))
		}
	})
}
