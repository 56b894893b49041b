package node_test

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"cartwheel/antientropy"
	"cartwheel/internal/base/datadir"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/props"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// snapshotRunning copies the data directory of a running node, as a crash or a volume snapshot
// would leave it. The returned function stops the node, and replaces its directory with the copy.
func snapshotRunning(m *nodetest.Node) (rollBack func()) {
	t, dir := m.Env.T, m.Config.DataDir
	synctest.Wait()
	nodetest.CopyDir(t, dir, dir+"-running")
	return func() {
		m.Stop()
		nodetest.Must(t, os.RemoveAll(dir))
		nodetest.Must(t, os.Rename(dir+"-running", dir))
	}
}

// wantStartError starts a stopped node with a changed configuration, and expects an error that
// contains want.
func wantStartError(m *nodetest.Node, change func(*node.Config), want string) {
	t, cfg := m.Env.T, m.Config
	t.Helper()
	cfg.Network = m.Env.Net.Host(m.Host())
	change(&cfg)
	n, err := node.New(cfg)
	if err == nil {
		err = n.Run(t.Context())
	}
	nodetest.WantErrorWith(t, err, want)
}

func TestFailedStartDoesNotForgetALostFile(t *testing.T) {
	for file, text := range map[string]string{props.SnapshotFile: "bucket properties", node.LossFile: "data-loss reports"} {
		t.Run(file, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(1)
				nodes[0].SetProps(http.StatusNoContent, "b", `{"ttl":"1h"}`)
				nodes[0].Stop()
				nodetest.Must(t, os.Remove(filepath.Join(nodes[0].Config.DataDir, file)))
				wantStartError(nodes[0], func(c *node.Config) { c.Name = "typo" }, "--name n1")
				env.Restart(nodes, 0)
				env.AwaitSettled(nodes...)
				nodes[0].WantLoss(text)
			})
		})
	}
}

// The failed start merges the log of bucket properties into their snapshot file, which empties the
// log.
func TestFailedStartAfterACrashLosesNoMetadata(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(1)
		nodes[0].SetProps(http.StatusNoContent, "b", `{"r":1}`)
		nodes[0].SetProps(http.StatusNoContent, "b", `{"r":"all"}`)
		nodes[0].Put("k", "v")
		snapshotRunning(nodes[0])()
		objects := filepath.Join(nodes[0].Config.DataDir, "objects")
		nodetest.Must(t, os.Rename(objects, objects+"-unmounted"))
		wantStartError(nodes[0], func(*node.Config) {}, "--accept-empty-store")
		nodetest.Must(t, os.RemoveAll(objects))
		nodetest.Must(t, os.Rename(objects+"-unmounted", objects))
		env.Restart(nodes, 0)
		env.AwaitSettled(nodes...)
		nodetest.WantNoLoss(t, nodes...)
	})
}

// Members that start together must not mistake each other's empty document for the current one.
func TestMetadataFileThatAllMembersHaveLost(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].SetProps(http.StatusNoContent, "b", `{"ttl":"1h"}`)
		for _, m := range nodes {
			m.Stop()
			nodetest.Must(t, os.Remove(filepath.Join(m.Config.DataDir, props.SnapshotFile)))
		}
		for i := range nodes {
			env.Restart(nodes, i)
		}
		env.AwaitSettled(nodes...)
		nodes[0].WantLoss("bucket properties")
	})
}

// The other members know of starts that the node has forgotten, but the node's store is current.
func TestLostDataLossFileIsNotARollback(t *testing.T) {
	longtest.Heavy(t)
	for name, fault := range metadataFaults {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(3)
				nodes[0].SetProps(http.StatusNoContent, "b", `{"n_val":1}`)
				env.Snapshot(nodes, 2)
				env.AwaitMetadata(nodes)
				nodes[2].Stop()
				dir := nodes[2].Config.DataDir
				nodetest.Must(t, fault(filepath.Join(dir, node.LossFile), filepath.Join(dir+"-then", node.LossFile)))
				env.Restart(nodes, 2)
				env.AwaitSettled(nodes...)
				nodetest.WantNoLoss(t, nodes...)
			})
		})
	}
}

// metadataFaults are the ways in which a metadata file of a stopped node goes wrong. old is a copy of
// the directory from an earlier shutdown.
var metadataFaults = map[string]func(path, old string) error{
	"missing": func(path, _ string) error { return os.Remove(path) },
	"older": func(path, old string) error {
		if err := os.Remove(path); err != nil {
			return err
		}
		return os.Rename(old, path)
	},
}

