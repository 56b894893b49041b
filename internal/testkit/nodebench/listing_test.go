//go:build unix

package nodebench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/data/scan"
	"cartwheel/internal/nodeparts"
	"cartwheel/node"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// BenchmarkList lists a bucket on three nodes in one process, with N=3 and real sockets. The bucket
// has 20,000 keys, or CARTWHEEL_MANY_KEYS, with values of 100 bytes. first-ms is the time until the
// first names arrive. heap-MiB is the peak heap growth of all three nodes together.
func BenchmarkList(b *testing.B) {
	keys := manyKeys(b)
	nodes, _ := startBenchCluster(b)
	fillStores(b, nodes, "list", keys)
	for _, c := range []struct {
		name string
		q    scan.Query
		want int64
	}{
		{"keys", scan.Query{Bucket: "list"}, int64(keys)},
		{"sorted", scan.Query{Bucket: "list", Sorted: true}, int64(keys)},
		{"limit100", scan.Query{Bucket: "list", Limit: 100}, 100},
		{"buckets", scan.Query{}, 1},
	} {
		b.Run("what="+c.name, func(b *testing.B) {
			measureList(b, nodes[0], keys, func(first func()) int64 {
				n := int64(0)
				err := nodes[0].Lister().List(context.Background(), c.q, func(names []string) error {
					if n == 0 {
						first()
					}
					n += int64(len(names))
					return nil
				})
				if err != nil {
					failOrSkip(b, err, isIncomplete(err))
				}
				if n != c.want {
					b.Fatalf("%d names, want %d", n, c.want)
				}
				return n
			})
		})
	}
	b.Run("what=count", func(b *testing.B) {
		measureList(b, nodes[0], keys, func(func()) int64 {
			n, err := nodes[0].Lister().Count(context.Background(), scan.Query{Bucket: "list"})
			if err != nil {
				failOrSkip(b, err, isIncomplete(err))
			}
			if n != int64(keys) {
				b.Fatalf("%d, want %d", n, keys)
			}
			return n
		})
	})
	// Repeat the count when no two replicas of a partition are equal, so that all replicas have to
	// be merged.
	makeReplicasDiffer(b, nodes)
	b.Run("what=merged", func(b *testing.B) {
		measureList(b, nodes[0], keys, func(func()) int64 {
			n, err := nodes[0].Lister().Count(context.Background(), scan.Query{Bucket: "list"})
			if err != nil {
				failOrSkip(b, err, isIncomplete(err))
			}
			if n != int64(keys) {
				b.Fatalf("%d, want %d", n, keys)
			}
			return n
		})
	})
}

func isIncomplete(err error) bool {
	_, incomplete := errors.AsType[*scan.IncompleteError](err)
	return incomplete
}

// makeReplicasDiffer gives the first two of three stores an object in each partition that the other
// stores lack until they are repaired.
func makeReplicasDiffer(b *testing.B, nodes []*node.Node) {
	ids := vclock.NewActors(54321)
	r := nodes[0].View().Ring
	for at, n := range nodes[:2] {
		done := map[uint16]bool{}
		for i := 0; len(done) < r.Partitions(); i++ {
			name := ring.Key{Bucket: "odd", Key: fmt.Sprint(at, "-", i)}.Name()
			if p := r.Partition(name); !done[p] {
				done[p] = true
				merged := make(chan error, 1)
				nodeparts.Of(n).Store.Merge(storage.Merge{Key: storage.Key{Partition: p, Name: name},
					Object: vclock.Record{}.Put(vclock.Write{}, ids).Object, Done: func(err error) { merged <- err }})
				if err := <-merged; err != nil {
					b.Fatal(err)
				}
			}
		}
	}
}

func measureList(b *testing.B, n *node.Node, keys int, list func(first func()) int64) {
	b.ReportAllocs()
	var firsts time.Duration
	var names int64
	runtime.GC()
	idle, peak := heapBytes(), uint64(0)
	stop := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() {
		tick := time.NewTicker(5 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-stop:
				return
			case <-tick.C:
				peak = max(peak, heapBytes())
			}
		}
	})
	before, start := cpuTime(b), time.Now()
	for b.Loop() {
		start := time.Now()
		names += list(func() { firsts += time.Since(start) })
	}
	took, cpu := time.Since(start), cpuTime(b)-before
	close(stop)
	watching.Wait()
	b.ReportMetric(float64(names)/took.Seconds(), "names/s")
	b.ReportMetric(float64(cpu.Nanoseconds())/1000/float64(names), "cpu-us/name")
	b.ReportMetric(float64(firsts.Microseconds())/1000/float64(b.N), "first-ms")
	b.ReportMetric(float64(int64(peak)-int64(idle))/(1<<20), "heap-MiB")
}

func heapBytes() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapInuse
}

// fillStores merges objects directly into the stores of all nodes. Every node must own every
// partition.
func fillStores(b *testing.B, nodes []*node.Node, bucket string, keys int) {
	value := make([]byte, 100)
	ids := vclock.NewActors(12345)
	errs := make(chan error, 1)
	slots := make(chan struct{}, 1024)
	var merging sync.WaitGroup
	for i := range keys {
		name := ring.Key{Bucket: bucket, Key: fmt.Sprintf("key-%09d", i)}.Name()
		o := vclock.Record{}.Put(vclock.Write{ContentType: "text/plain", Value: value}, ids).Object
		for _, n := range nodes {
			merging.Add(1)
			slots <- struct{}{}
			nodeparts.Of(n).Store.Merge(storage.Merge{
				Key: storage.Key{Partition: n.View().Ring.Partition(name), Name: name}, Object: o,
				Done: func(err error) {
					if err != nil {
						select {
						case errs <- err:
						default:
						}
					}
					<-slots
					merging.Done()
				},
			})
		}
	}
	merging.Wait()
	select {
	case err := <-errs:
		b.Fatal(err)
	default:
	}
}

// manyKeys returns the number of keys for a benchmark of large stores.
func manyKeys(b *testing.B) int {
	keys := 20_000
	if s := os.Getenv("CARTWHEEL_MANY_KEYS"); s != "" {
		var err error
		if keys, err = strconv.Atoi(s); err != nil {
			b.Fatal(err)
		}
	}
	return keys
}
