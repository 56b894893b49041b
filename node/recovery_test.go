package node

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/antientropy"
	"cartwheel/internal/base/datadir"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/props"
)

// wantNoLoss fails if one of the nodes reports data loss.
func wantNoLoss(t *testing.T, nodes ...*testNode) {
	t.Helper()
	for _, m := range nodes {
		if losses := m.DataLoss(); len(losses) > 0 {
			t.Errorf("%s reports data loss: %v", m.cfg.Name, losses)
		}
	}
}

// growFromOneNode returns a cluster that has grown from one node to three, and a function that
// rolls the first node back to before the growth. The old directory has the value "old" under the
// keys "stays" and "gone", and tombstones in most partitions.
func (env *testEnv) growFromOneNode() (nodes []*testNode, rollBack func(part string)) {
	nodes = env.startCluster(1)
	for _, key := range append(numberedKeys("t", 40), "stays", "gone") {
		nodes[0].put(key, "old")
	}
	nodes[0].delete(numberedKeys("t", 40)...)
	nodes[0].cfg.ReapAfter = time.Second // takes effect at the next start
	rollBack = env.snapshot(nodes, 0)
	nodes = append(nodes, env.startJoiner("n2", 2, fastReaping), env.startJoiner("n3", 3, fastReaping))
	env.awaitSettled(nodes...)
	return nodes, rollBack
}

// The rolled-back node is the only member of its old ring, so it can reap on its own. Its reap
// epoch is then the highest in the cluster, and must be ignored.
//
//test:heavy
func TestRollbackToBeforeAMembershipChange(t *testing.T) {
	for name, alone := range map[string]time.Duration{"reaps alone": reapWait, "meets the others at once": 0} {
		t.Run(name, func(t *testing.T) {
			withTestEnv(t, func(t *testing.T, env *testEnv) {
				nodes, rollBack := env.growFromOneNode()
				keys := numberedKeys("k", 40)
				for _, key := range keys {
					nodes[1].put(key, "new")
				}
				nodes[1].delete("gone")
				env.awaitReaped(nodes, "gone")
				nodes[0].stop()
				rollBack(".")
				if alone > 0 {
					env.net.Partition([]string{"10.0.0.1"}, []string{"10.0.0.2", "10.0.0.3"})
				}
				env.restart(nodes, 0)
				if alone > 0 {
					time.Sleep(alone)
					env.awaitReaped(nodes[:1], "t1")
					nodes[0].put("meanwhile", "alone")
					env.net.HealAll()
				}
				env.awaitSettled(nodes...)
				for _, m := range nodes {
					for _, key := range keys {
						m.get(key+"?r=all", "new")
					}
					m.get("stays?r=all", "old")
					m.want(http.StatusNotFound, "GET", "/buckets/b/keys/gone?r=all", "")
					if alone > 0 {
						m.get("meanwhile?r=all", "alone")
					}
				}
				if n := nodes[1].Reaping().SetAside + nodes[2].Reaping().SetAside; n != 0 {
					t.Errorf("the current members have quarantined %d records", n)
				}
				wantNoLoss(t, nodes...)
				nodes[1].delete("stays")
				env.awaitReaped(nodes, "stays")
			})
		})
	}
}

// According to the old properties, the key has no other owner that could revalidate it.
//
//test:heavy
func TestRollbackToAnOldNVal(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes, keys := env.startCluster(3, fastReaping), numberedKeys("k", 20)
		nodes[0].setProps(http.StatusNoContent, "b", `{"n_val":1}`)
		for _, key := range keys {
			nodes[0].put(key, "old")
		}
		rollBack := env.snapshot(nodes, 2)
		nodes[0].delete(keys...)
		env.awaitReaped(nodes, keys...)
		nodes[0].setProps(http.StatusNoContent, "b", `{"n_val":3}`)
		nodes[2].stop()
		rollBack(".")
		env.net.Partition([]string{"10.0.0.3"}, []string{"10.0.0.1", "10.0.0.2"})
		env.restart(nodes, 2)
		env.await("the node to start", func() bool { return nodes[2].View() != nil })
		// The node receives the reap epochs, but not yet the properties.
		all := nodes[0].repair.reapEpochs
		numbers, err := os.ReadFile(filepath.Join(nodes[0].cfg.DataDir, reapEpochsFile))
		must(t, err)
		nodes[2].stop()
		must(t, os.WriteFile(filepath.Join(nodes[2].cfg.DataDir, reapEpochsFile), numbers, 0o600))
		env.restart(nodes, 2)
		time.Sleep(reapWait)
		if nodes[2].repair.reapEpochs.Latest() != all.Latest() || nodes[2].repair.reapEpochs.CheckStore() == nil {
			t.Error("the old copy has finished revalidating without asking any member")
		}
		env.net.HealAll()
		env.awaitSettled(nodes...)
		for _, key := range keys {
			nodes[0].want(http.StatusNotFound, "GET", "/buckets/b/keys/"+key+"?r=all", "")
		}
	})
}

