package clustertest

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
	"cartwheel/storage"
)

// wantListedAndSaved checks that every kind of list, and a backup, have exactly these keys at each node.
func wantListedAndSaved(env *nodetest.Env, keys []string, nodes ...*nodetest.Node) {
	env.T.Helper()
	wantListed(env, keys, nodes...)
	for _, m := range nodes {
		dir, _ := m.BackUp("backup-"+m.Config.Name, "")
		if got := nodetest.SavedKeys(env.T, dir); !slices.Equal(got, keys) {
			env.T.Errorf("the backup through %s has %d keys %.200q, want %d", m.Config.Name, len(got), got, len(keys))
		}
		nodetest.Must(env.T, os.RemoveAll(dir))
	}
}

// The link between two of five members is broken, and clients of both keep writing to the bucket.
// Lists and backups work at every node, and have every write that was acknowledged before.
func TestListsAndBackupsWithABrokenLink(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(5)
		env.Net.Partition([]string{nodes[0].Host()}, []string{nodes[1].Host()})
		var (
			mu      sync.Mutex
			acked   []string
			writers sync.WaitGroup
		)
		ctx, stop := context.WithCancel(t.Context())
		defer writers.Wait()
		defer stop()
		for _, m := range nodes[:2] {
			writers.Go(func() {
				for i := 0; ctx.Err() == nil; i++ {
					key := fmt.Sprint(m.Config.Name, "-", i)
					m.Put(key, "v")
					mu.Lock()
					acked = append(acked, key)
					mu.Unlock()
					time.Sleep(100 * time.Millisecond)
				}
			})
		}
		check := func(what string, read func() []string) {
			mu.Lock()
			before := slices.Clone(acked)
			mu.Unlock()
			got := read()
			if lost := slices.DeleteFunc(before, func(k string) bool { return slices.Contains(got, k) }); len(lost) > 0 {
				t.Fatalf("%s lacks %q", what, lost)
			}
		}
		hinted := 0
		for round := range longtest.Sample(2, 4) {
			time.Sleep(4 * time.Second)
			for _, m := range nodes {
				hinted += len(m.Store.Hints())
				check("the list at "+m.Config.Name, func() []string {
					got, err := m.ListNames(nodetest.KeyQueries[round%2], nil)
					nodetest.Must(t, err)
					return got
				})
				m.Want(http.StatusOK, "GET", "/buckets/b/keys?keys=count", "")
				nodetest.WantContains(t, m.Want(http.StatusOK, "GET", "/buckets?buckets=true", ""), `["b"]`)
			}
		}
		for _, m := range nodes[:3] {
			check("the backup through "+m.Config.Name, func() []string {
				dir, _ := m.BackUp("backup-"+m.Config.Name, "")
				return nodetest.SavedKeys(t, dir)
			})
		}
		if hinted == 0 {
			t.Error("no hints were stored, so the test proves nothing")
		}
	})
}

// Two fallbacks acknowledge a write and a delete, and no owner has received either yet.
func TestListsAndBackupsReadHints(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.InPreferenceOrder(env.StartCluster(5, func(c *node.Config) { c.Partitions = 1 }), "b", "k")
		nodes[0].Want(http.StatusNoContent, "PUT", "/buckets/b/keys/deleted?w=all", "v", nodetest.AsText...)
		read := nodes[0].Want(http.StatusOK, "GET", "/buckets/b/keys/deleted", "")
		earlier, _ := nodes[0].BackUp("earlier", "")
		env.CutApart(nodes[:3], nodes[3:])
		nodetest.PauseRepair(nodes, true)
		nodes[3].Put("k", "v")
		nodes[3].Want(http.StatusNoContent, "DELETE", "/buckets/b/keys/deleted", "", "X-Riak-Vclock", read.Header.Get("X-Riak-Vclock"))
		env.Net.HealAll()
		env.Await("all nodes to connect", func() bool { return nodetest.AllConnected(nodes) })
		time.Sleep(20 * time.Second)
		wantListedAndSaved(env, []string{"k"}, nodes...)
		// The owners have not changed, but the earlier file must not be reused.
		if dir, _ := nodes[0].BackUp("incremental", earlier); !slices.Equal(nodetest.SavedKeys(t, dir), []string{"k"}) {
			t.Errorf("the incremental backup has %q", nodetest.SavedKeys(t, dir))
		}
		if len(nodetest.MergedObjects(nodes[:3]...)) != 1 {
			t.Error("the hints were delivered, so the test proves nothing")
		}
	})
}

