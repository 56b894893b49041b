package clustertest

import (
	"fmt"
	"net/http"
	"os"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
)

func TestJoinerThatDiesIsRemovedInEveryStage(t *testing.T) {
	longtest.Heavy(t)
	for _, stage := range []ring.Stage{ring.StageNone, ring.StageCopying, ring.StageSwitching} {
		t.Run(fmt.Sprintf("stage %q", stage), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(1)
				nodes[0].Put("k", "v")
				joiner := env.StartJoiner("n2", 2)
				env.Await("the stage", func() bool { r := nodes[0].View().Ring; return r.Stage() == stage && !r.Settled() })
				joiner.StopAbruptly()
				if stage != ring.StageSwitching { // From that stage on, a quorum is 2 of 2.
					nodes[0].Put("meanwhile", "v")
				}
				env.AwaitSettled(nodes...)
				nodes[0].Get("k", "v")
				nodes[0].Put("afterwards", "v")
				nodetest.WantNoLoss(t, nodes...)
			})
		})
	}
}

// During the copying stage, the cluster accepts all writes that it would have accepted before the
// membership change.
func TestMembershipChangeKeepsWritesAvailable(t *testing.T) {
	for name, c := range map[string]struct{ members, down int }{"three members, one down": {3, 1}, "four members, two down": {4, 2}} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(c.members)
				keys := nodetest.NumberedKeys("k", 40)
				nodes[0].Want(http.StatusNoContent, "POST", "/cluster/change/pause", "")
				nodes[0].Put("before", "v")
				last := c.members - 1
				nodes[0].PostChange(http.StatusAccepted, fmt.Sprintf(`{"leave":[%q]}`, nodes[last].Config.Name))
				for _, m := range nodes[:c.down] {
					m.StopAbruptly()
				}
				env.AwaitDown(nodes[c.down:], nodes[:c.down]...)
				if stage := nodes[last].View().Ring.Stage(); stage != ring.StageCopying {
					t.Fatalf("the stage is %q", stage)
				}
				for i, key := range keys {
					resp := nodes[last-i%2].Want(http.StatusNoContent, "PUT", "/buckets/b/keys/"+key, "v", "Content-Type", "text/plain")
					nodetest.WantContains(t, resp, "replicas=2")
				}
				for i := range c.down {
					env.Restart(nodes, i)
				}
				nodes[last].Want(http.StatusNoContent, "POST", "/cluster/change/resume", "")
				env.AwaitSettled(nodes[:last]...)
				for _, key := range keys {
					nodes[0].Get(key+"?r=all", "v")
				}
			})
		})
	}
}

func TestReplacementThatLosesItsDirectory(t *testing.T) {
	longtest.Heavy(t)
	for _, stage := range []ring.Stage{ring.StageNone, ring.StageCopying, ring.StageSwitching} {
		for _, name := range []string{"n3", "n4"} {
			if name == "n4" && stage != ring.StageCopying && !longtest.Enabled() {
				continue
			}
			t.Run(fmt.Sprintf("%s in stage %q", name, stage), func(t *testing.T) {
				nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
					nodes := env.StartCluster(3)
					keys := nodetest.NumberedKeys("k", 20)
					for _, key := range keys {
						nodes[0].Put(key, "v")
					}
					nodes[2].Stop()
					nodetest.Must(t, os.RemoveAll(nodes[2].Config.DataDir))
					nodes[2] = env.StartJoiner(name, 4, func(c *node.Config) { c.Replace = "n3" })
					env.Await("the stage", func() bool { r := nodes[0].View().Ring; return r.Stage() == stage && len(r.Members()) == 4 })
					nodes[2].StopAbruptly()
					nodetest.Must(t, os.RemoveAll(nodes[2].Config.DataDir))
					time.Sleep(2 * time.Minute) // longer than the timeout for any other joining node
					nodes[0].Put("meanwhile", "v")
					env.Restart(nodes, 2)
					env.AwaitSettled(nodes...)
					env.AwaitReplicasEqual(nodes, append(keys, "meanwhile"))
					nodetest.WantNoLoss(t, nodes...)
				})
			})
		}
	}
}

// A single node acknowledges a write with its own replica and a hint for the joining member, which
// has already finished copying. The change must wait for that hint, because a ring of two treats
// the loss of one disk as harmless.
func TestChangeWaitsForHintsForAJoiningMember(t *testing.T) {
	longtest.Heavy(t)
	nodetest.RunWithFakeDisks(t, func(t *testing.T, env *nodetest.Env, disks nodetest.FakeDisks) {
		nodes := env.StartCluster(1)
		nodes = append(nodes, env.StartJoiner("n2", 2, disks.Attach(t, 1<<30)))
		env.Await("the change", func() bool { v := nodes[1].View(); return v != nil && v.Ring.Stage() == ring.StageCopying })
		for _, m := range nodes {
			for !m.RebalanceProgress.Report(m.View().Ring.Version(), true).Copied {
				time.Sleep(time.Millisecond)
			}
		}
		env.Net.Partition([]string{"10.0.0.1"}, []string{"10.0.0.2"})
		disks["n2"].Store(0) // This keeps the hint undeliverable after the network heals.
		env.AwaitDown(nodes[:1], nodes[1])
		nodes[0].Put("k", "v")
		env.Net.HealAll()
		time.Sleep(time.Minute)
		if nodes[0].View().Ring.Settled() && nodes[1].LocalObject("k").Missing() {
			t.Fatal("the change has ended, and an acknowledged write is on one disk only")
		}
		nodetest.WantContains(t, nodes[0].Want(http.StatusOK, "GET", "/cluster/change", ""), "hints to deliver to the next owners")
		disks["n2"].Store(1 << 30)
		env.Await("the end of the change", func() bool { return nodes[0].View().Ring.Settled() })
		nodes[0].Stop()
		nodes[0].WipeObjects()
		env.Restart(nodes, 0)
		env.AwaitSettled(nodes...)
		nodes[0].Get("k", "v")
	})
}
