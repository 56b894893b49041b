package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/data/listing"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// pauseRepair pauses or resumes hinted handoff and anti-entropy.
func pauseRepair(nodes []*testNode, paused bool) {
	for _, m := range nodes {
		m.repair.throttle.SetOperatorLimit(paused, 0)
	}
}

// storeHint stores an object on this node as a hint for an owner.
func (m *testNode) storeHint(owner *testNode, k ring.Key, o vclock.Object) {
	m.env.t.Helper()
	key := storage.Key{Partition: m.View().Ring.Partition(k.Name()), Name: k.Name(), Hint: owner.Self().UUID}
	done := make(chan error, 1)
	m.Node.store.Merge(storage.Merge{Key: key, Object: o, Done: func(err error) { done <- err }})
	must(m.env.t, <-done)
}

// savedKeys returns the sorted keys that have a value in the files of a backup directory.
func savedKeys(t *testing.T, dir string) (keys []string) {
	t.Helper()
	files, err := os.ReadDir(dir)
	must(t, err)
	var codec archive.Codec
	for _, file := range files {
		f, err := os.Open(dir + "/" + file.Name())
		must(t, err)
		r, err := archive.NewReader(f)
		must(t, err)
		must(t, errors.Join(r.Blocks(func(b archive.Block) error {
			entries, err := codec.Unpack(b)
			for _, e := range entries {
				k, parseErr := ring.ParseName(e.Name)
				if must(t, parseErr); e.Object.Lives(time.Now(), false) {
					keys = append(keys, k.Key)
				}
			}
			return err
		}), f.Close()))
	}
	slices.Sort(keys)
	return keys
}

// wantListedAndSaved checks that every kind of list, and a backup, have exactly these keys at each node.
func (env *testEnv) wantListedAndSaved(keys []string, nodes ...*testNode) {
	env.t.Helper()
	env.wantListed(keys, nodes...)
	for _, m := range nodes {
		dir, _ := m.backUp("backup-"+m.cfg.Name, "")
		if got := savedKeys(env.t, dir); !slices.Equal(got, keys) {
			env.t.Errorf("the backup through %s has %d keys %.200q, want %d", m.cfg.Name, len(got), got, len(keys))
		}
		must(env.t, os.RemoveAll(dir))
	}
}

// The link between two of five members is broken, and clients of both keep writing to the bucket.
// Lists and backups work at every node, and have every write that was acknowledged before.
//
//test:heavy
func TestListsAndBackupsWithABrokenLink(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(5)
		env.net.Partition([]string{hostOfNode(nodes[0])}, []string{hostOfNode(nodes[1])})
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
					key := fmt.Sprint(m.cfg.Name, "-", i)
					m.put(key, "v")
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
		for round := range 4 {
			time.Sleep(4 * time.Second)
			for _, m := range nodes {
				hinted += len(m.Node.store.Hints())
				check("the list at "+m.cfg.Name, func() []string {
					got, err := m.listNames(keyQueries[round%2], nil)
					must(t, err)
					return got
				})
				m.want(http.StatusOK, "GET", "/buckets/b/keys?keys=count", "")
				wantContains(t, m.want(http.StatusOK, "GET", "/buckets?buckets=true", ""), `["b"]`)
			}
		}
		for _, m := range nodes[:3] {
			check("the backup through "+m.cfg.Name, func() []string {
				dir, _ := m.backUp("backup-"+m.cfg.Name, "")
				return savedKeys(t, dir)
			})
		}
		if hinted == 0 {
			t.Error("no hints were stored, so the test proves nothing")
		}
	})
}

// Two fallbacks acknowledge a write and a delete, and no owner has received either yet.
//
//test:heavy
func TestListsAndBackupsReadHints(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.inPreferenceOrder(env.startCluster(5, func(c *Config) { c.Partitions = 1 }), "b", "k")
		nodes[0].want(http.StatusNoContent, "PUT", "/buckets/b/keys/deleted?w=all", "v", asText...)
		read := nodes[0].want(http.StatusOK, "GET", "/buckets/b/keys/deleted", "")
		earlier, _ := nodes[0].backUp("earlier", "")
		env.net.Partition([]string{hostOfNode(nodes[0]), hostOfNode(nodes[1]), hostOfNode(nodes[2])}, []string{hostOfNode(nodes[3]), hostOfNode(nodes[4])})
		time.Sleep(30 * time.Second)
		pauseRepair(nodes, true)
		nodes[3].put("k", "v")
		nodes[3].want(http.StatusNoContent, "DELETE", "/buckets/b/keys/deleted", "", "X-Riak-Vclock", read.header.Get("X-Riak-Vclock"))
		env.net.HealAll()
		env.await("all nodes to connect", func() bool { return allConnected(nodes) })
		time.Sleep(20 * time.Second)
		env.wantListedAndSaved([]string{"k"}, nodes...)
		// The owners have not changed, but the earlier file must not be reused.
		if dir, _ := nodes[0].backUp("incremental", earlier); !slices.Equal(savedKeys(t, dir), []string{"k"}) {
			t.Errorf("the incremental backup has %q", savedKeys(t, dir))
		}
		if len(mergedObjects(nodes[:3]...)) != 1 {
			t.Error("the hints were delivered, so the test proves nothing")
		}
	})
}

