package node_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// smallDisk holds about 5 MiB of data in addition to the free-space reserve of a store with
// memtables of 1 MiB.
const smallDisk = 20 << 20

var bulkyValue = strings.Repeat("v", 20_000)

// fillUntilRefused writes until the cluster has refused writes for some seconds. It returns the acknowledged keys.
func fillUntilRefused(m *nodetest.Node, headers ...string) (keys []string) {
	m.Env.T.Helper()
	for i, refused := 0, 0; refused < 30; i++ {
		key := fmt.Sprint("k", i)
		resp, err := m.Request("PUT", "/buckets/b/keys/"+key, bulkyValue, append(headers, nodetest.AsText...)...)
		switch {
		case err == nil && resp.Status == http.StatusNoContent && i < 5000:
			keys, refused = append(keys, key), 0
		case err == nil && resp.Status == http.StatusServiceUnavailable && strings.Contains(resp.Body, "is full"):
			refused++
			time.Sleep(200 * time.Millisecond)
		default:
			m.Env.T.Fatalf("write %d: %v, %v", i, resp, err)
		}
	}
	return keys
}

// startFullCluster returns nodes that are all in read-only mode, and the keys that they have
// acknowledged. The disks differ in size, so some owners are missing the last writes. With more
// than three nodes, there are hints for those writes.
func startFullCluster(env *nodetest.Env, disks nodetest.FakeDisks, n int, headers ...string) (nodes []*nodetest.Node, keys []string) {
	env.T.Helper()
	// With more partitions, each partition that moves between old members is small enough for the
	// free-space reserve.
	nodes = env.StartCluster(n, disks.Attach(env.T, smallDisk), func(c *node.Config) { c.Partitions = 64 })
	disks["n2"].Add(-3 << 20)
	keys = fillUntilRefused(nodes[0], headers...)
	// The last nodes with free space cannot reach a quorum, so clients cannot fill them. Shrink
	// their disks instead.
	env.Await("read-only mode on all nodes", func() bool {
		for _, m := range nodes {
			s := m.Store.Stats()
			disks[m.Config.Name].Add(min(0, s.FloorBytes-s.FreeBytes-4096))
		}
		time.Sleep(10 * time.Second)
		return !slices.ContainsFunc(nodes, func(m *nodetest.Node) bool { return !m.IsReadOnly() })
	})
	return nodes, keys
}

// awaitWritable waits until all nodes accept writes, and know that the other nodes do.
func awaitWritable(env *nodetest.Env, nodes []*nodetest.Node) {
	env.T.Helper()
	env.Await("the end of read-only mode", func() bool {
		return !slices.ContainsFunc(nodes, func(m *nodetest.Node) bool {
			return m.IsReadOnly() || strings.Contains(m.Want(http.StatusOK, "GET", "/cluster", "").Body, `"storage":"down"`)
		})
	})
	for _, m := range nodes {
		m.Want(http.StatusNoContent, "PUT", "/buckets/after/keys/"+m.Config.Name+"?pw=all", "v", nodetest.AsText...)
	}
}

func hintCount(env *nodetest.Env, nodes []*nodetest.Node) (n int64) {
	for _, m := range nodes {
		n += m.Store.Stats().HintCount
	}
	return n
}

func clientOf(env *nodetest.Env, m *nodetest.Node) *client.Client {
	c, err := client.New(client.Config{HTTPClient: env.HTTP, Endpoints: []string{m.Self().HTTP}})
	nodetest.Must(env.T, err)
	return c
}

