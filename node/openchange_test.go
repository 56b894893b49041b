package node

// sleep-ok: every test with a node runs in the bubble of inPlace.

import (
	"fmt"
	"net/http"
	"os"
	"testing"
	"time"

	"cartwheel/ring"
)

func TestJoinerThatDiesIsRemovedInEveryStage(t *testing.T) {
	for _, stage := range []ring.Stage{ring.StageNone, ring.StageCopying, ring.StageSwitching} {
		t.Run(fmt.Sprintf("stage %q", stage), func(t *testing.T) {
			inPlace(t, func(t *testing.T, p *place) {
				nodes := p.cluster(1)
				nodes[0].put("k", "v")
				joiner := p.join("n2", 2)
				p.await("the stage", func() bool { r := nodes[0].View().Ring; return r.Stage() == stage && !r.Settled() })
				joiner.vanish()
				if stage != ring.StageSwitching { // from then on a quorum is 2 of 2
					nodes[0].put("meanwhile", "v")
				}
				p.settled(nodes...)
				nodes[0].get("k", "v")
				nodes[0].put("afterwards", "v")
				wantNoLoss(t, nodes...)
			})
		})
	}
}

// A change that is still copying accepts the writes that the ring accepted before it.
func TestOpenChangeKeepsWritesAvailable(t *testing.T) {
	for name, c := range map[string]struct{ members, down int }{"three members, one down": {3, 1}, "four members, two down": {4, 2}} {
		t.Run(name, func(t *testing.T) {
			inPlace(t, func(t *testing.T, p *place) {
				nodes, keys := p.cluster(c.members), keysOf("k", 40)
				nodes[0].want(http.StatusNoContent, "POST", "/cluster/change/pause", "")
				nodes[0].put("before", "v")
				last := c.members - 1
				nodes[0].change(http.StatusAccepted, fmt.Sprintf(`{"leave":[%q]}`, nodes[last].cfg.Name))
				for _, m := range nodes[:c.down] {
					m.vanish()
				}
				time.Sleep(15 * time.Second)
				if stage := nodes[last].View().Ring.Stage(); stage != ring.StageCopying {
					t.Fatalf("the stage is %q", stage)
				}
				for i, key := range keys {
					a := nodes[last-i%2].want(http.StatusNoContent, "PUT", "/buckets/b/keys/"+key, "v", "Content-Type", "text/plain")
					wantIn(t, a, "replicas=2")
				}
				for i := range c.down {
					p.restart(nodes, i)
				}
				nodes[last].want(http.StatusNoContent, "POST", "/cluster/change/resume", "")
				p.settled(nodes[:last]...)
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
				inPlace(t, func(t *testing.T, p *place) {
					nodes, keys := p.cluster(3), keysOf("k", 20)
					for _, key := range keys {
						nodes[0].put(key, "v")
					}
					nodes[2].stop()
					must(t, os.RemoveAll(nodes[2].cfg.DataDir))
					nodes[2] = p.join(name, 4, func(c *Config) { c.Replace = "n3" })
					p.await("the stage", func() bool { r := nodes[0].View().Ring; return r.Stage() == stage && len(r.Members()) == 4 })
					nodes[2].vanish()
					must(t, os.RemoveAll(nodes[2].cfg.DataDir))
					time.Sleep(2 * time.Minute) // longer than any other joining node may be silent
					nodes[0].put("meanwhile", "v")
					p.restart(nodes, 2)
					p.settled(nodes...)
					p.equal(nodes, append(keys, "meanwhile"))
					wantNoLoss(t, nodes...)
				})
			})
		}
	}
}

// A single node acknowledges a write with its own copy and a hint for the joining member, which has finished
// copying already. In the ring of two, the loss of one disk would count as harmless.
func TestChangeWaitsForHintsForAJoiningMember(t *testing.T) {
	onFakeDisks(t, func(t *testing.T, p *place, disks fakeDisks) {
		nodes := p.cluster(1)
		nodes = append(nodes, p.join("n2", 2, disks.attach(t, 1<<30)))
		p.await("the change", func() bool { v := nodes[1].View(); return v != nil && v.Ring.Stage() == ring.StageCopying })
		for _, m := range nodes {
			for !m.rebalanceProgress.Report(m.View().Ring.Version(), true).Copied {
				time.Sleep(time.Millisecond)
			}
		}
		p.net.Partition([]string{"10.0.0.1"}, []string{"10.0.0.2"})
		disks["n2"].Store(0) // so that the hint stays after the network partition
		time.Sleep(15 * time.Second)
		nodes[0].put("k", "v")
		p.net.HealAll()
		time.Sleep(time.Minute)
		if nodes[0].View().Ring.Settled() && nodes[1].copy("k").Missing() {
			t.Fatal("the change has ended, and an acknowledged write is on one disk only")
		}
		wantIn(t, nodes[0].want(http.StatusOK, "GET", "/cluster/change", ""), "hints to deliver to joining members")
		disks["n2"].Store(1 << 30)
		p.await("the end of the change", func() bool { return nodes[0].View().Ring.Settled() })
		nodes[0].stop()
		nodes[0].wipeObjects()
		p.restart(nodes, 0)
		p.settled(nodes...)
		nodes[0].get("k", "v")
	})
}
