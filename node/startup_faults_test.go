package node

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/data/props"
)

// snapshotRunning copies the data directory of a running node, as a crash or a volume snapshot
// would leave it. The returned function stops the node, and replaces its directory with the copy.
func (m *testNode) snapshotRunning() (rollBack func()) {
	t, dir := m.env.t, m.cfg.DataDir
	synctest.Wait()
	copyDir(t, dir, dir+"-running")
	return func() {
		m.stop()
		must(t, os.RemoveAll(dir))
		must(t, os.Rename(dir+"-running", dir))
	}
}

// wantStartError starts a stopped node with a changed configuration, and expects an error that
// contains want.
func (m *testNode) wantStartError(change func(*Config), want string) {
	t, cfg := m.env.t, m.cfg
	t.Helper()
	cfg.Network = m.env.net.Host(m.networkHost())
	change(&cfg)
	n, err := New(cfg)
	if err == nil {
		err = n.Run(t.Context())
	}
	wantErrorWith(t, err, want)
}

func TestFailedStartDoesNotForgetALostFile(t *testing.T) {
	for file, text := range map[string]string{props.SnapshotFile: "bucket properties", lossFile: "data-loss reports"} {
		t.Run(file, func(t *testing.T) {
			withTestEnv(t, func(t *testing.T, env *testEnv) {
				nodes := env.startCluster(1)
				nodes[0].setProps(http.StatusNoContent, "b", `{"ttl":"1h"}`)
				nodes[0].stop()
				must(t, os.Remove(filepath.Join(nodes[0].cfg.DataDir, file)))
				nodes[0].wantStartError(func(c *Config) { c.Name = "typo" }, "--name n1")
				env.restart(nodes, 0)
				env.awaitSettled(nodes...)
				nodes[0].wantLoss(text)
			})
		})
	}
}

// The failed start merges the log of bucket properties into their snapshot file, which empties the
// log.
func TestFailedStartAfterACrashLosesNoMetadata(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(1)
		nodes[0].setProps(http.StatusNoContent, "b", `{"r":1}`)
		nodes[0].setProps(http.StatusNoContent, "b", `{"r":"all"}`)
		nodes[0].put("k", "v")
		nodes[0].snapshotRunning()()
		objects := filepath.Join(nodes[0].cfg.DataDir, "objects")
		must(t, os.Rename(objects, objects+"-unmounted"))
		nodes[0].wantStartError(func(*Config) {}, "--accept-empty-store")
		must(t, os.RemoveAll(objects))
		must(t, os.Rename(objects+"-unmounted", objects))
		env.restart(nodes, 0)
		env.awaitSettled(nodes...)
		wantNoLoss(t, nodes...)
	})
}

// Members that start together must not mistake each other's empty document for the current one.
func TestMetadataFileThatAllMembersHaveLost(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[0].setProps(http.StatusNoContent, "b", `{"ttl":"1h"}`)
		for _, m := range nodes {
			m.stop()
			must(t, os.Remove(filepath.Join(m.cfg.DataDir, props.SnapshotFile)))
		}
		for i := range nodes {
			env.restart(nodes, i)
		}
		env.awaitSettled(nodes...)
		nodes[0].wantLoss("bucket properties")
	})
}

// The other members know of starts that the node has forgotten, but the node's store is current.
//
//test:heavy
func TestLostDataLossFileIsNotARollback(t *testing.T) {
	for name, fault := range metadataFaults {
		t.Run(name, func(t *testing.T) {
			withTestEnv(t, func(t *testing.T, env *testEnv) {
				nodes := env.startCluster(3)
				nodes[0].setProps(http.StatusNoContent, "b", `{"n_val":1}`)
				env.snapshot(nodes, 2)
				time.Sleep(5 * time.Second) // Let gossip spread the record of the start.
				nodes[2].stop()
				dir := nodes[2].cfg.DataDir
				must(t, fault(filepath.Join(dir, lossFile), filepath.Join(dir+"-then", lossFile)))
				env.restart(nodes, 2)
				env.awaitSettled(nodes...)
				wantNoLoss(t, nodes...)
			})
		})
	}
}