func TestFullClusterRecoversByDeletes(t *testing.T) {
	longtest.Heavy(t)
	for _, how := range longtest.Variants(longtest.SampleOf([]string{"deletes with a request id"}, "bucket drop"), "plain deletes") {
		t.Run(how, func(t *testing.T) {
			nodetest.RunWithFakeDisks(t, func(t *testing.T, env *nodetest.Env, disks nodetest.FakeDisks) {
				nodes, keys := startFullCluster(env, disks, 3)
				if env.CountMissing(nodes[1], keys) == 0 {
					t.Fatal("n2 lacks no key, so the test shows too little")
				}
				nodes[1].Want(http.StatusOK, "GET", "/readyz", "")
				switch how {
				case "plain deletes":
					nodes[1].Delete(keys...)
				case "deletes with a request id":
					for i, key := range keys {
						id := fmt.Sprintf("%x", vclock.TimedRequestID(time.Now(), vclock.RequestID{15: byte(i)}))
						nodes[1].Want(http.StatusNoContent, "DELETE", "/buckets/b/keys/"+key, "", "X-Cartwheel-Request-Id", id, "X-Cartwheel-Attempt", fmt.Sprint(1+i%2))
					}
				default:
					c := clientOf(env, nodes[1])
					defer c.Close()
					_, err := c.DropBucket(t.Context(), client.Bucket{Name: "b"}, client.DropOptions{})
					nodetest.Must(t, err)
				}
				awaitWritable(env, nodes)
				if how != "deletes with a request id" { // Their tombstones are kept for a day.
					env.AwaitReaped(nodes, keys...)
				}
			})
		})
	}
}

