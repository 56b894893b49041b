package node

// sleep-ok: every test with a node runs in the bubble of inPlace.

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

// change posts a membership change.
func (m *machine) change(status int, body string) reply {
	m.p.t.Helper()
	return m.want(status, "POST", "/cluster/change", body, "Content-Type", "application/json")
}

// wantNoLoss fails if one of the nodes reports data loss.
func wantNoLoss(t *testing.T, nodes ...*machine) {
	t.Helper()
	for _, m := range nodes {
		if losses := m.DataLoss(); len(losses) > 0 {
			t.Errorf("%s reports data loss: %v", m.cfg.Name, losses)
		}
	}
}

// grownFromOne returns a cluster that has grown from one node to three, and a function that puts the
// first node's directory from before the growth back. That directory has the value "old" under the keys
// "stays" and "gone", and tombstones in most partitions.
func (p *place) grownFromOne() (nodes []*machine, putBack func(part string)) {
	nodes = p.cluster(1)
	for _, key := range append(keysOf("t", 40), "stays", "gone") {
		nodes[0].put(key, "old")
	}
	nodes[0].delete(keysOf("t", 40)...)
	nodes[0].cfg.ReapAfter = time.Second // from the next start on
	putBack = p.snapshot(nodes, 0)
	nodes = append(nodes, p.join("n2", 2, reapsSoon), p.join("n3", 3, reapsSoon))
	p.settled(nodes...)
	return nodes, putBack
}

// The old copy is the only member of its ring, so it can reap on its own. Its reap number is then the
// highest in the cluster, and proves nothing.
func TestOldCopyFromBeforeAMembershipChange(t *testing.T) {
	for name, alone := range map[string]time.Duration{"reaps alone": someRounds, "meets the others at once": 0} {
		t.Run(name, func(t *testing.T) {
			inPlace(t, func(t *testing.T, p *place) {
				nodes, putBack := p.grownFromOne()
				keys := keysOf("k", 40)
				for _, key := range keys {
					nodes[1].put(key, "new")
				}
				nodes[1].delete("gone")
				p.reaped(nodes, "gone")
				nodes[0].stop()
				putBack(".")
				if alone > 0 {
					p.net.Partition([]string{"10.0.0.1"}, []string{"10.0.0.2", "10.0.0.3"})
				}
				p.restart(nodes, 0)
				if alone > 0 {
					time.Sleep(alone)
					p.reaped(nodes[:1], "t1")
					nodes[0].put("meanwhile", "alone")
					p.net.HealAll()
				}
				p.settled(nodes...)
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
				p.reaped(nodes, "stays")
			})
		})
	}
}

// By the old copy's properties the key has no other owner that could be asked about it.
func TestOldCopyWithAnOldNVal(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes, keys := p.cluster(3, reapsSoon), keysOf("k", 20)
		nodes[0].setProps(http.StatusNoContent, "b", `{"n_val":1}`)
		for _, key := range keys {
			nodes[0].put(key, "old")
		}
		putBack := p.snapshot(nodes, 2)
		nodes[0].delete(keys...)
		p.reaped(nodes, keys...)
		nodes[0].setProps(http.StatusNoContent, "b", `{"n_val":3}`)
		nodes[2].stop()
		putBack(".")
		p.net.Partition([]string{"10.0.0.3"}, []string{"10.0.0.1", "10.0.0.2"})
		p.restart(nodes, 2)
		p.await("its start", func() bool { return nodes[2].View() != nil })
		// The reap numbers arrive, and the properties do not yet.
		all := nodes[0].repair.reapEpochs
		numbers, err := os.ReadFile(filepath.Join(nodes[0].cfg.DataDir, reapEpochsFile))
		must(t, err)
		nodes[2].stop()
		must(t, os.WriteFile(filepath.Join(nodes[2].cfg.DataDir, reapEpochsFile), numbers, 0o600))
		p.restart(nodes, 2)
		time.Sleep(someRounds)
		if nodes[2].repair.reapEpochs.Latest() != all.Latest() || nodes[2].repair.reapEpochs.Outdated() == nil {
			t.Error("the old copy has finished revalidating without asking any member")
		}
		p.net.HealAll()
		p.settled(nodes...)
		for _, key := range keys {
			nodes[0].want(http.StatusNotFound, "GET", "/buckets/b/keys/"+key+"?r=all", "")
		}
	})
}

