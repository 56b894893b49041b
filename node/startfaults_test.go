package node

// sleep-ok: every test with a node runs in the bubble of inPlace.

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/data/props"
)

// copyRunning copies the data directory of a running node, as a crash or a snapshot of the volume would
// leave it. It returns a function that stops the node and puts the copy in place of the directory.
func (m *machine) copyRunning() (putBack func()) {
	t, dir := m.p.t, m.cfg.DataDir
	synctest.Wait()
	copyDir(t, dir, dir+"-running")
	return func() {
		m.stop()
		must(t, os.RemoveAll(dir))
		must(t, os.Rename(dir+"-running", dir))
	}
}

// failToStart starts a stopped node with a configuration that must be refused.
func (m *machine) failToStart(change func(*Config), want string) {
	t, cfg := m.p.t, m.cfg
	t.Helper()
	cfg.Network = m.p.net.Host(m.host())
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
			inPlace(t, func(t *testing.T, p *place) {
				nodes := p.cluster(1)
				nodes[0].setProps(http.StatusNoContent, "b", `{"ttl":"1h"}`)
				nodes[0].stop()
				must(t, os.Remove(filepath.Join(nodes[0].cfg.DataDir, file)))
				nodes[0].failToStart(func(c *Config) { c.Name = "typo" }, "--name n1")
				p.restart(nodes, 0)
				p.settled(nodes...)
				nodes[0].wantLoss(text)
			})
		})
	}
}

// The failed start moves the log of bucket properties into their document, which empties the log.
func TestFailedStartAfterACrashLosesNoMetadata(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(1)
		nodes[0].setProps(http.StatusNoContent, "b", `{"r":1}`)
		nodes[0].setProps(http.StatusNoContent, "b", `{"r":"all"}`)
		nodes[0].put("k", "v")
		nodes[0].copyRunning()()
		objects := filepath.Join(nodes[0].cfg.DataDir, "objects")
		must(t, os.Rename(objects, objects+"-unmounted"))
		nodes[0].failToStart(func(*Config) {}, "--accept-empty-store")
		must(t, os.RemoveAll(objects))
		must(t, os.Rename(objects+"-unmounted", objects))
		p.restart(nodes, 0)
		p.settled(nodes...)
		wantNoLoss(t, nodes...)
	})
}

// Members that start together must not take each other's empty document for a current copy.
func TestMetadataFileThatAllMembersHaveLost(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(3)
		nodes[0].setProps(http.StatusNoContent, "b", `{"ttl":"1h"}`)
		for _, m := range nodes {
			m.stop()
			must(t, os.Remove(filepath.Join(m.cfg.DataDir, props.SnapshotFile)))
		}
		for i := range nodes {
			p.restart(nodes, i)
		}
		p.settled(nodes...)
		nodes[0].wantLoss("bucket properties")
	})
}

// The other members know starts that the node has forgotten, but its store is the latest one.
func TestLostRecordOfDataLossIsNoRollback(t *testing.T) {
	for name, fault := range metadataFaults {
		t.Run(name, func(t *testing.T) {
			inPlace(t, func(t *testing.T, p *place) {
				nodes := p.cluster(3)
				nodes[0].setProps(http.StatusNoContent, "b", `{"n_val":1}`)
				p.snapshot(nodes, 2)
				time.Sleep(5 * time.Second) // gossip spreads the start
				nodes[2].stop()
				dir := nodes[2].cfg.DataDir
				must(t, fault(filepath.Join(dir, lossFile), filepath.Join(dir+"-then", lossFile)))
				p.restart(nodes, 2)
				p.settled(nodes...)
				wantNoLoss(t, nodes...)
			})
		})
	}
}
