package antientropy

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// A syntheticStore generates its 100-byte objects on demand, and stores only those that were merged
// into it. Two such stores therefore differ only where a benchmark changes them.
type syntheticStore struct {
	mu       sync.Mutex
	names    [][]string // sorted, by partition; shared between stores
	empty    bool       // the store has only the merged objects
	merged   []map[string]vclock.Object
	onCommit func(partition uint16, name string, before, after uint64, lost bool)
}

var syntheticValue = make([]byte, 100)

// syntheticObject returns the object that every syntheticStore has under a name by default.
func syntheticObject(name string) vclock.Object {
	dot := vclock.Dot{Actor: vclock.Actor{Run: hashName(name) | 1, Epoch: 1}, Counter: 1}
	return vclock.Object{Clock: vclock.Clock{dot},
		Siblings: []vclock.Sibling{{Dot: dot, Time: 1, ContentType: "text/plain", Value: syntheticValue}}}
}

func (s *syntheticStore) get(partition uint16, name string) vclock.Object {
	s.mu.Lock()
	o, ok := s.merged[partition][name]
	s.mu.Unlock()
	if !ok && !s.empty {
		return syntheticObject(name)
	}
	return o
}

func (s *syntheticStore) Scan(partition uint16, after string, onSnapshot func(),
	visit func(string, vclock.Object, error) bool) error {
	if onSnapshot != nil {
		onSnapshot()
	}
	names := s.names[partition]
	at, found := slices.BinarySearch(names, after)
	if found {
		at++
	}
	for _, name := range names[at:] {
		if o := s.get(partition, name); !o.Missing() && !visit(name, o, nil) {
			break
		}
	}
	return nil
}

func (s *syntheticStore) Get(partition uint16, name string) (vclock.Object, error) {
	return s.get(partition, name), nil
}

func (s *syntheticStore) Merge(partition uint16, name string, o vclock.Object, done func(error)) {
	before := s.get(partition, name)
	merged, _ := vclock.Merge(before, o)
	s.mu.Lock()
	s.merged[partition][name] = merged
	s.onCommit(partition, name, digestOf(before), digestOf(merged), false)
	s.mu.Unlock()
	done(nil)
}

// newSyntheticCluster returns two nodes that have the same keys and built trees. If empty is true,
// the first node has no keys.
func newSyntheticCluster(tb testing.TB, keys int, empty bool) (*fakeCluster, []*syntheticStore) {
	const partitions = 256
	c := newCluster(tb, 2, partitions)
	names := make([][]string, partitions)
	for i := range keys {
		name := ring.Key{Bucket: "bucket", Key: fmt.Sprintf("key-%020d", i)}.Name()
		p := c.ring.Partition(name)
		names[p] = append(names[p], name)
	}
	for p := range names {
		slices.Sort(names[p])
	}
	var stores []*syntheticStore
	for i, n := range c.nodes {
		s := &syntheticStore{names: names, merged: make([]map[string]vclock.Object, partitions), empty: empty && i == 0}
		for p := range s.merged {
			s.merged[p] = make(map[string]vclock.Object)
		}
		stores = append(stores, s)
		mgr := n.manager()
		mgr.cfg.Store, mgr.cfg.Pause = s, time.Nanosecond
		mgr.cfg.N = func(string) int { return 3 }
		mgr.cfg.Sender = senderFunc(func(_ context.Context, member string, items []cluster.Item) ([]bool, error) {
			at, _ := c.ring.Index(member)
			acked := make([]bool, len(items))
			for j, it := range items {
				c.mu.Lock()
				c.bytes[0] += len(it.Name) + it.Object.Size()
				c.mu.Unlock()
				stores[at].Merge(it.Partition, it.Name, it.Object, func(err error) { acked[j] = err == nil })
			}
			return acked, nil
		})
		s.onCommit = mgr.Update
	}
	c.buildTrees()
	return c, stores
}

// takeTraffic returns the bytes sent since the last call.
func (c *fakeCluster) takeTraffic() (total int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.bytes {
		total += n
	}
	clear(c.bytes)
	return total
}