// One owner and one fallback acknowledge each write, and then that owner goes down. There are more
// hints than fit into the buffer of a list or into a page of a backup.
func TestListsAndBackupsReadManyHints(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.InPreferenceOrder(env.StartCluster(4, func(c *node.Config) { c.Partitions = 1 }), "b", "k")
		nodetest.PauseRepair(nodes, true)
		var keys []string
		for i := range 2 * archive.MaxEntries {
			k, o := ring.Key{Bucket: "b", Key: fmt.Sprintf("%04d%s", i, strings.Repeat("x", 200))}, nodetest.NewObject(1, 1, false)
			keys = append(keys, k.Key)
			if i%8 == 0 {
				env.StoreObject(k, o, nodes[:3]...)
			} else {
				nodes[3].StoreHint(nodes[1+i%3/2], k, o)
			}
		}
		nodes[0].Stop()
		nodes[1].ReconfigureLists(func(cfg *scan.Config) { cfg.BufferBytes = 128 << 10 })
		wantListedAndSaved(env, keys, nodes[1])
	})
}

// interceptBackupCalls makes the node's range reads call other members through call.
func interceptBackupCalls(m *nodetest.Node, call cluster.Call) {
	m.ReconfigureLists(func(cfg *scan.Config) { cfg.Call = call })
}

// A hint is delivered after the owners have reported equal sums, and before its fallback reports.
func TestBackupFindsAHintThatIsDeliveredMeanwhile(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.InPreferenceOrder(env.StartCluster(4, delayAntiEntropy, func(c *node.Config) { c.Partitions = 1 }), "b", "k")
		env.Await("the Merkle trees", func() bool {
			return !slices.ContainsFunc(nodes[:3], func(m *nodetest.Node) bool { _, ok := m.AntiEntropy.Sum(0, 3); return !ok })
		})
		m, hinted := nodes[0], nodetest.NewObject(1, 1, false)
		nodetest.PauseRepair(nodes, true)
		nodes[3].MergeLocally("k", nodes[1].Self().UUID, hinted)
		var deliver sync.Once
		interceptBackupCalls(m, func(ctx context.Context, member string, kind cluster.Kind, payload []byte) ([]byte, error) {
			if member == nodes[3].Self().UUID {
				deliver.Do(func() {
					time.Sleep(100 * time.Millisecond)
					env.StoreObject(ring.Key{Bucket: "b", Key: "k"}, hinted, nodes[1])

					key, dropped := m.StorageKey("k"), make(chan error, 1)
					key.Hint = nodes[1].Self().UUID
					nodes[3].Store.Drop(storage.Drop{Key: key, Digest: hinted.Digest(), Done: func(_ bool, err error) { dropped <- err }})
					if err := <-dropped; err != nil {
						t.Error(err)
					}
				})
			}
			return m.Peers.Call(ctx, member, kind, payload)
		})
		if _, got := m.BackUp("backup", ""); got.Objects != 1 {
			t.Errorf("saved %+v", got)
		}
	})
}

// A fallback that cannot serve its hints, because its store is stale, makes their owner count as
// incomplete. A fallback of an earlier version is treated in the same way.
func TestUnreadableHintsAreNotIgnored(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.InPreferenceOrder(env.StartCluster(4, func(c *node.Config) { c.Partitions = 1 }), "b", "k")
		nodetest.PauseRepair(nodes, true)
		k, o := ring.Key{Bucket: "b", Key: "k"}, nodetest.NewObject(1, 1, false)
		env.StoreObject(k, o, nodes[0])
		nodes[3].StoreHint(nodes[1], k, o)
		defer nodes[3].Grace.Hold().Release() // Revalidation cannot finish, so the store stays stale.
		for _, m := range nodes {
			m.ReapEpochs.RecordStoreEpoch(1)
		}
		nodes[3].ReapEpochs.Observe(1)
		nodes[3].Recovery.MarkReverted(nil, false)
		if nodes[3].ReapEpochs.CheckStore() == nil {
			t.Fatal("the store is not stale, so the test proves nothing")
		}
		wantListedAndSaved(env, []string{"k"}, nodes[2])
		nodes[0].Stop()
		resp := nodes[2].Want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys?keys=true", "")
		nodetest.WantContains(t, resp, "the hints for member "+nodes[1].Config.Name+" could not be read")
		err := nodes[2].BackupJob().Backup(t.Context(), t.TempDir(), "")
		nodetest.WantErrorWith(t, err, "could not be read (member "+nodes[3].Config.Name)
	})
}
