package clustertest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/monitor/health"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

var eastAndWest = []string{"east", "west"}

// sixReplicas keeps the default bucket, whose quorum is otherwise two nodes, from deciding about data loss.
func sixReplicas(c *node.Config) { c.N = 6 }

// awaitOnAllNodes waits until every node stores the keys and is in sync.
func awaitOnAllNodes(env *nodetest.Env, nodes []*nodetest.Node, keys ...string) {
	for _, m := range nodes {
		env.Await("the keys to reach "+m.Config.Name, func() bool { return env.CountMissing(m, keys) == 0 })
	}
	env.AwaitInSync(nodes)
}

func TestZonesServeWhileTheyAreCutApart(t *testing.T) {
	longtest.LeaveToCheck(t, "it is among the slowest tests of its package")
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartDataCentres(eastAndWest, nodetest.FastReaping)
		nodes[0].Put("reaped", "v")
		nodes[0].Put("deleted", "v")
		nodes[0].Delete("reaped")
		env.AwaitReaped(nodes, "reaped")
		env.CutApart(nodes[:3], nodes[3:])
		nodes[0].Delete("deleted")
		for i := range nodes[:3] {
			nodes[i].Stop()
		}
		for i := range nodes[:3] {
			env.Restart(nodes, i)
		}
		env.AwaitUp(nodes[:3]...)
		time.Sleep(nodetest.ReapWait)
		keys := nodetest.NumberedKeys("k", len(nodes))
		for i, m := range nodes {
			m.Want(http.StatusOK, "GET", "/readyz", "")
			m.Put(keys[i], "v")
			m.Get(keys[i], "v")
			if text := m.Monitor.Health(t.Context()).Text; !strings.Contains(text, "no member of zone "+eastAndWest[1-i/3]) {
				t.Errorf("the health of %s is: %s", m.Config.Name, text)
			}
		}
		nodes[0].WantRecord("deleted", "the other zone still has its value")

		env.Net.HealAll()
		awaitOnAllNodes(env, nodes, keys...)
		env.AwaitReaped(nodes, "deleted")
		nodetest.WantNoLoss(t, nodes...)

		risks := func() string { return fmt.Sprint(nodes[0].Monitor.Health(t.Context()).Risks) }
		if got := risks(); !strings.Contains(got, "has only 2 zones") || strings.Contains(got, "local_quorum") {
			t.Errorf("the risks are %s", got)
		}
		nodes[0].SetProps(http.StatusNoContent, "narrow", `{"w":"local_quorum"}`)
		env.Await("a warning about the bucket", func() bool { return strings.Contains(risks(), "n_val=3 use local_quorum") })
	})
}

func TestRecoveryWaitsForTheLastOwnerOfALocalWrite(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartDataCentres(eastAndWest)
		env.PutOnFirstTwo(nodes, "k")
		nodes[0].Stop()
		nodes[1].Stop()
		nodes[0].WipeObjects()
		env.Net.HealAll()
		env.Restart(nodes, 0)
		env.AwaitUp(slices.Concat(nodes[:1], nodes[2:])...)
		time.Sleep(30 * time.Second) // The recovery must not end without the last owner.
		nodes[0].Want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys/k", "")
		env.Restart(nodes, 1)
		awaitOnAllNodes(env, nodes, "k")
		nodetest.WantNoLoss(t, nodes...)
	})
}

func TestLossOfALocalQuorumIsGuardedAndReported(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartDataCentres(eastAndWest, sixReplicas)
		const feed, reason = "/buckets/b/changes?follow=false", "2 nodes in zone east"
		cursor := nodetest.LastCursor(t, nodes[5].Want(http.StatusOK, "POST", feed, "").Body)
		env.PutOnFirstTwo(nodes, "k")
		nodetest.WantContains(t, nodes[5].PostChange(http.StatusConflict, `{"remove":["n1","n2"]}`), reason)
		for _, m := range nodes[:2] {
			m.Stop()
			m.WipeObjects()
		}
		env.Net.HealAll()
		env.Restart(nodes, 0)
		env.Restart(nodes, 1)
		env.AwaitInSync(nodes)
		nodes[5].WantLoss(reason)
		nodes[5].Want(http.StatusGone, "GET", feed+"&since="+cursor, "")
	})
}