// The bucket's tombstones do not fit into the free-space reserve at once, so the drop has to wait
// for a compaction.
func TestDropWaitsWhileAFullNodeReclaims(t *testing.T) {
	longtest.LeaveToCheck(t, "it is among the slowest tests of its package")
	longtest.Heavy(t)
	nodetest.RunWithFakeDisks(t, func(t *testing.T, env *nodetest.Env, disks nodetest.FakeDisks) {
		m := env.StartCluster(1, disks.Attach(t, 1<<40))[0]
		var lines strings.Builder
		for i := range 1000 {
			fmt.Fprintf(&lines, `{"op":"put","key":"%0900d","value":"%04000d"}`+"\n", i, 0)
		}
		m.Want(http.StatusOK, "POST", "/buckets/b/batch", lines.String(), nodetest.AsBatch...)
		time.Sleep(2 * time.Second)
		s := m.Store.Stats()
		disks["n1"].Add(s.FloorBytes - s.FreeBytes - 5<<20)
		// This reader blocks the compaction for longer than a drop would normally retry.
		var reader sync.WaitGroup
		defer reader.Wait()
		reader.Go(func() {
			if err := m.Store.Range("", func(*storage.Cursor) error { time.Sleep(time.Minute); return nil }); err != nil {
				t.Error(err)
			}
		})
		c := clientOf(env, m)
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
func TestFullClusterRecoversWhenValuesExpire(t *testing.T) {
	longtest.LeaveToCheck(t, "TestFullClusterRecoversByDeletes also frees full disks")
	longtest.Heavy(t)
	nodetest.RunWithFakeDisks(t, func(t *testing.T, env *nodetest.Env, disks nodetest.FakeDisks) {
		nodes, keys := startFullCluster(env, disks, 5, "X-Cartwheel-Expires", "+3m")
		time.Sleep(time.Minute)
		if hintCount(env, nodes) == 0 {
			t.Fatal("there are no hints, so the test shows too little")
		}
		time.Sleep(2 * time.Minute)
		env.AwaitReaped(nodes, keys...)
		awaitWritable(env, nodes)
		env.Await("the delivery of all hints", func() bool { return hintCount(env, nodes) == 0 })
	})
}

// An undeliverable hint prevents the reaping of its own key, but not of other keys.
func TestHintBlocksReapingOfItsKeyOnly(t *testing.T) {
	nodetest.RunWithFakeDisks(t, func(t *testing.T, env *nodetest.Env, disks nodetest.FakeDisks) {
		nodes, _ := env.StartWithOneKey(disks.Attach(t, 1<<40))
		nodes[0].Put("other", "v")
		// The owner is read-only, and refuses the value in the hint.
		owner := nodes[1].Store.Stats()
		disks[nodes[1].Config.Name].Add(owner.FloorBytes - owner.FreeBytes - 4096)
		concurrent := vclock.Record{}.Put(vclock.Write{Value: []byte("late")}, vclock.NewActors(7)).Object
		nodes[3].MergeLocally("k", nodes[1].Self().UUID, concurrent)
		nodes[0].Delete("k", "other")
		env.AwaitReaped(nodes, "other")
		time.Sleep(nodetest.ReapWait)
		nodes[0].WantRecord("k", "a member has a hint for it")
	})
}

// With five old members, the change usually also moves partitions between them.
func TestFullClusterRecoversByNewMembers(t *testing.T) {
	longtest.LeaveToCheck(t, "TestFullClusterRecoversByDeletes also frees full disks")
	longtest.Heavy(t)
	for _, old := range longtest.Variants([]int{3}, 5) {
		t.Run(fmt.Sprint(old, " members"), func(t *testing.T) {
			nodetest.RunWithFakeDisks(t, func(t *testing.T, env *nodetest.Env, disks nodetest.FakeDisks) {
				nodes, keys := startFullCluster(env, disks, old)
				var names []string
				for i := old + 1; i <= 2*old; i++ {
					names = append(names, fmt.Sprint("n", i))
					nodes = append(nodes, env.StartJoiner(fmt.Sprint("n", i), i, func(c *node.Config) { c.Staged = true }))
				}
				var last nodetest.Response
				defer func() { t.Logf("the last response to the change: %.300s", last) }()
				env.Await("the change to be accepted", func() bool {
					var err error
					last, err = nodes[0].Request("POST", "/cluster/change", `{"join":["`+strings.Join(names, `","`)+`"]}`, "Content-Type", "application/json")
					return err == nil && last.Status == http.StatusAccepted
				})
				env.Await("the change to end", func() bool { return nodes[0].View().Ring.Settled() && len(nodes[0].View().Alive) == len(nodes) })
				awaitWritable(env, nodes)
				env.AwaitSettled(nodes...)
				env.AwaitReplicasEqual(nodes, keys)
			})
		})
	}
}

// Another program fills the disk of one member to the last byte, and later frees it again.
func TestFullMemberAmongHealthyOnes(t *testing.T) {
	nodetest.RunWithFakeDisks(t, func(t *testing.T, env *nodetest.Env, disks nodetest.FakeDisks) {
		nodes := env.StartCluster(4, disks.Attach(t, 1<<40))
		disks["n1"].Store(0)
		keys := nodetest.NumberedKeys("k", 50)
		for _, key := range keys {
			nodes[0].Put(key, "v")
			nodes[0].Get(key, "v")
		}
		nodes[0].Want(http.StatusOK, "GET", "/readyz", "")
		if body := nodes[0].Want(http.StatusOK, "GET", "/metrics", "").Body; !strings.Contains(body, "cartwheel_storage_fenced 1") {
			t.Error("the metrics do not show read-only mode")
		}
		env.Await("the other nodes to learn of read-only mode", func() bool { return findingKinds(fetchHealth(nodes[1])) != "" && hintCount(env, nodes) > 0 })
		disks["n1"].Store(1 << 40)
		awaitWritable(env, nodes)
		env.AwaitReplicasEqual(nodes, keys)
	})
}

// A full member misses many new values and then the deletes that would free its disk. It starts in read-only mode, and
// anti-entropy has to find the tombstones among the values that it refuses.
func TestFullMemberFetchesTheDeletesThatItMissed(t *testing.T) {
	longtest.LeaveToCheck(t, "it is among the slowest tests of its package")
	longtest.Heavy(t)
	nodetest.RunWithFakeDisks(t, func(t *testing.T, env *nodetest.Env, disks nodetest.FakeDisks) {
		nodes := env.StartCluster(3, disks.Attach(t, 1<<40))
		old := nodetest.NumberedKeys("z", 50)
		for _, key := range old {
			nodes[0].Want(http.StatusNoContent, "PUT", "/buckets/b/keys/"+key+"?w=all", "v", nodetest.AsText...)
		}
		nodes[2].Stop()
		// The reserve is so large that n3 stays in read-only mode, whatever it frees.
		nodes[2].Config.Storage.MinFreeBytes = 1 << 50
		for _, key := range nodetest.NumberedKeys("a", 400) {
			nodes[0].Put(key, bulkyValue)
		}
		nodes[0].Delete(old...)
		env.Restart(nodes, 2)
		env.Await("n3 to be back", func() bool { return nodetest.AllConnected(nodes) })
		if !nodes[2].IsReadOnly() {
			t.Fatal("n3 has not started in read-only mode")
		}
		env.Await("n3 to get the tombstones", func() bool {
			return !slices.ContainsFunc(old, func(key string) bool { return nodes[2].LocalObject(key).Lives(time.Now(), false) })
		})
		nodes[2].Get("a1", bulkyValue)
	})
}

// A full member may use its free-space reserve only for a partition that it could not serve
// otherwise.
func TestFullMemberRecoversAPartitionFromItsReserve(t *testing.T) {
	longtest.LeaveToCheck(t, "it is among the slowest tests of its package")
	longtest.Heavy(t)
	nodetest.RunWithFakeDisks(t, func(t *testing.T, env *nodetest.Env, disks nodetest.FakeDisks) {
		nodes, keys := startFullCluster(env, disks, 3)
		full, last := nodes[1], keys[len(keys)-1]
		if !full.LocalObject(last).Missing() {
			t.Fatal("n2 has the last key, so the test shows too little")
		}
		partition := full.StorageKey(last).Partition
		full.AntiEntropy.MarkRecovering(partition)
		env.Await("the recovery", func() bool { return !full.AntiEntropy.IsRecovering(partition) })
		if full.LocalObject(last).Missing() || env.CountMissing(full, keys) == 0 {
			t.Errorf("n2 lacks the key: %t; it lacks %d keys in all", full.LocalObject(last).Missing(), env.CountMissing(full, keys))
		}
	})
}

func TestNodeKeepsABallastFile(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, nodetest.RealDisk)[0]
		filled := func() bool {
			info, err := os.Stat(filepath.Join(m.Config.DataDir, "ballast"))
			return err == nil && info.Size() == m.Config.Storage.BallastBytes()
		}
		env.Await("the ballast", filled)
		nodetest.Must(t, m.Dir.ReleaseBallast(1<<20))
		env.Await("the ballast to be refilled", filled)
	})
}

func TestDropFreesExpiredValuesOnFullDisksWithAMemberDown(t *testing.T) {
	longtest.LeaveToCheck(t, "TestFullClusterRecoversByDeletes also frees full disks")
	longtest.Heavy(t)
	nodetest.RunWithFakeDisks(t, func(t *testing.T, env *nodetest.Env, disks nodetest.FakeDisks) {
		nodes, keys := startFullCluster(env, disks, 3, "X-Cartwheel-Expires", "+3m")
		up := []*nodetest.Node{nodes[0], nodes[2]}
		nodes[1].Stop()
		time.Sleep(3 * time.Minute)
		if !up[0].IsReadOnly() || !up[1].IsReadOnly() {
			t.Fatal("the disks are no longer full")
		}

		nodetest.WantContains(t, up[0].Want(http.StatusOK, "DELETE", "/buckets/b?confirm=b", ""), `"dropped":0,"kept":0,"done":true}`)
		env.Await("the end of read-only mode", func() bool { return !up[0].IsReadOnly() && !up[1].IsReadOnly() })
		for _, key := range keys {
			if n := up[1].LocalObject(key).ValueBytes(); n > 0 {
				t.Fatalf("%s still has %d bytes", key, n)
			}
		}
	})
}
