package node

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// smallDisk holds about 5 MiB of data in addition to the free-space reserve of a store with
// memtables of 1 MiB.
const smallDisk = 20 << 20

// fakeDisks holds the size of each node's disk, by node name. The free space is that size minus the
// size of the store.
type fakeDisks map[string]*atomic.Int64

// attach returns a configuration option that puts a node on a disk of the given size.
func (d fakeDisks) attach(t *testing.T, bytes int64) func(*Config) {
	return func(cfg *Config) {
		size, dir := new(atomic.Int64), filepath.Join(cfg.DataDir, "objects")
		size.Store(bytes)
		d[cfg.Name] = size
		cfg.Storage.FreeBytes = func() int64 { return max(0, size.Load()-diskUsage(t, dir)) }
		fastReaping(cfg)
	}
}

// diskUsage returns the disk space that the files in dir occupy.
func diskUsage(t *testing.T, dir string) (n int64) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
	for _, e := range entries {
		if info, err := e.Info(); err == nil { // a compaction may have deleted the file
			n += info.Sys().(*syscall.Stat_t).Blocks * 512
		}
	}
	return n
}

// withFakeDisks is withTestEnv for a test that needs the store to reclaim space.
func withFakeDisks(t *testing.T, test func(t *testing.T, env *testEnv, disks fakeDisks)) {
	if !storage.Patched() {
		t.Skip("Badger without the patches of internal/devtools/badgerpatch cannot reclaim space on request")
	}
	withTestEnv(t, func(t *testing.T, env *testEnv) { test(t, env, fakeDisks{}) })
}

func (m *testNode) isReadOnly() bool { return m.store.LowOnSpace() != nil }

var bulkyValue = strings.Repeat("v", 20_000)

// fillUntilRefused writes until the cluster has refused writes for some seconds. It returns the acknowledged keys.
func (m *testNode) fillUntilRefused(headers ...string) (keys []string) {
	m.env.t.Helper()
	for i, refused := 0, 0; refused < 30; i++ {
		key := fmt.Sprint("k", i)
		resp, err := m.request("PUT", "/buckets/b/keys/"+key, bulkyValue, append(headers, asText...)...)
		switch {
		case err == nil && resp.status == http.StatusNoContent && i < 5000:
			keys, refused = append(keys, key), 0
		case err == nil && resp.status == http.StatusServiceUnavailable && strings.Contains(resp.body, "is full"):
			refused++
			time.Sleep(200 * time.Millisecond)
		default:
			m.env.t.Fatalf("write %d: %v, %v", i, resp, err)
		}
	}
	return keys
}

// startFullCluster returns nodes that are all in read-only mode, and the keys that they have
// acknowledged. The disks differ in size, so some owners are missing the last writes. With more
// than three nodes, there are hints for those writes.
func (env *testEnv) startFullCluster(disks fakeDisks, n int, headers ...string) (nodes []*testNode, keys []string) {
	env.t.Helper()
	// With more partitions, each partition that moves between old members is small enough for the
	// free-space reserve.
	nodes = env.startCluster(n, disks.attach(env.t, smallDisk), func(c *Config) { c.Partitions = 64 })
	disks["n2"].Add(-3 << 20)
	keys = nodes[0].fillUntilRefused(headers...)
	// The last nodes with free space cannot reach a quorum, so clients cannot fill them. Shrink
	// their disks instead.
	env.await("read-only mode on all nodes", func() bool {
		for _, m := range nodes {
			s := m.store.Stats()
			disks[m.cfg.Name].Add(min(0, s.FloorBytes-s.FreeBytes-4096))
		}
		time.Sleep(10 * time.Second)
		return !slices.ContainsFunc(nodes, func(m *testNode) bool { return !m.isReadOnly() })
	})
	return nodes, keys
}

// awaitWritable waits until all nodes accept writes, and know that the other nodes do.
func (env *testEnv) awaitWritable(nodes []*testNode) {
	env.t.Helper()
	env.await("the end of read-only mode", func() bool {
		return !slices.ContainsFunc(nodes, func(m *testNode) bool {
			return m.isReadOnly() || strings.Contains(m.want(http.StatusOK, "GET", "/cluster", "").body, `"storage":"down"`)
		})
	})
	for _, m := range nodes {
		m.want(http.StatusNoContent, "PUT", "/buckets/after/keys/"+m.cfg.Name+"?pw=all", "v", asText...)
	}
}

func (env *testEnv) hintCount(nodes []*testNode) (n int64) {
	for _, m := range nodes {
		n += m.store.Stats().HintCount
	}
	return n
}

func (env *testEnv) clientOf(m *testNode) *client.Client {
	c, err := client.New(client.Config{HTTPClient: env.http, Endpoints: []string{m.Self().HTTP}})
	must(env.t, err)
	return c
}