// One owner and one fallback acknowledge each write, and then that owner goes down. There are more
// hints than fit into the buffer of a list or into a page of a backup.
//
//test:heavy
func TestListsAndBackupsReadManyHints(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.inPreferenceOrder(env.startCluster(4, func(c *Config) { c.Partitions = 1 }), "b", "k")
		pauseRepair(nodes, true)
		var keys []string
		for i := range 2 * archive.MaxEntries {
			k, o := ring.Key{Bucket: "b", Key: fmt.Sprintf("%04d%s", i, strings.Repeat("x", 200))}, newObject(1, 1, false)
			keys = append(keys, k.Key)
			if i%8 == 0 {
				env.storeObject(k, o, nodes[:3]...)
			} else {
				nodes[3].storeHint(nodes[1+i%3/2], k, o)
			}
		}
		nodes[0].stop()
		cfg := nodes[1].listingConfig()
		cfg.BufferBytes = 128 << 10
		nodes[1].lists.Coordinator = listing.New(cfg)
		env.wantListedAndSaved(keys, nodes[1])
	})
}

// interceptBackupCalls replaces the node's backup service with one that calls other members through
// call.
func (m *testNode) interceptBackupCalls(call cluster.Call) {
	cfg := m.backupConfig()
	cfg.Call = call
	m.backups.Service = backup.New(cfg)
}

// A hint is delivered after the owners have reported equal sums, and before its fallback reports.
func TestBackupFindsAHintThatIsDeliveredMeanwhile(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.inPreferenceOrder(env.startCluster(4, delayAntiEntropy, func(c *Config) { c.Partitions = 1 }), "b", "k")
		env.await("the Merkle trees", func() bool {
			return !slices.ContainsFunc(nodes[:3], func(m *testNode) bool { _, ok := m.repair.antiEntropy.Sum(0, 3); return !ok })
		})
		m := nodes[0]
		var deliver sync.Once
		m.interceptBackupCalls(func(ctx context.Context, member string, kind cluster.Kind, payload []byte) ([]byte, error) {
			if member == nodes[3].Self().UUID {
				deliver.Do(func() {
					time.Sleep(100 * time.Millisecond)
					env.storeObject(ring.Key{Bucket: "b", Key: "k"}, newObject(1, 1, false), nodes[1])
				})
			}
			return m.peers.Call(ctx, member, kind, payload)
		})
		if _, got := m.backUp("backup", ""); got.Objects != 1 {
			t.Errorf("saved %+v", got)
		}
	})
}

// A fallback that cannot serve its hints, because its store is stale, makes their owner count as
// incomplete. A fallback of an earlier version is treated in the same way.
func TestUnreadableHintsAreNotIgnored(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.inPreferenceOrder(env.startCluster(4, func(c *Config) { c.Partitions = 1 }), "b", "k")
		pauseRepair(nodes, true)
		k, o := ring.Key{Bucket: "b", Key: "k"}, newObject(1, 1, false)
		env.storeObject(k, o, nodes[0])
		nodes[3].storeHint(nodes[1], k, o)
		defer nodes[3].repair.grace.Hold().Release() // Revalidation cannot finish, so the store stays stale.
		for _, m := range nodes {
			m.repair.reapEpochs.RecordStoreEpoch(1)
		}
		nodes[3].repair.reapEpochs.Observe(1)
		nodes[3].repair.recovery.MarkReverted(nil, false)
		if nodes[3].repair.reapEpochs.CheckStore() == nil {
			t.Fatal("the store is not stale, so the test proves nothing")
		}
		env.wantListedAndSaved([]string{"k"}, nodes[2])
		nodes[0].stop()
		resp := nodes[2].want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys?keys=true", "")
		wantContains(t, resp, "the hints for member "+nodes[1].cfg.Name+" could not be read")
		err := nodes[2].backupJob().Backup(t.Context(), t.TempDir(), "")
		wantErrorWith(t, err, "because the hints for it on member "+nodes[3].cfg.Name)
	})
}
