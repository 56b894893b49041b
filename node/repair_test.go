package node

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// A node receives the writes that it has missed without any read: through hinted handoff if there
// are fallback nodes, and through anti-entropy otherwise.
//
//test:heavy
func TestMissedWritesAreRepaired(t *testing.T) {
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			withTestEnv(t, func(t *testing.T, env *testEnv) {
				nodes := env.startCluster(size)
				nodes[2].stop()
				env.await("the node to be marked as down", func() bool { return !nodes[0].View().Alive[nodes[2].View().Self] })
				keys := numberedKeys("k", 60)
				for _, k := range keys {
					nodes[0].put(k, "v")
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
				env.restart(nodes, 2)
				env.await("the node to reconnect", func() bool { return allConnected(nodes) })
				env.awaitReplicasEqual(nodes, keys)
			})
		})
	}
}

// A node that has lost its objects responds with 503 instead of 404, and recovers by itself.
func TestWipedNodeRecovers(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		keys := numberedKeys("k", 40)
		for _, k := range keys {
			nodes[0].put(k, "v")
		}
		env.awaitReplicasEqual(nodes, keys)
		nodes[1].stop()
		if err := os.RemoveAll(filepath.Join(nodes[1].cfg.DataDir, "objects")); err != nil {
			t.Fatal(err)
		}
		// With another owner down, the node cannot finish recovering, and must not count toward a
		// read quorum.
		nodes[2].stop()
		env.restart(nodes, 1)
		env.await("the node without objects", func() bool { return nodes[1].Ready() == nil })
		nodes[1].want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys/k1?r=2", "")
		nodes[1].want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys/none?r=2", "")
		time.Sleep(time.Second)
		// The node is still recovering after a restart.
		nodes[1].stop()
		env.restart(nodes, 1)
		env.restart(nodes, 2)
		env.await("all nodes to reconnect", func() bool { return allConnected(nodes) })
		nodes[1].get("k1", "v")
		env.awaitReplicasEqual(nodes, keys)
		for _, k := range keys {
			nodes[1].get(k, "v")
		}
		nodes[1].want(http.StatusNotFound, "GET", "/buckets/b/keys/none?r=3", "")
	})
}

// A node also detects that its store was replaced by an older copy.
//
//test:heavy
func TestOlderStoreTriggersRecovery(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		dir := nodes[1].cfg.DataDir
		nodes[0].put("old", "v")
		env.awaitReplicasEqual(nodes, []string{"old"})
		nodes[1].stop()
		if err := os.CopyFS(dir+"-backup", os.DirFS(filepath.Join(dir, "objects"))); err != nil {
			t.Fatal(err)
		}
		env.restart(nodes, 1)
		env.await("the node to reconnect", func() bool { return allConnected(nodes) })
		if strings.Contains(env.logs.String(), "recovering all partitions") {
			t.Error("a clean restart triggered a recovery")
		}
		keys := append(numberedKeys("k", 20), "old")
		for _, k := range keys[:20] {
			nodes[0].put(k, "v")
		}
		env.awaitReplicasEqual(nodes, keys)
		nodes[1].stop()
		if err := os.RemoveAll(filepath.Join(dir, "objects")); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(dir+"-backup", filepath.Join(dir, "objects")); err != nil {
			t.Fatal(err)
		}
		env.restart(nodes, 1)
		if !strings.Contains(env.logs.String(), "restored or replaced") {
			t.Error("the older copy was not noticed")
		}
		env.await("the node to reconnect", func() bool { return allConnected(nodes) })
		env.awaitReplicasEqual(nodes, keys)
	})
}

// After a clean shutdown, the Merkle trees are loaded instead of rebuilt.
func TestMerkleTreesSurviveCleanShutdown(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		keys := numberedKeys("k", 30)
		for _, k := range keys {
			nodes[0].put(k, "v")
		}
		env.awaitReplicasEqual(nodes, keys)
		nodes[1].stop()
		env.restart(nodes, 1)
		env.await("the node to reconnect", func() bool { return allConnected(nodes) })
		env.awaitReplicasEqual(nodes, keys)
		if n := nodes[1].repair.antiEntropy.Stats().Rebuilds; n != 0 {
			t.Errorf("%d partitions were scanned after a clean shutdown", n)
		}
		if n := nodes[0].repair.antiEntropy.Stats().Drift + nodes[1].repair.antiEntropy.Stats().Drift; n != 0 {
			t.Errorf("%d trees drifted", n)
		}
	})
}
