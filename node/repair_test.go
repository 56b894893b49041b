package node

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// localObject returns the node's own replica of a key of bucket b.
func (m *testNode) localObject(key string) vclock.Object {
	m.env.t.Helper()
	name := ring.Key{Type: ring.DefaultType, Bucket: "b", Key: key}.Name()
	o, err := m.replicaStore.Get(m.View().Ring.Partition(name), name)
	if err != nil {
		m.env.t.Fatalf("%s: its copy of %s: %v", m.cfg.Name, key, err)
	}
	return o
}

// owns reports whether the node is an owner of a key of bucket b.
func (m *testNode) owns(key string) bool {
	name := ring.Key{Type: ring.DefaultType, Bucket: "b", Key: key}.Name()
	v := m.View()
	return v.Ring.Owns(v.Self, v.Ring.Partition(name), 0)
}

// awaitReplicasEqual waits until all owners have the same replica of each key, and all nodes are in
// sync. It reads the stores directly, so it triggers no read repair.
func (env *testEnv) awaitReplicasEqual(nodes []*testNode, keys []string) {
	env.t.Helper()
	var state string
	defer func() {
		if env.t.Failed() {
			env.t.Logf("last seen: %s", state)
		}
	}()
	env.await("equal copies", func() bool {
		for _, key := range keys {
			var first *testNode
			for _, m := range nodes {
				switch {
				case !m.owns(key):
				case m.localObject(key).Missing():
					state = m.cfg.Name + " lacks " + key
					return false
				case first == nil:
					first = m
				case !m.localObject(key).Equal(first.localObject(key)):
					state = m.cfg.Name + " differs from " + first.cfg.Name + " at " + key
					return false
				}
			}
		}
		return true
	})
	env.await("nothing left to repair", func() bool {
		for _, m := range nodes {
			if !m.Whole() {
				state = fmt.Sprintf("%s: %+v", m.cfg.Name, m.Repair())
				return false
			}
		}
		return true
	})
}

func numberedKeys(prefix string, n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprint(prefix, i))
	}
	return keys
}

// restart starts the stopped node nodes[i] again with the same configuration, and stores the new
// node in nodes[i].
func (env *testEnv) restart(nodes []*testNode, i int) {
	env.t.Helper()
	cfg := nodes[i].cfg
	cfg.Network = env.net.Host(strings.TrimSuffix(cfg.Peer, ":7000"))
	for j, m := range env.started {
		if m == nodes[i] {
			env.started = append(env.started[:j:j], env.started[j+1:]...)
			break
		}
	}
	nodes[i] = env.start(cfg)
}

// A node receives the writes that it has missed without any read: through hinted handoff if there
// are fallback nodes, and through anti-entropy otherwise.
func TestMissedWritesAreRepaired(t *testing.T) {
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			withTestEnv(t, func(t *testing.T, env *testEnv) {
				nodes := env.startCluster(size)
				nodes[2].stop()
				env.await("the others to see it gone", func() bool { return !nodes[0].View().Alive[nodes[2].View().Self] })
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
				env.await("it to be back", func() bool { return allConnected(nodes) })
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
		time.Sleep(time.Second) // sleep-ok: withTestEnv runs it in a bubble
		// The node is still recovering after a restart.
		nodes[1].stop()
		env.restart(nodes, 1)
		env.restart(nodes, 2)
		env.await("all to be back", func() bool { return allConnected(nodes) })
		nodes[1].get("k1", "v")
		env.awaitReplicasEqual(nodes, keys)
		for _, k := range keys {
			nodes[1].get(k, "v")
		}
		nodes[1].want(http.StatusNotFound, "GET", "/buckets/b/keys/none?r=3", "")
	})
}

// A node also detects that its store was replaced by an older copy.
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
		env.await("it to be back", func() bool { return allConnected(nodes) })
		if strings.Contains(env.logs.String(), "recovering all partitions") {
			t.Error("an orderly restart is doubted")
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
		env.await("it to be back", func() bool { return allConnected(nodes) })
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
		env.await("it to be back", func() bool { return allConnected(nodes) })
		env.awaitReplicasEqual(nodes, keys)
		if n := nodes[1].repair.antiEntropy.Stats().Rebuilds; n != 0 {
			t.Errorf("%d partitions were scanned after an orderly stop", n)
		}
		if n := nodes[0].repair.antiEntropy.Stats().Drift + nodes[1].repair.antiEntropy.Stats().Drift; n != 0 {
			t.Errorf("%d trees drifted", n)
		}
	})
}
