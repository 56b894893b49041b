package storage

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/vclock"
)

// BenchmarkWriteAmplification fills a store with b.N MB of values, and then overwrites random keys with as many bytes again.
// For the overwrites, it reports the bytes that were written to disk per byte of value, and the CPU time per write.
// Use -benchtime 1000x for 1 GB.
func BenchmarkWriteAmplification(b *testing.B) {
	for _, c := range []struct {
		valueBytes   int
		minBlobBytes int64
	}{{1000, 0}, {100_000, 0}, {100_000, 64 << 10}} {
		b.Run(fmt.Sprintf("value=%d/blobs=%t", c.valueBytes, c.minBlobBytes > 0), func(b *testing.B) {
			s := mustOpen(b, Config{Dir: b.TempDir(), MinBlobBytes: c.minBlobBytes})
			keys, value := b.N*1_000_000/c.valueBytes, []byte(repeated(c.valueBytes, "v"))
			writeConcurrently(b, s, keys, value, func(i int) int { return i })
			written, cpu := bytesWrittenToDisk(b), cpuTime(b)
			writeConcurrently(b, s, keys, value, func(int) int { return rand.IntN(keys) })
			b.ReportMetric(float64(bytesWrittenToDisk(b)-written)/float64(keys*c.valueBytes), "amplification")
			b.ReportMetric(float64((cpuTime(b)-cpu).Microseconds())/float64(keys), "cpu-us/write")
			b.ReportMetric(0, "ns/op")
		})
	}
}

// writeConcurrently makes n writes with 64 writers. Write i replaces the value of the key with the number keyOf(i).
func writeConcurrently(b *testing.B, s *Store, n int, value []byte, keyOf func(i int) int) {
	const writers = 64
	var running sync.WaitGroup
	for first := range writers {
		running.Go(func() {
			for i := first; i < n; i += writers {
				k, w := loadKey(int64(keyOf(i))), vclock.Write{TakeLocal: true, Value: value}
				_, err := put(s, k, w)
				for ; err == ErrBusy; _, err = put(s, k, w) {
					time.Sleep(10 * time.Millisecond) // Compactions are behind.
				}
				if err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	running.Wait()
}

// bytesWrittenToDisk returns how many bytes this process has made the kernel write.
func bytesWrittenToDisk(b *testing.B) (n int64) {
	counters, err := os.ReadFile("/proc/self/io")
	if err != nil {
		b.Skipf("the kernel does not count written bytes: %v", err)
	}
	_, value, _ := strings.Cut(string(counters), "\nwrite_bytes:")
	if _, err := fmt.Sscan(value, &n); err != nil {
		b.Fatal(err)
	}
	return n
}