// Nothing was reaped and the ring is the same, so only the other members know that the node has run since.
//
//test:heavy
func TestRollbackIsDetectedByForgottenStart(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		rollBack := env.snapshot(nodes, 2)
		time.Sleep(5 * time.Second) // Let gossip spread the record of the start.
		nodes[1].stop()
		nodes[0].put("k", "v")
		nodes[2].stop()
		rollBack(".")
		nodes[0].repair.throttle.SetOperatorLimit(true, 0)
		env.restart(nodes, 2)
		env.await("the node to start", func() bool { return nodes[2].Ready() == nil })
		nodes[0].stop()
		env.restart(nodes, 1)
		time.Sleep(15 * time.Second)
		nodes[1].want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys/k", "") // Two 404s would hide the write.
		env.restart(nodes, 0)
		env.awaitSettled(nodes...)
		nodes[2].get("k?r=all", "v")
		wantNoLoss(t, nodes...)
	})
}

func TestRestoreAfterARollback(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes, keys := env.startCluster(1, fastReaping), numberedKeys("k", 20)
		nodes[0].setProps(http.StatusNoContent, "b", `{"last_write_wins":true}`)
		for _, key := range keys {
			nodes[0].put(key, "sunday")
		}
		rollBack := env.snapshot(nodes, 0)
		for _, key := range keys {
			nodes[0].put(key, "monday")
		}
		saved, _ := nodes[0].backUp("monday", "")
		nodes[0].stop()
		rollBack(".")
		env.restart(nodes, 0)
		env.awaitSettled(nodes...)
		for _, key := range numberedKeys("t", 60) {
			nodes[0].put(key, "v")
			nodes[0].delete(key)
		}
		env.awaitReaped(nodes, numberedKeys("t", 60)...)
		nodes[0].restoreFrom(saved, backup.Options{}, "restored:20")
		nodes[0].get("k7", "monday")
	})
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
//
//test:heavy
func TestMetadataFileOfASingleNode(t *testing.T) {
	for file, wantLoss := range map[string]string{
		reapEpochsFile: "", membership.RingFile: "", treesFile: "", reapCountsFile: "", antientropy.ScrubFile: "",
		props.SnapshotFile: "bucket properties", lossFile: "data-loss reports", datadir.StoreInfoFile: "an empty or replaced store",
	} {
		for name, fault := range metadataFaults {
			t.Run(file+" "+name, func(t *testing.T) {
				withTestEnv(t, func(t *testing.T, env *testEnv) {
					nodes := env.startCluster(1, fastReaping)
					nodes[0].setProps(http.StatusNoContent, "b", `{"r":1}`)
					nodes[0].put("first", "v")
					nodes[0].delete("first")
					env.awaitReaped(nodes, "first")
					env.snapshot(nodes, 0)
					nodes[0].setProps(http.StatusNoContent, "b", `{"r":"all"}`)
					nodes[0].put("stays", "v")
					nodes[0].put("gone", "v")
					saved, _ := nodes[0].backUp("saved", "")
					nodes[0].delete("gone")
					env.awaitReaped(nodes, "gone")
					nodes[0].stop()
					dir := nodes[0].cfg.DataDir
					must(t, fault(filepath.Join(dir, file), filepath.Join(dir+"-then", file)))
					env.restart(nodes, 0)
					env.awaitSettled(nodes...)
					nodes[0].restoreFrom(saved, backup.Options{}, "reaped:1 unchanged:1")
					nodes[0].want(http.StatusNotFound, "GET", "/buckets/b/keys/gone", "")
					nodes[0].get("stays", "v")
					if wantLoss == "" {
						wantNoLoss(t, nodes...)
						return
					}
					nodes[0].wantLoss(wantLoss)
					nodes[0].acknowledgeAll()
					nodes[0].stop()
					env.restart(nodes, 0)
					env.awaitSettled(nodes...)
					wantNoLoss(t, nodes...)
				})
			})
		}
	}
}

