package clustertest

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"cartwheel/internal/data/backup"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// growFromOneNode returns a cluster that has grown from one node to three, and a function that
// rolls the first node back to before the growth. The old directory has the value "old" under the
// keys "stays" and "gone", and tombstones in most partitions.
func growFromOneNode(env *nodetest.Env) (nodes []*nodetest.Node, rollBack func(part string)) {
	nodes = env.StartCluster(1)
	for _, key := range append(nodetest.NumberedKeys("t", 40), "stays", "gone") {
		nodes[0].Put(key, "old")
	}
	nodes[0].Delete(nodetest.NumberedKeys("t", 40)...)
	nodes[0].Config.ReapAfter = time.Second // takes effect at the next start
	rollBack = env.Snapshot(nodes, 0)
	nodes = append(nodes, env.StartJoiner("n2", 2, nodetest.FastReaping), env.StartJoiner("n3", 3, nodetest.FastReaping))
	env.AwaitSettled(nodes...)
	return nodes, rollBack
}

// The rolled-back node is the only member of its old ring, so it can reap on its own. Its reap
// epoch is then the highest in the cluster, and must be ignored.
func TestRollbackToBeforeAMembershipChange(t *testing.T) {
	longtest.Heavy(t)
	for name, alone := range map[string]time.Duration{"reaps alone": nodetest.ReapWait, "meets the others at once": 0} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes, rollBack := growFromOneNode(env)
				keys := nodetest.NumberedKeys("k", 40)
				for _, key := range keys {
					nodes[1].Put(key, "new")
				}
				nodes[1].Delete("gone")
				env.AwaitReaped(nodes, "gone")
				nodes[0].Stop()
				rollBack(".")
				if alone > 0 {
					env.Net.Partition([]string{"10.0.0.1"}, []string{"10.0.0.2", "10.0.0.3"})
				}
				env.Restart(nodes, 0)
				if alone > 0 {
					time.Sleep(alone)
					env.AwaitReaped(nodes[:1], "t1")
					nodes[0].Put("meanwhile", "alone")
					env.Net.HealAll()
				}
				env.AwaitSettled(nodes...)
				for _, m := range nodes {
					for _, key := range keys {
						m.Get(key+"?r=all", "new")
					}
					m.Get("stays?r=all", "old")
					m.Want(http.StatusNotFound, "GET", "/buckets/b/keys/gone?r=all", "")
					if alone > 0 {
						m.Get("meanwhile?r=all", "alone")
					}
				}
				if n := nodes[1].Reaping().SetAside + nodes[2].Reaping().SetAside; n != 0 {
					t.Errorf("the current members have quarantined %d records", n)
				}
				nodetest.WantNoLoss(t, nodes...)
				nodes[1].Delete("stays")
				env.AwaitReaped(nodes, "stays")
			})
		})
	}
}

// According to the old properties, the key has no other owner that could revalidate it.
func TestRollbackToAnOldNVal(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.FastReaping)
		keys := nodetest.NumberedKeys("k", 20)
		nodes[0].SetProps(http.StatusNoContent, "b", `{"n_val":1}`)
		for _, key := range keys {
			nodes[0].Put(key, "old")
		}
		rollBack := env.Snapshot(nodes, 2)
		nodes[0].Delete(keys...)
		env.AwaitReaped(nodes, keys...)
		nodes[0].SetProps(http.StatusNoContent, "b", `{"n_val":3}`)
		nodes[2].Stop()
		rollBack(".")
		env.Net.Partition([]string{"10.0.0.3"}, []string{"10.0.0.1", "10.0.0.2"})
		env.Restart(nodes, 2)
		env.Await("the node to start", func() bool { return nodes[2].View() != nil })
		// The node receives the reap epochs, but not yet the properties.
		all := nodes[0].ReapEpochs
		numbers, err := os.ReadFile(filepath.Join(nodes[0].Config.DataDir, "reaped.json"))
		nodetest.Must(t, err)
		nodes[2].Stop()
		nodetest.Must(t, os.WriteFile(filepath.Join(nodes[2].Config.DataDir, "reaped.json"), numbers, 0o600))
		env.Restart(nodes, 2)
		time.Sleep(nodetest.ReapWait)
		if nodes[2].ReapEpochs.Latest() != all.Latest() || nodes[2].ReapEpochs.CheckStore() == nil {
			t.Error("the old copy has finished revalidating without asking any member")
		}
		env.Net.HealAll()
		env.AwaitSettled(nodes...)
		for _, key := range keys {
			nodes[0].Want(http.StatusNotFound, "GET", "/buckets/b/keys/"+key+"?r=all", "")
		}
	})
}