// cpuTime returns the CPU time that the process has used. On a busy machine, it is more reliable
// than elapsed time.
func cpuTime(tb testing.TB) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		tb.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkSession runs both nodes in one process, so it reports the CPU time of both. The goal for
// 1,000,000 keys is less than 64 KiB and 50 ms if nothing differs, and 512 KiB and 2 s if 10 keys
// differ.
func BenchmarkSession(b *testing.B) {
	const keys = 1_000_000
	var c *fakeCluster
	var stores []*syntheticStore
	for _, differing := range []int{0, 10} {
		b.Run(fmt.Sprintf("keys=%d/differing=%d", keys, differing), func(b *testing.B) {
			if c == nil {
				c, stores = newSyntheticCluster(b, keys, false)
			}
			b.ReportAllocs()
			c.takeTraffic()
			round := 0
			var used time.Duration
			for b.Loop() {
				b.StopTimer()
				for i := range differing {
					p := (round*7 + i*25) % 256
					name := stores[0].names[p][(round*13+i)%1000]
					old := vclock.Record{Object: stores[i%2].get(uint16(p), name)}
					o := old.Put(vclock.Write{Value: syntheticValue, TakeLocal: true}, vclock.NewActors(uint64(round+2)))
					stores[i%2].Merge(uint16(p), name, o.Object, func(error) {})
				}
				round++
				before := c.nodes[0].manager().Stats()
				b.StartTimer()
				start := cpuTime(b)
				if err := c.nodes[0].manager().Exchange(context.Background(), "node-1"); err != nil {
					b.Fatal(err)
				}
				used += cpuTime(b) - start
				after := c.nodes[0].manager().Stats()
				if got := after.RepairedHere +
					after.RepairedThere - before.RepairedHere - before.RepairedThere; got != uint64(differing) {
					b.Fatalf("%d objects repaired, want %d", got, differing)
				}
			}
			b.ReportMetric(float64(c.takeTraffic())/float64(round)/1024, "KiB/op")
			b.ReportMetric(float64(used.Microseconds())/1000/float64(round), "cpu-ms/op")
		})
	}
}

// BenchmarkFillEmptyNode copies 100,000 objects per operation to an empty node. It excludes the
// cost of a real store.
func BenchmarkFillEmptyNode(b *testing.B) {
	const keys = 100_000
	c, stores := newSyntheticCluster(b, keys, true)
	b.ReportAllocs()
	c.takeTraffic()
	rounds := 0
	var used time.Duration
	for b.Loop() {
		start := cpuTime(b)
		if err := c.nodes[0].manager().Exchange(context.Background(), "node-1"); err != nil {
			b.Fatal(err)
		}
		used += cpuTime(b) - start
		rounds++
		b.StopTimer()
		for p := range stores[0].merged {
			if len(stores[0].merged[p]) != len(stores[0].names[p]) {
				b.Fatalf("partition %d has %d of %d keys", p, len(stores[0].merged[p]), len(stores[0].names[p]))
			}
			clear(stores[0].merged[p])
		}
		c.nodes[0].manager().Rebuild()
		c.nodes[0].buildTrees()
		b.StartTimer()
	}
	b.ReportMetric(float64(c.takeTraffic())/float64(rounds)/keys, "B/object")
	b.ReportMetric(float64(used.Microseconds())/float64(rounds)/keys, "cpu-us/object")
}

// BenchmarkUpdate measures the cost per commit. The goal is 500 ns and no allocation.
func BenchmarkUpdate(b *testing.B) { benchmarkUpdate(b, 1) }

// Only a partition with several owners has a history.
func BenchmarkUpdateWithHistory(b *testing.B) { benchmarkUpdate(b, 3) }

func benchmarkUpdate(b *testing.B, members int) {
	c := newCluster(b, members, 256)
	mgr := c.nodes[0].manager()
	c.buildTrees()
	mgr.cfg.N = func(string) int { return 3 }
	names := make([]string, 1<<16)
	for i := range names {
		names[i] = ring.Key{Bucket: "bucket", Key: fmt.Sprintf("key-%020d", i)}.Name()
		mgr.Update(c.ring.Partition(names[i]), names[i], 0, 1, false)
	}
	b.ReportAllocs()
	i, digest, start := 0, uint64(1), cpuTime(b)
	for b.Loop() {
		name := names[i]
		mgr.Update(c.ring.Partition(name), name, digest, digest+1, false)
		if i++; i == len(names) {
			i, digest = 0, digest+1
		}
	}
	b.ReportMetric(float64(cpuTime(b)-start)/float64(b.N), "cpu-ns/op")
}

func BenchmarkIsRecovering(b *testing.B) {
	mgr := newCluster(b, 1, 256).nodes[0].manager()
	b.ReportAllocs()
	for b.Loop() {
		mgr.IsRecovering(77)
	}
}

// BenchmarkTreeMemory reports the memory of the trees of 256 partitions.
func BenchmarkTreeMemory(b *testing.B) {
	for _, keys := range []int{0, 256, 1_000_000} {
		b.Run(fmt.Sprintf("keys=%d", keys), func(b *testing.B) {
			heap := func() uint64 {
				var m runtime.MemStats
				runtime.GC()
				runtime.ReadMemStats(&m)
				return m.HeapAlloc
			}
			r := testRing(b, 1, 256)
			var used uint64
			for b.Loop() {
				before := heap()
				parts := make([]partitionState, 256)
				name := make([]byte, 0, 64)
				for i := range keys {
					name = fmt.Appendf(name[:0], "key-%020d", i)
					h := hashName(string(name))
					getOrAddTree(&parts[r.Partition(string(name))].trees, 3).replaceDigest(h, 0, 1)
				}
				used = heap() - before
				runtime.KeepAlive(parts)
			}
			b.ReportMetric(float64(used)/1024, "KiB")
		})
	}
}
