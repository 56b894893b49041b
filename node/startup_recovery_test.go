package node_test

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/base/datadir"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/data/props"
	"cartwheel/internal/nodeparts"
	"cartwheel/internal/repair/recovery"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/storage"
)

// A crash or a full disk can interrupt a start after the store has recorded the new incarnation,
// but before the partitions are marked as recovering. The next start must still detect that the
// store was emptied.
func TestRecoverySurvivesCrashDuringStart(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		keys := nodetest.NumberedKeys("k", 20)
		for _, k := range keys {
			nodes[0].Put(k, "v")
		}
		env.AwaitReplicasEqual(nodes, keys)
		nodes[1].Stop()
		dir := nodes[1].Config.DataDir
		storeInfo, err := os.ReadFile(filepath.Join(dir, datadir.StoreInfoFile))
		if err != nil {
			t.Fatal(err)
		}
		if err := os.RemoveAll(filepath.Join(dir, "objects")); err != nil {
			t.Fatal(err)
		}
		cfg := nodes[1].Config
		cfg.Network = env.Net.Host("10.0.0.2")
		n, err := node.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		// Restore the files to their state just after the store was opened.
		for _, made := range []string{recovery.StateFile, node.TreesFile} {
			if err := os.Remove(filepath.Join(dir, made)); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.WriteFile(filepath.Join(dir, datadir.StoreInfoFile), storeInfo, 0o600); err != nil {
			t.Fatal(err)
		}
		nodes[2].Stop()
		env.Restart(nodes, 1)
		env.Await("the node without objects", func() bool { return nodes[1].Ready() == nil })
		nodes[1].Want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys/none?r=2", "")
		env.Restart(nodes, 2)
		env.Await("all nodes to reconnect", func() bool { return nodetest.AllConnected(nodes) })
		env.AwaitReplicasEqual(nodes, keys)
	})
}

// A node starts with corrupt tables, and recovers their objects from the other replicas.
func TestCorruptTableIsRecoveredFromReplicas(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		keys := nodetest.NumberedKeys("k", 20)
		for _, k := range keys {
			nodes[0].Put(k, "v")
		}
		env.AwaitReplicasEqual(nodes, keys)
		nodes[1].Stop()
		objects := filepath.Join(nodes[1].Config.DataDir, "objects")
		tables, err := filepath.Glob(filepath.Join(objects, "*.sst"))
		if err != nil || len(tables) == 0 {
			t.Fatal(tables, err)
		}
		for _, path := range tables {
			data, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			data[len(data)-40] ^= 1 // a bit of the table's index
			if err := os.WriteFile(path, data, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		env.Restart(nodes, 1)
		env.Await("all nodes to reconnect", func() bool { return nodetest.AllConnected(nodes) })
		env.AwaitReplicasEqual(nodes, keys)
		if quarantined, err := os.ReadDir(filepath.Join(objects, "damaged")); err != nil || len(quarantined) < len(tables) {
			t.Errorf("quarantined: %v, %v", quarantined, err)
		}
	})
}

// When a metadata file is corrupt, the node either starts and recovers its partitions if necessary,
// or refuses to start and names the file. Undetected corruption once gave one node a ring with a
// different n, and changed a property on all nodes.
func TestCorruptMetadataFiles(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[1].SetProps(http.StatusNoContent, "b", `{"r":1}`)
		nodetest.Must(t, nodes[1].Inventory().Save(recovery.StateFile, []byte(`{"all":true}`+"\n")))
		nodes[1].Stop()
		cfg := nodes[1].Config
		if !detectsCorruption(t, filepath.Join(env.Dir, "probe")) {
			t.Skip("the file system keeps no checksums")
		}
		for _, c := range []struct {
			file                string
			refused, recovering bool
		}{
			{recovery.StateFile, false, true}, {datadir.StoreInfoFile, false, true}, {node.TreesFile, false, false}, {"roster.json", false, false},
			{membership.RingFile, true, false}, {props.SnapshotFile, true, false}, {"cartwheel.json", true, false},
		} {
			path := filepath.Join(cfg.DataDir, c.file)
			for what, corrupt := range map[string]func([]byte) []byte{
				"flipped": func(b []byte) []byte { b[len(b)/3] ^= 1; return b },
				"cut":     func(b []byte) []byte { return b[:len(b)/2] },
				"empty":   func([]byte) []byte { return nil },
			} {
				intact, err := os.ReadFile(path)
				if err != nil {
					t.Fatal(err)
				}
				corrupted := corrupt(slices.Clone(intact))
				if err := os.WriteFile(path, corrupted, 0o600); err != nil {
					t.Fatal(err)
				}
				cfg.Network = env.Net.Host("10.0.0.2")
				n, err := node.New(cfg)
				switch {
				case err != nil && (!c.refused || !strings.Contains(err.Error(), c.file)):
					t.Errorf("%s %s: %v", what, c.file, err)
				case err == nil && (c.refused || nodeparts.Of(n).AntiEntropy.IsRecovering(1) != c.recovering):
					t.Errorf("%s %s: refused: false, recovering: %t", what, c.file, nodeparts.Of(n).AntiEntropy.IsRecovering(1))
				}
				if err == nil {
					if err := n.Close(); err != nil {
						t.Error(err)
					}
				}
				if now, err := os.ReadFile(path); err == nil && slices.Equal(now, corrupted) {
					if err := os.WriteFile(path, intact, 0o600); err != nil {
						t.Fatal(err)
					}
				}
				if c.file != recovery.StateFile {
					markInSync(t, cfg.DataDir)
				}
			}
			markInSync(t, cfg.DataDir)
		}
	})
}