//test:heavy
func TestFullClusterRecoversByDeletes(t *testing.T) {
	for _, how := range []string{"plain deletes", "deletes with a request id", "bucket drop"} {
		t.Run(how, func(t *testing.T) {
			if how == "plain deletes" {
				longtest.SkipUnlessEnabled(t, "the other two variants")
			}
			withFakeDisks(t, func(t *testing.T, env *testEnv, disks fakeDisks) {
				nodes, keys := env.startFullCluster(disks, 3)
				if env.countMissing(nodes[1], keys) == 0 {
					t.Fatal("n2 lacks no key, so the test shows too little")
				}
				nodes[1].want(http.StatusOK, "GET", "/readyz", "")
				switch how {
				case "plain deletes":
					nodes[1].delete(keys...)
				case "deletes with a request id":
					for i, key := range keys {
						nodes[1].want(http.StatusNoContent, "DELETE", "/buckets/b/keys/"+key, "", "X-Cartwheel-Request-Id", fmt.Sprintf("%032x", i+1))
					}
				default:
					c := env.clientOf(nodes[1])
					defer c.Close()
					_, err := c.DropBucket(t.Context(), client.Bucket{Name: "b"}, client.DropOptions{})
					must(t, err)
				}
				env.awaitWritable(nodes)
				if how != "deletes with a request id" { // Their tombstones are kept for a day.
					env.awaitReaped(nodes, keys...)
				}
			})
		})
	}
}

// The bucket's tombstones do not fit into the free-space reserve at once, so the drop has to wait
// for a compaction.
//
//test:heavy
func TestDropWaitsWhileAFullNodeReclaims(t *testing.T) {
	withFakeDisks(t, func(t *testing.T, env *testEnv, disks fakeDisks) {
		m := env.startCluster(1, disks.attach(t, 1<<40))[0]
		var lines strings.Builder
		for i := range 1000 {
			fmt.Fprintf(&lines, `{"op":"put","key":"%0900d","value":"%04000d"}`+"\n", i, 0)
		}
		m.want(http.StatusOK, "POST", "/buckets/b/batch", lines.String(), asBatch...)
		time.Sleep(2 * time.Second)
		s := m.store.Stats()
		disks["n1"].Add(s.FloorBytes - s.FreeBytes - 5<<20)
		// This reader blocks the compaction for longer than a drop would normally retry.
		var reader sync.WaitGroup
		defer reader.Wait()
		reader.Go(func() {
			if err := m.store.Names(false, func(*storage.Names) error { time.Sleep(time.Minute); return nil }); err != nil {
				t.Error(err)
			}
		})
		c := env.clientOf(m)
		defer c.Close()
		if dropped, err := c.DropBucket(t.Context(), client.Bucket{Name: "b"}, client.DropOptions{}); err != nil || dropped.Dropped != 1000 {
			t.Errorf("%+v, %v", dropped, err)
		}
		if m.Coordinator().Stats().Unsatisfied == 0 {
			t.Error("no delete was refused, so the test shows too little")
		}
	})
}

// Hints for full members cannot be delivered. They must not keep the expired values from being reaped.
//
//test:heavy
func TestFullClusterRecoversWhenValuesExpire(t *testing.T) {
	withFakeDisks(t, func(t *testing.T, env *testEnv, disks fakeDisks) {
		nodes, keys := env.startFullCluster(disks, 5, "X-Cartwheel-Expires", "+3m")
		time.Sleep(time.Minute)
		if env.hintCount(nodes) == 0 {
			t.Fatal("there are no hints, so the test shows too little")
		}
		time.Sleep(2 * time.Minute)
		env.awaitReaped(nodes, keys...)
		env.awaitWritable(nodes)
		env.await("the delivery of all hints", func() bool { return env.hintCount(nodes) == 0 })
	})
}

// An undeliverable hint prevents the reaping of its own key, but not of other keys.
func TestHintBlocksReapingOfItsKeyOnly(t *testing.T) {
	withFakeDisks(t, func(t *testing.T, env *testEnv, disks fakeDisks) {
		nodes, _ := env.startWithOneKey(disks.attach(t, 1<<40))
		nodes[0].put("other", "v")
		// The owner is read-only, and refuses the value in the hint.
		owner := nodes[1].store.Stats()
		disks[nodes[1].cfg.Name].Add(owner.FloorBytes - owner.FreeBytes - 4096)
		concurrent := vclock.Record{}.Put(vclock.Write{Value: []byte("late")}, vclock.NewActors(7)).Object
		nodes[3].mergeLocally("k", nodes[1].self.UUID, concurrent)
		nodes[0].delete("k", "other")
		env.awaitReaped(nodes, "other")
		time.Sleep(reapWait)
		nodes[0].wantRecord("k", "a member has a hint for it")
	})
}

