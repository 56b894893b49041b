package clustertest

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"cartwheel/internal/repair/witness"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/storage"
)

func withoutSync(cfg *node.Config) { cfg.Durability = storage.OS }

// restoreOlderStore copies the store of a running node, calls change, stops the node cleanly, and puts only the store back.
func restoreOlderStore(m *nodetest.Node, change func()) {
	t, dir := m.Env.T, filepath.Join(m.Config.DataDir, "objects")
	synctest.Wait()
	nodetest.CopyDir(t, dir, dir+"-copy")
	change()
	m.Stop()
	nodetest.Must(t, os.RemoveAll(dir))
	nodetest.Must(t, os.Rename(dir+"-copy", dir))
}

// forgetShutdown leaves the files of a release that does not record the commit of its shutdown.
func forgetShutdown(m *nodetest.Node) {
	nodetest.Must(m.Env.T, os.Remove(filepath.Join(m.Config.DataDir, witness.File)))
}

func TestOlderStoreOfTheSameRunIsRepaired(t *testing.T) {
	for name, isRecorded := range map[string]bool{"recorded shutdown": true, "files of an older release": false} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes, keys := env.StartCluster(3, nodetest.TwoPartitions, withoutSync), []string{"deleted", "new"}
				nodes[0].Put("deleted", "v")
				env.AwaitSettled(nodes...)
				restoreOlderStore(nodes[0], func() {
					nodes[0].Delete("deleted")
					nodes[0].Put("new", "v")
					env.AwaitReplicasEqual(nodes, keys)
				})
				if !isRecorded {
					forgetShutdown(nodes[0])
				}
				restart(env, nodes, 0)
				if isRecovering := nodes[0].Recovery.MayHaveLostData(0); isRecovering != isRecorded {
					t.Errorf("the node is recovering: %t, want %t", isRecovering, isRecorded)
				}
				env.AwaitSettled(nodes...)
				for _, key := range keys {
					if got, want := nodes[0].LocalObject(key), nodes[1].LocalObject(key); !got.Equal(want) {
						t.Errorf("the cluster is in sync, but the key %s is %v instead of %v", key, got, want)
					}
				}
			})
		})
	}
}

func TestSingleNodeReportsOlderStoreOfTheSameRun(t *testing.T) {
	for name, isInterrupted := range map[string]bool{"one start": false, "an interrupted start": true} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(1, nodetest.TwoPartitions)
				restoreOlderStore(nodes[0], func() { nodes[0].Put("k", "v") })
				if isInterrupted { // Unreadable trees make the start fail between opening and checking the store.
					trees := filepath.Join(nodes[0].Config.DataDir, "trees")
					nodetest.Must(t, os.Remove(trees))
					nodetest.Must(t, os.Mkdir(trees, 0o700))
					_, err := node.New(nodes[0].Config)
					nodetest.WantErrorWith(t, err, "read the saved Merkle trees")
					nodetest.Must(t, os.Remove(trees))
				}
				restart(env, nodes, 0)
				env.AwaitSettled(nodes...)
				nodetest.WantContains(t, nodes[0].Want(http.StatusOK, "GET", "/cluster/data-loss", ""), "replaced store")
			})
		})
	}
}

func TestUnrecordedShutdownRaisesNoAlarm(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(1, nodetest.TwoPartitions, withoutSync)
		nodes[0].Put("k", "v")
		nodes[0].Stop()
		forgetShutdown(nodes[0])
		restart(env, nodes, 0)
		if open := nodes[0].Losses.Open(); len(open) > 0 || nodes[0].Recovery.MayHaveLostData(0) {
			t.Errorf("the node is recovering, or has incidents: %v", open)
		}
		nodes[0].Get("k", "v")
	})
}