// markInSync edits the metadata of a stopped node as if it had finished recovering.
func markInSync(t *testing.T, path string) {
	dir, err := datadir.Open(path)
	nodetest.Must(t, err)
	defer func() { nodetest.Must(t, dir.Close()) }()
	l, err := datadir.LoadJSON[datadir.StoreInfo](dir, datadir.StoreInfoFile)
	nodetest.Must(t, err)
	l.Files = nil
	nodetest.Must(t, errors.Join(datadir.SaveJSON(dir, datadir.StoreInfoFile, l), dir.Save(recovery.StateFile, []byte("{}"))))
}

// detectsCorruption reports whether the file system at path supports the checksums of metadata
// files.
func detectsCorruption(t *testing.T, path string) bool {
	t.Helper()
	dir, err := datadir.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	if err := errors.Join(dir.Save("a", []byte("1")), os.WriteFile(filepath.Join(path, "a"), []byte("2"), 0o600)); err != nil {
		t.Fatal(err)
	}
	_, err = dir.Load("a")
	return errors.Is(err, datadir.ErrDamaged)
}

// Two owners acknowledge a write. Then one loses its disk, and the other goes down. The node with
// the new disk and the third owner, which missed the write, form a majority, but must not report
// the key as missing.
func TestNewDiskWhileOtherReplicaIsDown(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[2].Stop()
		nodes[0].Want(http.StatusNoContent, "PUT", "/buckets/b/keys/k?pw=2&dw=2", "v", "Content-Type", "text/plain")
		nodes[1].Stop()
		nodes[0].Stop()
		if err := os.RemoveAll(filepath.Join(nodes[0].Config.DataDir, "objects")); err != nil {
			t.Fatal(err)
		}
		env.Restart(nodes, 0)
		env.Restart(nodes, 2)
		env.Await("both to serve", func() bool { return nodes[0].Ready() == nil && nodes[2].Ready() == nil })
		for range 30 {
			time.Sleep(10 * time.Second)
			for _, m := range []*nodetest.Node{nodes[0], nodes[2]} {
				m.Want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys/k?pr=2", "")
			}
		}
		env.Restart(nodes, 1)
		env.Await("all nodes to reconnect", func() bool { return nodetest.AllConnected(nodes) })
		env.AwaitReplicasEqual(nodes, []string{"k"})
		for _, m := range nodes {
			m.Get("k", "v")
		}
	})
}

// A node with a new disk waits for every other owner. Deleting its list of recovering partitions does
// not end the wait, because the dead owner may have the only copy of a write. A forced removal does.
func TestRecoveryWaitsUntilADeadOwnerIsRemoved(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].Put("k", "v")
		env.AwaitReplicasEqual(nodes, []string{"k"})
		nodes[1].Stop()
		nodes[0].Stop()
		if err := os.RemoveAll(filepath.Join(nodes[0].Config.DataDir, "objects")); err != nil {
			t.Fatal(err)
		}
		env.Restart(nodes, 0)
		env.Await("the node to fetch the key from the remaining owner", func() bool { return nodes[0].Ready() == nil && env.CountMissing(nodes[0], []string{"k"}) == 0 })
		time.Sleep(time.Minute)
		nodes[2].Want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys/k", "")
		nodes[0].Stop()
		if err := os.Remove(filepath.Join(nodes[0].Config.DataDir, recovery.StateFile)); err != nil {
			t.Fatal(err)
		}
		env.Restart(nodes, 0)
		time.Sleep(time.Minute)
		nodes[2].Want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys/k", "")
		nodetest.WantContains(t, nodes[2].PostChange(http.StatusConflict, `{"remove":["n2"]}`), "may exist only on n1, n2")
		nodes[2].PostChange(http.StatusAccepted, `{"remove":["n2"],"force":true}`)
		env.Await("the node to serve reads", func() bool {
			resp, err := nodes[2].Request("GET", "/buckets/b/keys/k", "")
			return err == nil && resp.Status == http.StatusOK
		})
		nodes[2].Want(http.StatusNotFound, "GET", "/buckets/b/keys/none", "")
	})
}

// With n=1, no other member has replicas, however many members there are.
func TestEmptiedStoreIsRefusedWithoutOtherReplicas(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(2, func(c *node.Config) { c.N = 1 })
		cfg := nodes[0].Config
		nodes[0].Stop()
		if err := os.RemoveAll(filepath.Join(cfg.DataDir, "objects")); err != nil {
			t.Fatal(err)
		}
		cfg.Network = env.Net.Host("10.0.0.1")
		if n, err := node.New(cfg); !errors.Is(err, storage.ErrEmptied) {
			t.Errorf("start without objects: %v", err)
			if err == nil {
				n.Close()
			}
		}
	})
}

// A requested shutdown is not an error, whatever the cause of the context's cancellation.
func TestRunReturnsNilForAnyCancellationCause(t *testing.T) {
	for name, until := range map[string]func(context.Context) (context.Context, context.CancelFunc){
		"a deadline": func(ctx context.Context) (context.Context, context.CancelFunc) {
			return context.WithTimeout(ctx, 3*time.Second)
		},
		"a cause": func(ctx context.Context) (context.Context, context.CancelFunc) {
			ctx, cancel := context.WithCancelCause(ctx)
			time.AfterFunc(3*time.Second, func() { cancel(errors.New("because")) })
			return ctx, func() { cancel(nil) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				n, err := node.New(env.Config("n1", 1, 1))
				if err != nil {
					t.Fatal(err)
				}
				ctx, cancel := until(t.Context())
				defer cancel()
				if err := n.Run(ctx); err != nil {
					t.Error(err)
				}
			})
		})
	}
}
