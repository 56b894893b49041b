package clustertest

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

// A node receives the writes that it has missed without any read: through hinted handoff if there
// are fallback nodes, and through anti-entropy otherwise.
func TestMissedWritesAreRepaired(t *testing.T) {
	longtest.Heavy(t)
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(size)
				nodes[2].Stop()
				env.Await("the node to be marked as down", func() bool { return !nodes[0].View().Alive[nodes[2].View().Self] })
				keys := nodetest.NumberedKeys("k", 60)
				for _, k := range keys {
					nodes[0].Put(k, "v")
				}
				hints := 0
				for i, m := range nodes {
					if i != 2 {
						for _, h := range m.Repair().Hints {
							hints += int(h.Count)
						}
					}
				}
				if (hints > 0) != (size > 3) {
					t.Errorf("%d hints are kept", hints)
				}
				env.Restart(nodes, 2)
				env.Await("the node to reconnect", func() bool { return nodetest.AllConnected(nodes) })
				env.AwaitReplicasEqual(nodes, keys)
			})
		})
	}
}

// A node that has lost its objects responds with 503 instead of 404, and recovers by itself.
func TestWipedNodeRecovers(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		keys := nodetest.NumberedKeys("k", 40)
		for _, k := range keys {
			nodes[0].Put(k, "v")
		}
		env.AwaitReplicasEqual(nodes, keys)
		nodes[1].Stop()
		if err := os.RemoveAll(filepath.Join(nodes[1].Config.DataDir, "objects")); err != nil {
			t.Fatal(err)
		}
		// With another owner down, the node cannot finish recovering, and must not count toward a
		// read quorum.
		nodes[2].Stop()
		env.Restart(nodes, 1)
		env.Await("the node without objects", func() bool { return nodes[1].Ready() == nil })
		nodes[1].Want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys/k1?r=2", "")
		nodes[1].Want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys/none?r=2", "")
		time.Sleep(time.Second)
		// The node is still recovering after a restart.
		nodes[1].Stop()
		env.Restart(nodes, 1)
		env.Restart(nodes, 2)
		env.Await("all nodes to reconnect", func() bool { return nodetest.AllConnected(nodes) })
		nodes[1].Get("k1", "v")
		env.AwaitReplicasEqual(nodes, keys)
		for _, k := range keys {
			nodes[1].Get(k, "v")
		}
		nodes[1].Want(http.StatusNotFound, "GET", "/buckets/b/keys/none?r=3", "")
	})
}

// A node also detects that its store was replaced by an older copy.
func TestOlderStoreTriggersRecovery(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		dir := nodes[1].Config.DataDir
		nodes[0].Put("old", "v")
		env.AwaitReplicasEqual(nodes, []string{"old"})
		nodes[1].Stop()
		if err := os.CopyFS(dir+"-backup", os.DirFS(filepath.Join(dir, "objects"))); err != nil {
			t.Fatal(err)
		}
		env.Restart(nodes, 1)
		env.Await("the node to reconnect", func() bool { return nodetest.AllConnected(nodes) })
		if strings.Contains(env.Logs.String(), "recovering all partitions") {
			t.Error("a clean restart triggered a recovery")
		}
		keys := append(nodetest.NumberedKeys("k", 20), "old")
		for _, k := range keys[:20] {
			nodes[0].Put(k, "v")
		}
		env.AwaitReplicasEqual(nodes, keys)
		nodes[1].Stop()
		if err := os.RemoveAll(filepath.Join(dir, "objects")); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(dir+"-backup", filepath.Join(dir, "objects")); err != nil {
			t.Fatal(err)
		}
		env.Restart(nodes, 1)
		if !strings.Contains(env.Logs.String(), "restored or replaced") {
			t.Error("the older copy was not noticed")
		}
		env.Await("the node to reconnect", func() bool { return nodetest.AllConnected(nodes) })
		env.AwaitReplicasEqual(nodes, keys)
	})
}

// After a clean shutdown, the Merkle trees are loaded instead of rebuilt.
func TestMerkleTreesSurviveCleanShutdown(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		keys := nodetest.NumberedKeys("k", 30)
		for _, k := range keys {
			nodes[0].Put(k, "v")
		}
		env.AwaitReplicasEqual(nodes, keys)
		nodes[1].Stop()
		env.Restart(nodes, 1)
		env.Await("the node to reconnect", func() bool { return nodetest.AllConnected(nodes) })
		env.AwaitReplicasEqual(nodes, keys)
		if n := nodes[1].AntiEntropy.Stats().Rebuilds; n != 0 {
			t.Errorf("%d partitions were scanned after a clean shutdown", n)
		}
		if n := nodes[0].AntiEntropy.Stats().Drift + nodes[1].AntiEntropy.Stats().Drift; n != 0 {
			t.Errorf("%d trees drifted", n)
		}
	})
}
