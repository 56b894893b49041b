package node

// sleep-ok: every test runs in the bubble of inPlace.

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
	"cartwheel/storage"
	"cartwheel/vclock"
)

// smallDisk holds about 5 MiB of data beside the reserve of a store with memtables of 1 MiB.
const smallDisk = 20 << 20

// fakeDisks has the size of each node's disk, by name. The free space is that size minus what the store occupies.
type fakeDisks map[string]*atomic.Int64

// attach returns a change of the configuration that puts a node on a disk of the given size.
func (d fakeDisks) attach(t *testing.T, bytes int64) func(*Config) {
	return func(cfg *Config) {
		size, dir := new(atomic.Int64), filepath.Join(cfg.DataDir, "objects")
		size.Store(bytes)
		d[cfg.Name] = size
		cfg.Storage.FreeBytes = func() int64 { return max(0, size.Load()-occupied(t, dir)) }
		reapsSoon(cfg)
	}
}

// occupied returns the disk space that the files of a directory take.
func occupied(t *testing.T, dir string) (n int64) {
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

// onFakeDisks is inPlace for a test that needs the store to reclaim space.
func onFakeDisks(t *testing.T, test func(t *testing.T, p *place, disks fakeDisks)) {
	if !storage.Patched() {
		t.Skip("Badger without the patches of internal/devtools/badgerpatch cannot reclaim space on request")
	}
	inPlace(t, func(t *testing.T, p *place) { test(t, p, fakeDisks{}) })
}

func (m *machine) readOnly() bool { return m.store.LowOnSpace() != nil }

var bulkyValue = strings.Repeat("v", 20_000)

// fillUntilRefused writes until the cluster has refused writes for some seconds. It returns the acknowledged keys.
func (m *machine) fillUntilRefused(headers ...string) (keys []string) {
	m.p.t.Helper()
	for i, refused := 0, 0; refused < 30; i++ {
		key := fmt.Sprint("k", i)
		a, err := m.ask("PUT", "/buckets/b/keys/"+key, bulkyValue, append(headers, asText...)...)
		switch {
		case err == nil && a.status == http.StatusNoContent && i < 5000:
			keys, refused = append(keys, key), 0
		case err == nil && a.status == http.StatusServiceUnavailable && strings.Contains(a.body, "is full"):
			refused++
			time.Sleep(200 * time.Millisecond)
		default:
			m.p.t.Fatalf("write %d: %v, %v", i, a, err)
		}
	}
	return keys
}

// fullCluster returns nodes that are all in read-only mode, and the keys that they have acknowledged. The disks differ
// in size, so some owners lack the last writes, and with more than three nodes there are hints for them.
func (p *place) fullCluster(disks fakeDisks, n int, headers ...string) (nodes []*machine, keys []string) {
	p.t.Helper()
	// With more partitions, those that move between old members are small enough for the reserve.
	nodes = p.cluster(n, disks.attach(p.t, smallDisk), func(c *Config) { c.Partitions = 64 })
	disks["n2"].Add(-3 << 20)
	keys = nodes[0].fillUntilRefused(headers...)
	// The last nodes with space can meet no quorum, so clients cannot fill them. Their disks are shrunk instead.
	p.await("read-only mode on all nodes", func() bool {
		for _, m := range nodes {
			s := m.store.Stats()
			disks[m.cfg.Name].Add(min(0, s.FloorBytes-s.FreeBytes-4096))
		}
		time.Sleep(10 * time.Second)
		return !slices.ContainsFunc(nodes, func(m *machine) bool { return !m.readOnly() })
	})
	return nodes, keys
}

// awaitWritable waits until all nodes accept writes and have told each other so.
func (p *place) awaitWritable(nodes []*machine) {
	p.t.Helper()
	p.await("the end of read-only mode", func() bool {
		return !slices.ContainsFunc(nodes, func(m *machine) bool {
			return m.readOnly() || strings.Contains(m.want(http.StatusOK, "GET", "/cluster", "").body, `"storage":"down"`)
		})
	})
	for _, m := range nodes {
		m.want(http.StatusNoContent, "PUT", "/buckets/after/keys/"+m.cfg.Name+"?pw=all", "v", asText...)
	}
}

func (p *place) hintCount(nodes []*machine) (n int64) {
	for _, m := range nodes {
		n += m.store.Stats().HintCount
	}
	return n
}

func (p *place) clientOf(m *machine) *client.Client {
	c, err := client.New(client.Config{HTTPClient: p.http, Endpoints: []string{m.Self().HTTP}})
	must(p.t, err)
	return c
}

//test:heavy
func TestFullClusterRecoversByDeletes(t *testing.T) {
	for _, how := range []string{"plain deletes", "deletes with a request id", "bucket drop"} {
		t.Run(how, func(t *testing.T) {
			onFakeDisks(t, func(t *testing.T, p *place, disks fakeDisks) {
				nodes, keys := p.fullCluster(disks, 3)
				if p.lacking(nodes[1], keys) == 0 {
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
					c := p.clientOf(nodes[1])
					defer c.Close()
					_, err := c.DropBucket(t.Context(), client.Bucket{Name: "b"}, client.DropOptions{})
					must(t, err)
				}
				p.awaitWritable(nodes)
				if how != "deletes with a request id" { // their tombstones stay for a day
					p.reaped(nodes, keys...)
				}
			})
		})
	}
}

// The tombstones of the bucket do not fit into the reserve at once, so the drop has to wait for a compaction.
//
//test:heavy
func TestDropWaitsWhileAFullNodeReclaims(t *testing.T) {
	onFakeDisks(t, func(t *testing.T, p *place, disks fakeDisks) {
		m := p.cluster(1, disks.attach(t, 1<<40))[0]
		var lines strings.Builder
		for i := range 1000 {
			fmt.Fprintf(&lines, `{"op":"put","key":"%0900d","value":"%04000d"}`+"\n", i, 0)
		}
		m.want(http.StatusOK, "POST", "/buckets/b/batch", lines.String(), asBatch...)
		time.Sleep(2 * time.Second)
		s := m.store.Stats()
		disks["n1"].Add(s.FloorBytes - s.FreeBytes - 5<<20)
		// The compaction waits for this reader, for longer than the usual attempts of a drop last.
		var reader sync.WaitGroup
		defer reader.Wait()
		reader.Go(func() {
			if err := m.store.Names(false, func(*storage.Names) error { time.Sleep(time.Minute); return nil }); err != nil {
				t.Error(err)
			}
		})
		c := p.clientOf(m)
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
	onFakeDisks(t, func(t *testing.T, p *place, disks fakeDisks) {
		nodes, keys := p.fullCluster(disks, 5, "X-Cartwheel-Expires", "+3m")
		time.Sleep(time.Minute)
		if p.hintCount(nodes) == 0 {
			t.Fatal("there are no hints, so the test shows too little")
		}
		time.Sleep(2 * time.Minute)
		p.reaped(nodes, keys...)
		p.awaitWritable(nodes)
		p.await("the delivery of all hints", func() bool { return p.hintCount(nodes) == 0 })
	})
}

// A hint that cannot be delivered keeps its own key from being reaped, and no other key.
func TestHintKeepsOnlyItsKeyFromReaping(t *testing.T) {
	onFakeDisks(t, func(t *testing.T, p *place, disks fakeDisks) {
		nodes, _ := p.storedOnce(disks.attach(t, 1<<40))
		nodes[0].put("other", "v")
		// The owner is read-only, and refuses the value in the hint.
		owner := nodes[1].store.Stats()
		disks[nodes[1].cfg.Name].Add(owner.FloorBytes - owner.FreeBytes - 4096)
		concurrent := vclock.Record{}.Put(vclock.Write{Value: []byte("late")}, vclock.NewActors(7)).Object
		nodes[3].receive("k", nodes[1].self.UUID, concurrent)
		nodes[0].delete("k", "other")
		p.reaped(nodes, "other")
		time.Sleep(someRounds)
		nodes[0].wantRecord("k", "a member has a hint for it")
	})
}

// With five old members, the change usually also moves partitions between them.
//
//test:heavy
func TestFullClusterRecoversByNewMembers(t *testing.T) {
	for _, old := range []int{3, 5} {
		t.Run(fmt.Sprint(old, " members"), func(t *testing.T) {
			onFakeDisks(t, func(t *testing.T, p *place, disks fakeDisks) {
				nodes, keys := p.fullCluster(disks, old)
				var names []string
				for i := old + 1; i <= 2*old; i++ {
					names = append(names, fmt.Sprint("n", i))
					nodes = append(nodes, p.join(fmt.Sprint("n", i), i, func(c *Config) { c.Staged = true }))
				}
				var last reply
				defer func() { t.Logf("the last response to the change: %.300s", last) }()
				p.await("the change to be accepted", func() bool {
					var err error
					last, err = nodes[0].ask("POST", "/cluster/change", `{"join":["`+strings.Join(names, `","`)+`"]}`, "Content-Type", "application/json")
					return err == nil && last.status == http.StatusAccepted
				})
				p.await("the change to end", func() bool { return nodes[0].View().Ring.Settled() && len(nodes[0].View().Alive) == len(nodes) })
				p.awaitWritable(nodes)
				p.settled(nodes...)
				p.equal(nodes, keys)
			})
		})
	}
}

// Another program fills the disk of one member to the last byte, and later frees it again.
func TestFullMemberAmongHealthyOnes(t *testing.T) {
	onFakeDisks(t, func(t *testing.T, p *place, disks fakeDisks) {
		nodes := p.cluster(4, disks.attach(t, 1<<40))
		disks["n1"].Store(0)
		keys := keysOf("k", 50)
		for _, key := range keys {
			nodes[0].put(key, "v")
			nodes[0].get(key, "v")
		}
		nodes[0].want(http.StatusOK, "GET", "/readyz", "")
		if body := nodes[0].want(http.StatusOK, "GET", "/metrics", "").body; !strings.Contains(body, "cartwheel_storage_fenced 1") {
			t.Error("the metrics do not show read-only mode")
		}
		p.await("the others to hear of it", func() bool { return kinds(nodes[1].verdict()) != "" && p.hintCount(nodes) > 0 })
		disks["n1"].Store(1 << 40)
		p.awaitWritable(nodes)
		p.equal(nodes, keys)
	})
}

// A full member misses many new values and then the deletes that would free its disk. It starts in read-only mode, and
// anti-entropy has to find the tombstones among the values that it refuses.
//
//test:heavy
func TestFullMemberFetchesTheDeletesThatItMissed(t *testing.T) {
	onFakeDisks(t, func(t *testing.T, p *place, disks fakeDisks) {
		nodes := p.cluster(3, disks.attach(t, 1<<40))
		old := keysOf("z", 50)
		for _, key := range old {
			nodes[0].want(http.StatusNoContent, "PUT", "/buckets/b/keys/"+key+"?w=all", "v", asText...)
		}
		nodes[2].stop()
		// The reserve is so large that n3 stays in read-only mode, whatever it frees.
		nodes[2].cfg.Storage.MinFreeBytes = 1 << 50
		for _, key := range keysOf("a", 400) {
			nodes[0].put(key, bulkyValue)
		}
		nodes[0].delete(old...)
		p.restart(nodes, 2)
		p.await("n3 to be back", func() bool { return together(nodes) })
		if !nodes[2].readOnly() {
			t.Fatal("n3 has not started in read-only mode")
		}
		p.await("n3 to get the tombstones", func() bool {
			return !slices.ContainsFunc(old, func(key string) bool { return nodes[2].copy(key).Lives(time.Now(), false) })
		})
		nodes[2].get("a1", bulkyValue)
	})
}

// A full member may use its reserve for a partition that it cannot serve otherwise, and for no other.
//
//test:heavy
func TestFullMemberRecoversAPartitionFromItsReserve(t *testing.T) {
	onFakeDisks(t, func(t *testing.T, p *place, disks fakeDisks) {
		nodes, keys := p.fullCluster(disks, 3)
		full, last := nodes[1], keys[len(keys)-1]
		if !full.copy(last).Missing() {
			t.Fatal("n2 has the last key, so the test shows too little")
		}
		partition := full.keyOf(last).Partition
		full.repair.antiEntropy.MarkRecovering(partition)
		p.await("the recovery", func() bool { return !full.repair.antiEntropy.IsRecovering(partition) })
		if full.copy(last).Missing() || p.lacking(full, keys) == 0 {
			t.Errorf("n2 lacks the key: %t; it lacks %d keys in all", full.copy(last).Missing(), p.lacking(full, keys))
		}
	})
}

func TestNodeKeepsABallastFile(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		m := p.cluster(1)[0]
		filled := func() bool {
			info, err := os.Stat(filepath.Join(m.cfg.DataDir, "ballast"))
			return err == nil && info.Size() == m.cfg.Storage.BallastBytes()
		}
		p.await("the ballast", filled)
		must(t, m.dir.ReleaseBallast(1<<20))
		p.await("the ballast to be refilled", filled)
	})
}