func TestLocalWriteOutlivesItsLeavingOwners(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartDataCentres(eastAndWest)
		nodetest.PauseRepair(nodes, true)
		for _, m := range nodes[:2] {
			m.MergeLocally("k", "", nodetest.NewObject(1, 1, false))
		}
		nodes[5].PostChange(http.StatusAccepted, `{"force":true,"leave":["n1","n2"]}`)
		nodetest.PauseRepair(nodes, false)
		env.Await("reads to use the next owners", func() bool { return nodes[2].View().Ring.EffectiveN(6) == 4 })
		for _, m := range nodes[2:] {
			m.WantRecord("k", "it serves reads without the leaving owners")
		}
	})
}

// The lost zone keeps running behind a network partition, so that it can come back after its removal.
func TestLostZoneIsRemovedAndRebuilt(t *testing.T) {
	longtest.Heavy(t)
	for _, zones := range longtest.SampleOf([][]string{eastAndWest}, []string{"east", "west", "north"}) {
		t.Run(fmt.Sprint(len(zones), " zones"), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartDataCentres(zones)
				// Of six members, the one with the highest UUID has no vote. Its zone survives, so that no majority remains.
				m := slices.MaxFunc(nodes, func(a, b *nodetest.Node) int { return strings.Compare(a.Self().UUID, b.Self().UUID) })
				lost, members, remove := nodes[:3], nodes[3:], `"remove":["n1","n2","n3"]`
				if slices.Contains(lost, m) {
					lost, members, remove = nodes[3:6], slices.Concat(nodes[:3], nodes[6:]), `"remove":["n4","n5","n6"]`
				}
				lost[0].Put("before?w=each_quorum", "v")
				env.CutApart(members, lost)
				lost[0].Put("lost", "v")
				m.PostChange(http.StatusConflict, "{"+remove+"}")
				m.PostChange(http.StatusAccepted, `{"force":true,`+remove+"}")
				m.Put("during", "v")
				env.AwaitSettled(members...)
				nodetest.WantContains(t, m.Want(http.StatusOK, "GET", "/cluster/data-loss", ""), "may exist only on")
				nodetest.WantNoLoss(t, members...)
				rescue, dir := lost[0].BackupJob(), t.TempDir()
				rescue.Partial = true
				nodetest.WantErrorWith(t, rescue.Backup(t.Context(), dir, ""), "the backup is partial")

				env.Net.HealAll()
				if len(zones) == 2 {
					for _, old := range lost {
						old.AwaitText("/readyz", "force-removed by a separate cluster")
						old.Want(http.StatusServiceUnavailable, "PUT", "/buckets/b/keys/late", "v")
					}
					if summary := lost[0].Monitor.Health(t.Context()); summary.State != health.Degraded {
						t.Errorf("the health of the removed zone is: %s", summary.Text)
					}
				}
				for _, old := range lost {
					if len(zones) == 2 {
						old.Cancel()
					}
					select {
					case <-old.Exited:
					case <-time.After(10 * time.Minute):
						t.Fatalf("%s has not stopped", old.Config.Name)
					}
					if len(zones) == 3 {
						nodetest.WantErrorWith(t, old.Err, "this node was removed")
						old.Err = nil
					}
				}

				for host := 11; host <= 13; host++ {
					members = append(members, env.StartJoiner(fmt.Sprint("n", host), host, func(c *node.Config) {
						c.Zone = lost[0].Config.Zone
						c.Join = []string{m.Config.Peer}
						c.Staged = true
					}))
				}
				m.AwaitText("/cluster/change", `"n11"`, `"n12"`, `"n13"`)
				m.PostChange(http.StatusAccepted, `{"join":["n11","n12","n13"]}`)
				env.AwaitSettled(members...)
				for _, member := range members {
					member.Get("before", "v")
					member.Get("during", "v")
				}
				m.WantKeys("/buckets/b/index/$bucket/b", "before during")
				nodetest.WantErrorWith(t, m.BackupJob().Restore(t.Context(), dir), "the backup is partial")
				m.Get("lost", "v")
			})
		})
	}
}