// In a cluster, the other members supply a lost file, so there is no data loss to report.
//
//test:heavy
func TestMetadataFileOfAMember(t *testing.T) {
	for _, file := range []string{reapEpochsFile, membership.RingFile, props.SnapshotFile, lossFile, datadir.StoreInfoFile} {
		for name, fault := range metadataFaults {
			t.Run(file+" "+name, func(t *testing.T) {
				withTestEnv(t, func(t *testing.T, env *testEnv) {
					nodes := env.startCluster(1, fastReaping) // n1 has no --join address
					nodes[0].setProps(http.StatusNoContent, "b", `{"r":1}`)
					nodes[0].put("first", "v")
					nodes[0].delete("first")
					env.awaitReaped(nodes, "first")
					env.snapshot(nodes, 0)
					nodes = append(nodes, env.startJoiner("n2", 2, fastReaping))
					env.awaitSettled(nodes...)
					nodes[0].setProps(http.StatusNoContent, "b", `{"r":"all"}`)
					nodes[0].put("stays", "v")
					nodes[0].put("gone", "v")
					saved, _ := nodes[0].backUp("saved", "")
					nodes[0].delete("gone")
					env.awaitReaped(nodes, "gone")
					nodes[0].stop()
					dir := nodes[0].cfg.DataDir
					must(t, fault(filepath.Join(dir, file), filepath.Join(dir+"-then", file)))
					env.restart(nodes, 0)
					env.await("the node to start", func() bool { return nodes[0].Ready() == nil })
					if r := nodes[0].bucketProp("b", "r"); r != "all" {
						t.Errorf("the node serves with r=%v", r)
					}
					env.awaitSettled(nodes...)
					nodes[0].restoreFrom(saved, backup.Options{}, "reaped:1 unchanged:1")
					nodes[0].get("stays", "v")
					wantNoLoss(t, nodes...)
				})
			})
		}
	}
}

// Without store.json and without objects, the directory would look like that of a new node.
func TestMissingStoreFileDoesNotHideAnEmptyStore(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(1)
		nodes[0].put("k", "v")
		nodes[0].stop()
		cfg := nodes[0].cfg
		for _, name := range []string{datadir.StoreInfoFile, "objects"} {
			must(t, os.RemoveAll(filepath.Join(cfg.DataDir, name)))
		}
		n, err := New(cfg)
		if err == nil {
			must(t, n.Close())
		}
		wantErrorWith(t, err, "--accept-empty-store")
	})
}

// A member that was down or partitioned fetches the current bucket properties before it coordinates
// a write.
//
//test:heavy
func TestReturningMemberUsesCurrentProperties(t *testing.T) {
	for name, restarts := range map[string]bool{"restarted": true, "cut off": false} {
		t.Run(name, func(t *testing.T) {
			withTestEnv(t, func(t *testing.T, env *testEnv) {
				nodes := env.startCluster(3, func(c *Config) { c.NoDefaultSiblings = true })
				if restarts {
					nodes[2].stop()
				} else {
					env.net.Partition([]string{"10.0.0.3"}, []string{"10.0.0.1", "10.0.0.2"})
				}
				time.Sleep(time.Minute)
				nodes[0].setProps(http.StatusNoContent, "b", `{"allow_mult":true,"ttl":"1h"}`)
				if restarts {
					env.restart(nodes, 2)
				} else {
					nodes[2].want(http.StatusNoContent, "PUT", "/buckets/b/keys/apart?w=1", "v", "Content-Type", "text/plain")
					env.net.HealAll()
				}
				// The first write that has a quorum proves that the node reaches another member.
				for i := 0; ; i++ {
					resp, err := nodes[2].request("PUT", fmt.Sprint("/buckets/b/keys/k", i), "v", "Content-Type", "text/plain")
					if err == nil && resp.status == http.StatusNoContent {
						break
					}
					if time.Sleep(5 * time.Millisecond); i > 20_000 {
						t.Fatalf("the node does not come back: %v, %v", resp, err)
					}
				}
				wantContains(t, nodes[2].want(http.StatusNoContent, "PUT", "/buckets/b/keys/next", "v", "Content-Type", "text/plain"), "expires=")
			})
		})
	}
}

func TestInterruptedStartIsNoDataLoss(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(1)
		nodes[0].put("k", "v")
		nodes[0].stop()
		// Make the start fail right after the store has been opened, like a crash.
		trees := filepath.Join(nodes[0].cfg.DataDir, treesFile)
		must(t, os.Remove(trees))
		must(t, os.Mkdir(trees, 0o700))
		for range 2 {
			nodes[0].wantStartError(func(*Config) {}, "trees")
		}
		must(t, os.RemoveAll(trees))
		env.restart(nodes, 0)
		env.awaitSettled(nodes...)
		nodes[0].get("k", "v")
		wantNoLoss(t, nodes...)
	})
}

// A single node that has lost its whole directory forms a new cluster, and only its backups still know the old one.
func TestIncrementalBackupWarnsOfBaseFromOtherCluster(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(1)
		nodes[0].put("k", "v")
		earlier, _ := nodes[0].backUp("earlier", "")
		nodes[0].stop()
		must(t, os.RemoveAll(nodes[0].cfg.DataDir))
		env.restart(nodes, 0)
		env.awaitSettled(nodes...)
		j, notes := nodes[0].backupJob(), ""
		j.Notify = func(text string) { notes += text }
		must(t, j.Backup(t.Context(), filepath.Join(env.dir, "later"), earlier))
		if !strings.Contains(notes, "is a backup of another cluster") {
			t.Errorf("the backup notes %q", notes)
		}
	})
}