// Nothing was reaped and the ring is the same, so only the other members know that the node has run since.
func TestOldCopyIsDetectedByItsStarts(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(3)
		putBack := p.snapshot(nodes, 2)
		time.Sleep(5 * time.Second) // gossip spreads the start
		nodes[1].stop()
		nodes[0].put("k", "v")
		nodes[2].stop()
		putBack(".")
		nodes[0].repair.throttle.Hold(true, 0)
		p.restart(nodes, 2)
		p.await("its start", func() bool { return nodes[2].Ready() == nil })
		nodes[0].stop()
		p.restart(nodes, 1)
		time.Sleep(15 * time.Second)
		nodes[1].want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys/k", "") // two 404s would hide the write
		p.restart(nodes, 0)
		p.settled(nodes...)
		nodes[2].get("k?r=all", "v")
		wantNoLoss(t, nodes...)
	})
}

func TestRestoreAfterARollback(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes, keys := p.cluster(1, reapsSoon), keysOf("k", 20)
		nodes[0].setProps(http.StatusNoContent, "b", `{"last_write_wins":true}`)
		for _, key := range keys {
			nodes[0].put(key, "sunday")
		}
		putBack := p.snapshot(nodes, 0)
		for _, key := range keys {
			nodes[0].put(key, "monday")
		}
		saved, _ := nodes[0].backUp("monday", "")
		nodes[0].stop()
		putBack(".")
		p.restart(nodes, 0)
		p.settled(nodes...)
		for _, key := range keysOf("t", 60) {
			nodes[0].put(key, "v")
			nodes[0].delete(key)
		}
		p.reaped(nodes, keysOf("t", 60)...)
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

// A single node has no member that could supply a file, so each one is checked against something else.
//
//test:heavy
func TestMetadataFileOfASingleNode(t *testing.T) {
	for file, wantLoss := range map[string]string{
		reapEpochsFile: "", membership.RingFile: "", treesFile: "", reapCountsFile: "", antientropy.ScrubFile: "",
		props.SnapshotFile: "bucket properties", lossFile: "data-loss reports", datadir.StoreInfoFile: "an empty or replaced store",
	} {
		for name, fault := range metadataFaults {
			t.Run(file+" "+name, func(t *testing.T) {
				inPlace(t, func(t *testing.T, p *place) {
					nodes := p.cluster(1, reapsSoon)
					nodes[0].setProps(http.StatusNoContent, "b", `{"r":1}`)
					nodes[0].put("first", "v")
					nodes[0].delete("first")
					p.reaped(nodes, "first")
					p.snapshot(nodes, 0)
					nodes[0].setProps(http.StatusNoContent, "b", `{"r":"all"}`)
					nodes[0].put("stays", "v")
					nodes[0].put("gone", "v")
					saved, _ := nodes[0].backUp("saved", "")
					nodes[0].delete("gone")
					p.reaped(nodes, "gone")
					nodes[0].stop()
					dir := nodes[0].cfg.DataDir
					must(t, fault(filepath.Join(dir, file), filepath.Join(dir+"-then", file)))
					p.restart(nodes, 0)
					p.settled(nodes...)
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
					p.restart(nodes, 0)
					p.settled(nodes...)
					wantNoLoss(t, nodes...)
				})
			})
		}
	}
}

// In a cluster the other members supply what is lost, and there is nothing to report.
//
//test:heavy
func TestMetadataFileOfAMember(t *testing.T) {
	for _, file := range []string{reapEpochsFile, membership.RingFile, props.SnapshotFile, lossFile, datadir.StoreInfoFile} {
		for name, fault := range metadataFaults {
			t.Run(file+" "+name, func(t *testing.T) {
				inPlace(t, func(t *testing.T, p *place) {
					nodes := p.cluster(1, reapsSoon) // n1 has no --join address
					nodes[0].setProps(http.StatusNoContent, "b", `{"r":1}`)
					nodes[0].put("first", "v")
					nodes[0].delete("first")
					p.reaped(nodes, "first")
					p.snapshot(nodes, 0)
					nodes = append(nodes, p.join("n2", 2, reapsSoon))
					p.settled(nodes...)
					nodes[0].setProps(http.StatusNoContent, "b", `{"r":"all"}`)
					nodes[0].put("stays", "v")
					nodes[0].put("gone", "v")
					saved, _ := nodes[0].backUp("saved", "")
					nodes[0].delete("gone")
					p.reaped(nodes, "gone")
					nodes[0].stop()
					dir := nodes[0].cfg.DataDir
					must(t, fault(filepath.Join(dir, file), filepath.Join(dir+"-then", file)))
					p.restart(nodes, 0)
					p.await("its start", func() bool { return nodes[0].Ready() == nil })
					if r := nodes[0].prop("b", "r"); r != "all" {
						t.Errorf("the node serves with r=%v", r)
					}
					p.settled(nodes...)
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
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(1)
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

// A member that was down or cut off has the current bucket properties before it coordinates a write.
func TestReturningMemberUsesCurrentProperties(t *testing.T) {
	for name, restarts := range map[string]bool{"restarted": true, "cut off": false} {
		t.Run(name, func(t *testing.T) {
			inPlace(t, func(t *testing.T, p *place) {
				nodes := p.cluster(3, func(c *Config) { c.NoDefaultSiblings = true })
				if restarts {
					nodes[2].stop()
				} else {
					p.net.Partition([]string{"10.0.0.3"}, []string{"10.0.0.1", "10.0.0.2"})
				}
				time.Sleep(time.Minute)
				nodes[0].setProps(http.StatusNoContent, "b", `{"allow_mult":true,"ttl":"1h"}`)
				if restarts {
					p.restart(nodes, 2)
				} else {
					nodes[2].want(http.StatusNoContent, "PUT", "/buckets/b/keys/apart?w=1", "v", "Content-Type", "text/plain")
					p.net.HealAll()
				}
				// The first write that has a quorum proves that the node reaches another member.
				for i := 0; ; i++ {
					a, err := nodes[2].ask("PUT", fmt.Sprint("/buckets/b/keys/k", i), "v", "Content-Type", "text/plain")
					if err == nil && a.status == http.StatusNoContent {
						break
					}
					if time.Sleep(5 * time.Millisecond); i > 20_000 {
						t.Fatalf("the node does not come back: %v, %v", a, err)
					}
				}
				wantIn(t, nodes[2].want(http.StatusNoContent, "PUT", "/buckets/b/keys/next", "v", "Content-Type", "text/plain"), "expires=")
			})
		})
	}
}

func TestInterruptedStartIsNoDataLoss(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(1)
		nodes[0].put("k", "v")
		nodes[0].stop()
		// The start ends right after the store has been opened, as it would in a crash.
		trees := filepath.Join(nodes[0].cfg.DataDir, treesFile)
		must(t, os.Remove(trees))
		must(t, os.Mkdir(trees, 0o700))
		for range 2 {
			nodes[0].failToStart(func(*Config) {}, "trees")
		}
		must(t, os.RemoveAll(trees))
		p.restart(nodes, 0)
		p.settled(nodes...)
		nodes[0].get("k", "v")
		wantNoLoss(t, nodes...)
	})
}

// A single node that has lost its whole directory forms a new cluster, and only its backups still know the old one.
func TestBackupWarnsThatTheEarlierOneIsOfAnotherCluster(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(1)
		nodes[0].put("k", "v")
		earlier, _ := nodes[0].backUp("earlier", "")
		nodes[0].stop()
		must(t, os.RemoveAll(nodes[0].cfg.DataDir))
		p.restart(nodes, 0)
		p.settled(nodes...)
		j, notes := nodes[0].backupJob(), ""
		j.Note = func(text string) { notes += text }
		must(t, j.Backup(t.Context(), filepath.Join(p.disks, "later"), earlier))
		if !strings.Contains(notes, "is a backup of another cluster") {
			t.Errorf("the backup notes %q", notes)
		}
	})
}
