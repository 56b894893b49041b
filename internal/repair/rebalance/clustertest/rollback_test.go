package clustertest

import (
	"errors"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
)

// singleKeys are the paths of keys with n_val=1, of which the second is linearizable.
var singleKeys = []string{"/buckets/one/keys/k", "/types/single/buckets/names/keys/k"}

// startWithSingleReplicas starts four nodes in two zones, with one partition, and with the buckets of singleKeys.
func startWithSingleReplicas(env *nodetest.Env) []*nodetest.Node {
	started := 0
	nodes := env.StartCluster(4, func(c *node.Config) {
		c.Partitions, c.Zone = 1, []string{"east", "west"}[started%2]
		started++
	})
	nodes[0].SetProps(204, "one", `{"n_val":1}`)
	nodes[0].SetType(204, "single", `{"n_val":1,"consistent":true}`)
	env.AwaitInSync(nodes)
	for _, path := range singleKeys {
		nodes[0].Want(204, "PUT", path, "first", nodetest.AsText...)
	}
	return nodes
}

// killOwner stops the only owner of singleKeys after the change in progress, and returns it and the other nodes.
func killOwner(env *nodetest.Env, nodes []*nodetest.Node) (dead *nodetest.Node, rest []*nodetest.Node) {
	r := nodes[0].View().Ring
	owner := r.ReadOwners(0, 1)[0]
	if r.Stage() == ring.StageCopying {
		owner = r.Also().Owners(0, 1)[0]
	}
	i := slices.IndexFunc(nodes, func(m *nodetest.Node) bool { return m.Self().UUID == r.Members()[owner].UUID })
	nodes[i].StopAbruptly()
	rest = slices.Delete(slices.Clone(nodes), i, i+1)
	env.AwaitDown(rest, nodes[i])
	return nodes[i], rest
}

func wantSingleKeys(m *nodetest.Node) {
	m.Env.T.Helper()
	for _, path := range singleKeys {
		nodetest.WantContains(m.Env.T, m.Want(200, "GET", path+"?consistency=quorum", ""), "first")
	}
}

func inBothStages(t *testing.T, test func(t *testing.T, env *nodetest.Env, stage ring.Stage)) {
	for _, stage := range []ring.Stage{ring.StageCopying, ring.StageSwitching} {
		t.Run(string(stage), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) { test(t, env, stage) })
		})
	}
}

func TestReturnToATotalNRollsBackForSingleReplicas(t *testing.T) {
	inBothStages(t, func(t *testing.T, env *nodetest.Env, stage ring.Stage) {
		nodes := startWithSingleReplicas(env)
		changeRing(env, `{"n_per_zone":2}`, nodes...)
		nodes[0].PostChange(202, `{"n":3,"force":true}`)
		env.Await("the stage", func() bool { return nodes[0].View().Ring.Stage() == stage })
		dead, rest := killOwner(env, nodes)
		rest = append(rest, env.StartJoiner("n5", 5, func(c *node.Config) { c.Replace, c.Join = dead.Config.Name, []string{rest[0].Config.Peer} }))
		env.AwaitSettled(rest...)
		if n := rest[0].View().Ring.Replication(); !n.PerZone {
			t.Errorf("the change to %v was completed without the only next owner of some keys", n)
		}
		wantSingleKeys(rest[0])
		nodetest.WantNoLoss(t, rest...)
	})
}

// startLeaveOfOwner lets the only owner of singleKeys leave, and returns the nodes with that owner first.
func startLeaveOfOwner(env *nodetest.Env) []*nodetest.Node {
	nodes := env.InPreferenceOrder(startWithSingleReplicas(env), "one", "k")
	nodes[0].PostChange(202, `{"leave":["`+nodes[0].Config.Name+`"]}`)
	return nodes
}

func TestLeaveRollsBackWithoutTheOnlyNextOwner(t *testing.T) {
	inBothStages(t, func(t *testing.T, env *nodetest.Env, stage ring.Stage) {
		nodes := startLeaveOfOwner(env)
		env.Await("the stage", func() bool { return nodes[0].View().Ring.Stage() == stage })
		dead, rest := killOwner(env, nodes)
		nodetest.WantContains(t, rest[0].PostChange(202, `{"remove":["`+dead.Config.Name+`"],"force":true}`), "will be cancelled")
		env.AwaitSettled(rest...)
		wantSingleKeys(rest[0])
	})
}

// In the handover, the change is final. The operator must learn why it cannot end, and the advice must work.
func TestHandoverWithoutAnOwnerSaysHowToContinue(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startLeaveOfOwner(env)
		leaver := nodes[0]
		env.Await("the switch", func() bool { return leaver.View().Ring.Stage() == ring.StageSwitching })
		// The new owner already has the records, so it must die before a message can ask it to confirm them.
		for limit := time.Now().Add(time.Minute); leaver.View().Ring.Stage() != ring.StageNone; time.Sleep(100 * time.Microsecond) {
			if time.Now().After(limit) {
				t.Fatal("the handover has not started")
			}
		}
		dead, rest := killOwner(env, nodes)
		rest = rest[1:]
		rest[0].PostChange(409, `{"remove":["`+dead.Config.Name+`"]}`)
		rest[0].PostChange(202, `{"remove":["`+dead.Config.Name+`"],"force":true}`)
		time.Sleep(time.Minute) // The member must not discard the last copies by itself.
		rest[0].AwaitText("/cluster", "all owners of some records were force-removed")
		rest[0].AwaitText("/cluster/change", "cartwheel cluster remove "+leaver.Config.Name+" --force")
		rest[0].PostChange(202, `{"remove":["`+leaver.Config.Name+`"],"force":true}`)
		env.AwaitSettled(rest...)
		awaitRemoval(leaver)
	})
}

// awaitRemoval waits until the node has exited because the cluster has removed it.
func awaitRemoval(m *nodetest.Node) {
	if <-m.Exited; errors.Is(m.Err, membership.ErrRemoved) {
		m.Err = nil
	} else {
		m.Env.T.Errorf("%s has exited with %v", m.Config.Name, m.Err)
	}
}
