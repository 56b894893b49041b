package nodetest

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cartwheel/internal/cluster"
)

// Await polls ok until it returns true, and fails the test after two simulated minutes.
func (env *Env) Await(what string, ok func() bool) {
	env.T.Helper()
	env.awaitWithin(2*time.Minute, what, ok)
}

func (env *Env) awaitWithin(timeout time.Duration, what string, ok func() bool) {
	env.T.Helper()
	for limit := time.Now().Add(timeout); !ok(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(limit) {
			env.T.Fatalf("timed out waiting for %s", what)
		}
	}
}

// AllConnected reports whether all nodes are ready, see all members as up, and can call each other.
func AllConnected(nodes []*Node) bool {
	for _, m := range nodes {
		if m.Ready() != nil || slices.Contains(m.View().Alive, false) {
			return false
		}
	}
	return canCallEachOther(nodes)
}

func canCallEachOther(nodes []*Node) bool {
	// A connection that was opened before a node joined rejects member requests until the caller
	// has learned of the join.
	for _, from := range nodes {
		for _, to := range nodes {
			if from == to {
				continue
			}
			if _, err := from.Peers.CallAddr(context.Background(), to.Self().Peer, cluster.KindDocument, []byte("ring")); err != nil {
				return false
			}
		}
	}
	return true
}

// AwaitSettled waits until the nodes are the only members, no membership change is in progress, and
// all nodes are in sync.
func (env *Env) AwaitSettled(nodes ...*Node) {
	env.T.Helper()
	start := time.Now()
	env.Await(fmt.Sprintf("a ring of %d", len(nodes)), func() bool {
		if time.Since(start) > 100*time.Second {
			for _, m := range nodes {
				if v := m.View(); v != nil {
					env.T.Logf("%s: version %d, stage %q, %d members, in sync: %v, waiting for %q", m.Config.Name, v.Ring.Version(),
						v.Ring.Stage(), len(v.Ring.Members()), m.Whole(), m.Reconfigurer.Load().Status().WaitReason)
				}
			}
		}
		for _, m := range nodes {
			v := m.View()
			if v == nil || !v.Ring.Settled() || len(v.Ring.Members()) != len(nodes) || !m.Whole() {
				return false
			}
		}
		return AllConnected(nodes)
	})
	env.T.Logf("a ring of %d after %v", len(nodes), time.Since(start))
}

// AwaitInSync waits until all nodes are connected and have nothing left to repair.
func (env *Env) AwaitInSync(nodes []*Node) {
	env.T.Helper()
	env.Await("all nodes to be in sync", func() bool {
		return AllConnected(nodes) && !slices.ContainsFunc(nodes, func(m *Node) bool { return !m.Whole() })
	})
}

// AwaitReplicasEqual waits until all owners have the same replica of each key, and all nodes are in
// sync. It reads the stores directly, so it triggers no read repair.
func (env *Env) AwaitReplicasEqual(nodes []*Node, keys []string) {
	env.T.Helper()
	var state string
	defer func() {
		if env.T.Failed() {
			env.T.Logf("last seen: %s", state)
		}
	}()
	env.Await("equal replicas", func() bool {
		for _, key := range keys {
			var first *Node
			for _, m := range nodes {
				switch {
				case !m.Owns(key):
				case m.LocalObject(key).Missing():
					state = m.Config.Name + " lacks " + key
					return false
				case first == nil:
					first = m
				case !m.LocalObject(key).Equal(first.LocalObject(key)):
					state = m.Config.Name + " differs from " + first.Config.Name + " at " + key
					return false
				}
			}
		}
		return true
	})
	env.Await("nothing left to repair", func() bool {
		for _, m := range nodes {
			if !m.Whole() {
				state = fmt.Sprintf("%s: %+v", m.Config.Name, m.Repair())
				return false
			}
		}
		return true
	})
}

// AwaitReaped waits until no node has a record of any of the keys.
func (env *Env) AwaitReaped(nodes []*Node, keys ...string) {
	env.T.Helper()
	for _, key := range keys {
		env.Await("the reaping of "+key, func() bool {
			return !slices.ContainsFunc(nodes, func(m *Node) bool { return !m.LocalObject(key).Missing() })
		})
	}
}