// Nothing was reaped and the ring is the same, so only the other members know that the node has run since.
func TestRollbackIsDetectedByForgottenStart(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		rollBack := env.Snapshot(nodes, 2)
		env.AwaitMetadata(nodes)
		nodes[1].Stop()
		nodes[0].Put("k", "v")
		nodes[2].Stop()
		rollBack(".")
		nodes[0].Throttle.SetOperatorLimit(true, 0)
		env.Restart(nodes, 2)
		env.Await("the node to start", func() bool { return nodes[2].Ready() == nil })
		nodes[0].StopAbruptly() // A graceful shutdown can last long enough for the old copy to recover from this node.
		env.Restart(nodes, 1)
		env.AwaitUp(nodes[1:]...)
		// The recovery must not end without the third member.
		time.Sleep(15 * time.Second)
		nodes[1].Want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys/k", "") // Two 404s would hide the write.
		env.Restart(nodes, 0)
		env.AwaitSettled(nodes...)
		nodes[2].Get("k?r=all", "v")
		nodetest.WantNoLoss(t, nodes...)
	})
}

func TestRestoreAfterARollback(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(1, nodetest.FastReaping)
		keys := nodetest.NumberedKeys("k", 20)
		nodes[0].SetProps(http.StatusNoContent, "b", `{"last_write_wins":true}`)
		for _, key := range keys {
			nodes[0].Put(key, "sunday")
		}
		rollBack := env.Snapshot(nodes, 0)
		for _, key := range keys {
			nodes[0].Put(key, "monday")
		}
		saved, _ := nodes[0].BackUp("monday", "")
		nodes[0].Stop()
		rollBack(".")
		env.Restart(nodes, 0)
		env.AwaitSettled(nodes...)
		for _, key := range nodetest.NumberedKeys("t", 60) {
			nodes[0].Put(key, "v")
			nodes[0].Delete(key)
		}
		env.AwaitReaped(nodes, nodetest.NumberedKeys("t", 60)...)
		nodes[0].RestoreFrom(saved, backup.Options{}, "restored:20")
		nodes[0].Get("k7", "monday")
	})
}

// A member that was down or partitioned fetches the current bucket properties before it coordinates
// a write.
func TestReturningMemberUsesCurrentProperties(t *testing.T) {
	longtest.Heavy(t)
	for name, restarts := range map[string]bool{"restarted": true, "cut off": false} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(3, func(c *node.Config) { c.NoDefaultSiblings = true })
				if restarts {
					nodes[2].Stop()
				} else {
					env.Net.Partition([]string{"10.0.0.3"}, []string{"10.0.0.1", "10.0.0.2"})
				}
				time.Sleep(time.Minute)
				nodes[0].SetProps(http.StatusNoContent, "b", `{"allow_mult":true,"ttl":"1h"}`)
				if restarts {
					env.Restart(nodes, 2)
				} else {
					nodes[2].Want(http.StatusNoContent, "PUT", "/buckets/b/keys/apart?w=1", "v", "Content-Type", "text/plain")
					env.Net.HealAll()
				}
				// The first write that has a quorum proves that the node reaches another member.
				for i := 0; ; i++ {
					resp, err := nodes[2].Request("PUT", fmt.Sprint("/buckets/b/keys/k", i), "v", "Content-Type", "text/plain")
					if err == nil && resp.Status == http.StatusNoContent {
						break
					}
					time.Sleep(5 * time.Millisecond)
					if i > 20_000 {
						t.Fatalf("the node does not come back: %v, %v", resp, err)
					}
				}
				nodetest.WantContains(t, nodes[2].Want(http.StatusNoContent, "PUT", "/buckets/b/keys/next", "v", "Content-Type", "text/plain"), "expires=")
			})
		})
	}
}
