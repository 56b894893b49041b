package clustertest

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/data/backup"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// corruptTables flips a bit in the index of each table of a stopped node.
func corruptTables(m *nodetest.Node) {
	t := m.Env.T
	tables, err := filepath.Glob(filepath.Join(m.Config.DataDir, "objects", "*.sst"))
	if err != nil || len(tables) == 0 {
		t.Fatal(tables, err)
	}
	for _, path := range tables {
		data, err := os.ReadFile(path)
		nodetest.Must(t, err)
		data[len(data)-40] ^= 1
		nodetest.Must(t, os.WriteFile(path, data, 0o600))
	}
}

// startWithOnlyReplicaOnLastNode starts three nodes, and gives bucket b one replica. It returns the
// owner of one key last, because a member that is chosen by its name may own no partition at all.
func startWithOnlyReplicaOnLastNode(env *nodetest.Env) []*nodetest.Node {
	nodes := env.StartCluster(3)
	nodes[0].SetProps(http.StatusNoContent, "b", `{"n_val":1}`)

	nodes = env.InPreferenceOrder(nodes, "b", "k")
	slices.Reverse(nodes)
	return nodes
}

func TestDataLossIsReportedUntilAcknowledged(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(1)
		nodes[0].Put("k", "v")
		saved, _ := nodes[0].BackUp("saved", "")
		nodes[0].Stop()
		corruptTables(nodes[0])
		for range 2 {
			env.Restart(nodes, 0)
			env.AwaitSettled(nodes...)
			nodes[0].WantLoss("n1 found corrupt data on its disk, and the only replicas of 16 partitions")
			nodes[0].RestoreFrom(saved, backup.Options{}, "")
			nodes[0].Get("k", "v")
			nodes[0].Stop()
		}
		env.Restart(nodes, 0)
		env.AwaitSettled(nodes...)
		nodes[0].AcknowledgeAll()
		nodes[0].Stop()
		env.Restart(nodes, 0)
		env.AwaitSettled(nodes...)
		nodetest.WantNoLoss(t, nodes...)
		nodetest.WantContains(t, nodes[0].Want(http.StatusOK, "GET", "/cluster/data-loss", ""), `"acknowledged":true`)
		nodes[0].BackUp("next", "")
	})
}

// The report is still visible when the member that made it is down, and any other member can
// acknowledge it.
func TestLossInABucketWithOneReplica(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startWithOnlyReplicaOnLastNode(env)
		owner := nodes[2].Config.Name
		for _, key := range nodetest.NumberedKeys("k", 20) {
			nodes[0].Put(key, "v")
		}
		nodes[2].Stop()
		corruptTables(nodes[2])
		env.Restart(nodes, 2)
		env.AwaitSettled(nodes...)
		for _, m := range nodes {
			m.WantLoss("(n_val=1) are on " + owner)
		}
		nodes[2].Stop()
		nodes[0].Stop()
		env.Restart(nodes, 0)
		env.Await("the node to start", func() bool { return nodes[0].Ready() == nil })
		nodes[0].AcknowledgeAll()
		env.Restart(nodes, 2)
		env.AwaitSettled(nodes...)
		nodetest.WantNoLoss(t, nodes...)
	})
}

// After corruption, a fallback node cannot tell an undelivered hint from one whose key was reaped.
// It quarantines the hint, which may be the only replica of a write with w=1.
func TestQuarantinedHintIsReported(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, value := env.StartWithOneKey()
		nodes[0].SetProps(http.StatusNoContent, "b", `{"w":1}`)
		nodes[0].Delete("k")
		env.AwaitReaped(nodes, "k")
		nodes[1].Stop()
		fallback := nodes[3]
		fallback.MergeLocally("k", nodes[1].Self().UUID, value)
		fallback.Recovery.MarkReverted([]uint16{fallback.StorageKey("k").Partition}, false)
		env.Await("the quarantine", func() bool { return fallback.Reaping().SetAside > 0 })
		env.Restart(nodes, 1)
		env.AwaitSettled(nodes...)
		nodes[0].WantLoss("may exist only on " + fallback.Config.Name)
	})
}

func TestTwoLostDisks(t *testing.T) {
	longtest.Heavy(t)
	for name, atOnce := range map[string]bool{"at the same time": true, "one after the other": false} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(3)
				nodes[0].Put("k", "v")
				if atOnce {
					nodes[1].Stop()
				}
				for i := range 2 {
					nodes[i].Stop()
					nodes[i].WipeObjects()
					env.Restart(nodes, i)
					if !atOnce {
						env.AwaitSettled(nodes...)
					}
				}
				env.AwaitSettled(nodes...)
				if atOnce {
					nodes[2].WantLoss("may exist only on n1, n2")
				} else {
					nodetest.WantNoLoss(t, nodes...)
				}
			})
		})
	}
}

// Zone c acknowledges writes with one owner and one fallback, although it has no majority of any partition.
func TestRemovalOfAnOwnerAndAFallbackNeedsForce(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(6, func(c *node.Config) { c.Zone = "aabbcc"[c.Name[1]-'1':][:1] })
		nodes[4].Stop()
		nodes[5].Stop()
		nodetest.WantContains(t, nodes[0].PostChange(http.StatusConflict, `{"remove":["n5","n6"]}`), "16 partitions may exist only on n5, n6")
		nodes[0].PostChange(http.StatusAccepted, `{"remove":["n5","n6"],"force":true}`)
		env.AwaitSettled(nodes[:4]...)
		nodetest.WantNoLoss(t, nodes[:4]...) // The operator has accepted the risk.
		nodetest.WantContains(t, nodes[1].Want(http.StatusOK, "GET", "/cluster/data-loss", ""), "n5 was force-removed")
	})
}

// --force accepts a risk. The certain loss of whole replicas still has to be acknowledged.
func TestRemovalOfAnOnlyReplica(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startWithOnlyReplicaOnLastNode(env)
		owner := nodes[2].Config.Name
		nodes[2].Stop()
		refusal := nodes[0].PostChange(http.StatusConflict, `{"remove":["`+owner+`"]}`)
		nodetest.WantContains(t, refusal, "(n_val=1) are on "+owner)
		nodes[0].PostChange(http.StatusAccepted, `{"remove":["`+owner+`"],"force":true}`)
		env.AwaitSettled(nodes[:2]...)
		nodes[1].WantLoss(owner + " was force-removed")
	})
}

func TestReplacementsThatRiskDataNeedForce(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(5)
		for i := 3; i < 5; i++ {
			nodes[i].Stop()
			nodes[i] = env.StartJoiner(fmt.Sprint("n", i+3), i+3, func(c *node.Config) { c.Replace = fmt.Sprint("n", i+1) })
		}
		time.Sleep(time.Minute)
		if version := nodes[0].View().Ring.Version(); version != 1 {
			t.Fatalf("the ring has changed to version %d without an operator", version)
		}
		nodetest.WantContains(t, nodes[1].Want(http.StatusOK, "GET", "/cluster/change", ""), "cartwheel cluster remove n4 n5 --force")
		nodetest.WantContains(t, nodes[0].PostChange(http.StatusConflict, `{"join":["n6","n7"]}`), "may exist only on n4, n5")
		nodes[0].PostChange(http.StatusAccepted, `{"remove":["n4","n5"],"force":true}`)
		env.AwaitSettled(nodes...)
		nodetest.WantNoLoss(t, nodes...)
	})
}