// A single node has no other member that could supply a lost file, so it must check each file
// against its other data.
func TestMetadataFileOfASingleNode(t *testing.T) {
	longtest.LeaveToCheck(t, "it is among the slowest tests of its package")
	longtest.Heavy(t)
	for file, wantLoss := range map[string]string{
		node.ReapEpochsFile: "", membership.RingFile: "", node.TreesFile: "", node.ReapCountsFile: "", antientropy.ScrubFile: "",
		props.SnapshotFile: "bucket properties", node.LossFile: "data-loss reports", datadir.StoreInfoFile: "an empty or replaced store",
	} {
		for name, fault := range metadataFaults {
			t.Run(file+" "+name, func(t *testing.T) {
				nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
					nodes := env.StartCluster(1, nodetest.FastReaping)
					nodes[0].SetProps(http.StatusNoContent, "b", `{"r":1}`)
					nodes[0].Put("first", "v")
					nodes[0].Delete("first")
					env.AwaitReaped(nodes, "first")
					env.Snapshot(nodes, 0)
					nodes[0].SetProps(http.StatusNoContent, "b", `{"r":"all"}`)
					nodes[0].Put("stays", "v")
					nodes[0].Put("gone", "v")
					saved, _ := nodes[0].BackUp("saved", "")
					nodes[0].Delete("gone")
					env.AwaitReaped(nodes, "gone")
					nodes[0].Stop()
					dir := nodes[0].Config.DataDir
					nodetest.Must(t, fault(filepath.Join(dir, file), filepath.Join(dir+"-then", file)))
					env.Restart(nodes, 0)
					env.AwaitSettled(nodes...)
					nodes[0].RestoreFrom(saved, backup.Options{}, "reaped:1 unchanged:1")
					nodes[0].Want(http.StatusNotFound, "GET", "/buckets/b/keys/gone", "")
					nodes[0].Get("stays", "v")
					if wantLoss == "" {
						nodetest.WantNoLoss(t, nodes...)
						return
					}
					nodes[0].WantLoss(wantLoss)
					nodes[0].AcknowledgeAll()
					nodes[0].Stop()
					env.Restart(nodes, 0)
					env.AwaitSettled(nodes...)
					nodetest.WantNoLoss(t, nodes...)
				})
			})
		}
	}
}

// In a cluster, the other members supply a lost file, so there is no data loss to report.
func TestMetadataFileOfAMember(t *testing.T) {
	longtest.Heavy(t)
	for _, file := range []string{node.ReapEpochsFile, membership.RingFile, props.SnapshotFile, node.LossFile, datadir.StoreInfoFile} {
		for name, fault := range metadataFaults {
			t.Run(file+" "+name, func(t *testing.T) {
				nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
					nodes := env.StartCluster(1, nodetest.FastReaping) // n1 has no --join address
					nodes[0].SetProps(http.StatusNoContent, "b", `{"r":1}`)
					nodes[0].Put("first", "v")
					nodes[0].Delete("first")
					env.AwaitReaped(nodes, "first")
					env.Snapshot(nodes, 0)
					nodes = append(nodes, env.StartJoiner("n2", 2, nodetest.FastReaping))
					env.AwaitSettled(nodes...)
					nodes[0].SetProps(http.StatusNoContent, "b", `{"r":"all"}`)
					nodes[0].Put("stays", "v")
					nodes[0].Put("gone", "v")
					saved, _ := nodes[0].BackUp("saved", "")
					nodes[0].Delete("gone")
					env.AwaitReaped(nodes, "gone")
					nodes[0].Stop()
					dir := nodes[0].Config.DataDir
					nodetest.Must(t, fault(filepath.Join(dir, file), filepath.Join(dir+"-then", file)))
					env.Restart(nodes, 0)
					env.Await("the node to start", func() bool { return nodes[0].Ready() == nil })
					if r := nodes[0].BucketProp("b", "r"); r != "all" {
						t.Errorf("the node serves with r=%v", r)
					}
					env.AwaitSettled(nodes...)
					nodes[0].RestoreFrom(saved, backup.Options{}, "reaped:1 unchanged:1")
					nodes[0].Get("stays", "v")
					nodetest.WantNoLoss(t, nodes...)
				})
			})
		}
	}
}

// Without store.json and without objects, the directory would look like that of a new node.
func TestMissingStoreFileDoesNotHideAnEmptyStore(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(1)
		nodes[0].Put("k", "v")
		nodes[0].Stop()
		cfg := nodes[0].Config
		for _, name := range []string{datadir.StoreInfoFile, "objects"} {
			nodetest.Must(t, os.RemoveAll(filepath.Join(cfg.DataDir, name)))
		}
		n, err := node.New(cfg)
		if err == nil {
			nodetest.Must(t, n.Close())
		}
		nodetest.WantErrorWith(t, err, "--accept-empty-store")
	})
}

func TestInterruptedStartIsNoDataLoss(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(1)
		nodes[0].Put("k", "v")
		nodes[0].Stop()
		// Make the start fail right after the store has been opened, like a crash.
		trees := filepath.Join(nodes[0].Config.DataDir, node.TreesFile)
		nodetest.Must(t, os.Remove(trees))
		nodetest.Must(t, os.Mkdir(trees, 0o700))
		for range 2 {
			wantStartError(nodes[0], func(*node.Config) {}, "trees")
		}
		nodetest.Must(t, os.RemoveAll(trees))
		env.Restart(nodes, 0)
		env.AwaitSettled(nodes...)
		nodes[0].Get("k", "v")
		nodetest.WantNoLoss(t, nodes...)
	})
}