// With five old members, the change usually also moves partitions between them.
//
//test:heavy
func TestFullClusterRecoversByNewMembers(t *testing.T) {
	for _, old := range []int{3, 5} {
		t.Run(fmt.Sprint(old, " members"), func(t *testing.T) {
			if old == 5 {
				longtest.SkipUnlessEnabled(t, "the variant with 3 members")
			}
			withFakeDisks(t, func(t *testing.T, env *testEnv, disks fakeDisks) {
				nodes, keys := env.startFullCluster(disks, old)
				var names []string
				for i := old + 1; i <= 2*old; i++ {
					names = append(names, fmt.Sprint("n", i))
					nodes = append(nodes, env.startJoiner(fmt.Sprint("n", i), i, func(c *Config) { c.Staged = true }))
				}
				var last response
				defer func() { t.Logf("the last response to the change: %.300s", last) }()
				env.await("the change to be accepted", func() bool {
					var err error
					last, err = nodes[0].request("POST", "/cluster/change", `{"join":["`+strings.Join(names, `","`)+`"]}`, "Content-Type", "application/json")
					return err == nil && last.status == http.StatusAccepted
				})
				env.await("the change to end", func() bool { return nodes[0].View().Ring.Settled() && len(nodes[0].View().Alive) == len(nodes) })
				env.awaitWritable(nodes)
				env.awaitSettled(nodes...)
				env.awaitReplicasEqual(nodes, keys)
			})
		})
	}
}

// Another program fills the disk of one member to the last byte, and later frees it again.
func TestFullMemberAmongHealthyOnes(t *testing.T) {
	withFakeDisks(t, func(t *testing.T, env *testEnv, disks fakeDisks) {
		nodes := env.startCluster(4, disks.attach(t, 1<<40))
		disks["n1"].Store(0)
		keys := numberedKeys("k", 50)
		for _, key := range keys {
			nodes[0].put(key, "v")
			nodes[0].get(key, "v")
		}
		nodes[0].want(http.StatusOK, "GET", "/readyz", "")
		if body := nodes[0].want(http.StatusOK, "GET", "/metrics", "").body; !strings.Contains(body, "cartwheel_storage_fenced 1") {
			t.Error("the metrics do not show read-only mode")
		}
		env.await("the other nodes to learn of read-only mode", func() bool { return findingKinds(nodes[1].fetchHealth()) != "" && env.hintCount(nodes) > 0 })
		disks["n1"].Store(1 << 40)
		env.awaitWritable(nodes)
		env.awaitReplicasEqual(nodes, keys)
	})
}

// A full member misses many new values and then the deletes that would free its disk. It starts in read-only mode, and
// anti-entropy has to find the tombstones among the values that it refuses.
//
//test:heavy
func TestFullMemberFetchesTheDeletesThatItMissed(t *testing.T) {
	withFakeDisks(t, func(t *testing.T, env *testEnv, disks fakeDisks) {
		nodes := env.startCluster(3, disks.attach(t, 1<<40))
		old := numberedKeys("z", 50)
		for _, key := range old {
			nodes[0].want(http.StatusNoContent, "PUT", "/buckets/b/keys/"+key+"?w=all", "v", asText...)
		}
		nodes[2].stop()
		// The reserve is so large that n3 stays in read-only mode, whatever it frees.
		nodes[2].cfg.Storage.MinFreeBytes = 1 << 50
		for _, key := range numberedKeys("a", 400) {
			nodes[0].put(key, bulkyValue)
		}
		nodes[0].delete(old...)
		env.restart(nodes, 2)
		env.await("n3 to be back", func() bool { return allConnected(nodes) })
		if !nodes[2].isReadOnly() {
			t.Fatal("n3 has not started in read-only mode")
		}
		env.await("n3 to get the tombstones", func() bool {
			return !slices.ContainsFunc(old, func(key string) bool { return nodes[2].localObject(key).Lives(time.Now(), false) })
		})
		nodes[2].get("a1", bulkyValue)
	})
}

// A full member may use its free-space reserve only for a partition that it could not serve
// otherwise.
//
//test:heavy
func TestFullMemberRecoversAPartitionFromItsReserve(t *testing.T) {
	withFakeDisks(t, func(t *testing.T, env *testEnv, disks fakeDisks) {
		nodes, keys := env.startFullCluster(disks, 3)
		full, last := nodes[1], keys[len(keys)-1]
		if !full.localObject(last).Missing() {
			t.Fatal("n2 has the last key, so the test shows too little")
		}
		partition := full.storageKey(last).Partition
		full.repair.antiEntropy.MarkRecovering(partition)
		env.await("the recovery", func() bool { return !full.repair.antiEntropy.IsRecovering(partition) })
		if full.localObject(last).Missing() || env.countMissing(full, keys) == 0 {
			t.Errorf("n2 lacks the key: %t; it lacks %d keys in all", full.localObject(last).Missing(), env.countMissing(full, keys))
		}
	})
}

func TestNodeKeepsABallastFile(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		m := env.startCluster(1)[0]
		filled := func() bool {
			info, err := os.Stat(filepath.Join(m.cfg.DataDir, "ballast"))
			return err == nil && info.Size() == m.cfg.Storage.BallastBytes()
		}
		env.await("the ballast", filled)
		must(t, m.dir.ReleaseBallast(1<<20))
		env.await("the ballast to be refilled", filled)
	})
}
