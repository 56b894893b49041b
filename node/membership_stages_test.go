package node

import (
	"fmt"
	"net/http"
	"os"
	"testing"
	"time"

	"cartwheel/ring"
)

//test:heavy
func TestJoinerThatDiesIsRemovedInEveryStage(t *testing.T) {
	for _, stage := range []ring.Stage{ring.StageNone, ring.StageCopying, ring.StageSwitching} {
		t.Run(fmt.Sprintf("stage %q", stage), func(t *testing.T) {
			withTestEnv(t, func(t *testing.T, env *testEnv) {
				nodes := env.startCluster(1)
				nodes[0].put("k", "v")
				joiner := env.startJoiner("n2", 2)
				env.await("the stage", func() bool { r := nodes[0].View().Ring; return r.Stage() == stage && !r.Settled() })
				joiner.stopAbruptly()
				if stage != ring.StageSwitching { // From that stage on, a quorum is 2 of 2.
					nodes[0].put("meanwhile", "v")
				}
				env.awaitSettled(nodes...)
				nodes[0].get("k", "v")
				nodes[0].put("afterwards", "v")
				wantNoLoss(t, nodes...)
			})
		})
	}
}

// During the copying stage, the cluster accepts all writes that it would have accepted before the
// membership change.
func TestMembershipChangeKeepsWritesAvailable(t *testing.T) {
	for name, c := range map[string]struct{ members, down int }{"three members, one down": {3, 1}, "four members, two down": {4, 2}} {
		t.Run(name, func(t *testing.T) {
			withTestEnv(t, func(t *testing.T, env *testEnv) {
				nodes, keys := env.startCluster(c.members), numberedKeys("k", 40)
				nodes[0].want(http.StatusNoContent, "POST", "/cluster/change/pause", "")
				nodes[0].put("before", "v")
				last := c.members - 1
				nodes[0].postChange(http.StatusAccepted, fmt.Sprintf(`{"leave":[%q]}`, nodes[last].cfg.Name))
				for _, m := range nodes[:c.down] {
					m.stopAbruptly()
				}
				time.Sleep(15 * time.Second)
				if stage := nodes[last].View().Ring.Stage(); stage != ring.StageCopying {
					t.Fatalf("the stage is %q", stage)
				}
				for i, key := range keys {
					resp := nodes[last-i%2].want(http.StatusNoContent, "PUT", "/buckets/b/keys/"+key, "v", "Content-Type", "text/plain")
					wantContains(t, resp, "replicas=2")
				}
				for i := range c.down {
					env.restart(nodes, i)
				}
				nodes[last].want(http.StatusNoContent, "POST", "/cluster/change/resume", "")
				env.awaitSettled(nodes[:last]...)
				for _, key := range keys {
					nodes[0].get(key+"?r=all", "v")
				}
			})
		})
	}
}

//test:heavy
func TestReplacementThatLosesItsDirectory(t *testing.T) {
	for _, stage := range []ring.Stage{ring.StageNone, ring.StageCopying, ring.StageSwitching} {
		for _, name := range []string{"n3", "n4"} {
			t.Run(fmt.Sprintf("%s in stage %q", name, stage), func(t *testing.T) {
				withTestEnv(t, func(t *testing.T, env *testEnv) {
					nodes, keys := env.startCluster(3), numberedKeys("k", 20)
					for _, key := range keys {
						nodes[0].put(key, "v")
					}
					nodes[2].stop()
					must(t, os.RemoveAll(nodes[2].cfg.DataDir))
					nodes[2] = env.startJoiner(name, 4, func(c *Config) { c.Replace = "n3" })
					env.await("the stage", func() bool { r := nodes[0].View().Ring; return r.Stage() == stage && len(r.Members()) == 4 })
					nodes[2].stopAbruptly()
					must(t, os.RemoveAll(nodes[2].cfg.DataDir))
					time.Sleep(2 * time.Minute) // longer than the timeout for any other joining node
					nodes[0].put("meanwhile", "v")
					env.restart(nodes, 2)
					env.awaitSettled(nodes...)
					env.awaitReplicasEqual(nodes, append(keys, "meanwhile"))
					wantNoLoss(t, nodes...)
				})
			})
		}
	}
}

// A single node acknowledges a write with its own replica and a hint for the joining member, which
// has already finished copying. The change must wait for that hint, because a ring of two treats
// the loss of one disk as harmless.
//
//test:heavy
func TestChangeWaitsForHintsForAJoiningMember(t *testing.T) {
	withFakeDisks(t, func(t *testing.T, env *testEnv, disks fakeDisks) {
		nodes := env.startCluster(1)
		nodes = append(nodes, env.startJoiner("n2", 2, disks.attach(t, 1<<30)))
		env.await("the change", func() bool { v := nodes[1].View(); return v != nil && v.Ring.Stage() == ring.StageCopying })
		for _, m := range nodes {
			for !m.rebalanceProgress.Report(m.View().Ring.Version(), true).Copied {
				time.Sleep(time.Millisecond)
			}
		}
		env.net.Partition([]string{"10.0.0.1"}, []string{"10.0.0.2"})
		disks["n2"].Store(0) // This keeps the hint undeliverable after the network heals.
		time.Sleep(15 * time.Second)
		nodes[0].put("k", "v")
		env.net.HealAll()
		time.Sleep(time.Minute)
		if nodes[0].View().Ring.Settled() && nodes[1].localObject("k").Missing() {
			t.Fatal("the change has ended, and an acknowledged write is on one disk only")
		}
		wantContains(t, nodes[0].want(http.StatusOK, "GET", "/cluster/change", ""), "hints to deliver to joining members")
		disks["n2"].Store(1 << 30)
		env.await("the end of the change", func() bool { return nodes[0].View().Ring.Settled() })
		nodes[0].stop()
		nodes[0].wipeObjects()
		env.restart(nodes, 0)
		env.awaitSettled(nodes...)
		nodes[0].get("k", "v")
	})
}
