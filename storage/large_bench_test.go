package storage

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/base/valuesize"
	"cartwheel/vclock"
)

// largeValuesConfig returns the configuration of a node with little memory.
func largeValuesConfig(dir string) Config {
	return Config{Dir: dir, MemTableBytes: 4 * mib, MinBlobBytes: valuesize.MaxSmall, MaxValueBytes: valuesize.MaxLimit}
}

func randomValue(size int) []byte {
	value := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(value)
	return value
}

// uploadOf returns the write number i of a client that replaces its values.
func uploadOf(i int, value []byte) vclock.Write {
	return vclock.Write{TakeLocal: true, RequestID: vclock.RequestID{1, byte(i), byte(i >> 8), byte(i >> 16)}, Value: value}
}

// BenchmarkSmallPutsBesideUploads compares the median latency of small puts with and without two continuous uploaders.
func BenchmarkSmallPutsBesideUploads(b *testing.B) {
	s := mustOpen(b, largeValuesConfig(b.TempDir()))
	value := randomValue(valuesize.MaxLimit)
	medianMillis := func() float64 {
		latencies := make([]time.Duration, b.N)
		for i := range latencies {
			// Without the pause, most samples would fall into the gaps between two uploads.
			time.Sleep(rand.N(10 * time.Millisecond))
			start := time.Now()
			mustPut(b, s, key("small"), replacingWrite("v"))
			latencies[i] = time.Since(start)
		}
		slices.Sort(latencies)
		return latencies[b.N/2].Seconds() * 1000
	}
	alone := medianMillis()

	var isOver atomic.Bool
	var uploads atomic.Int64
	var uploaders sync.WaitGroup
	defer uploaders.Wait()
	defer isOver.Store(true)
	for u := range 2 {
		uploaders.Go(func() {
			for i := 0; !isOver.Load(); i++ {
				if _, err := put(s, key(fmt.Sprint(u, "-", i%4)), uploadOf(i, value)); err != nil {
					b.Error(err)
					return
				}
				uploads.Add(1)
			}
		})
	}
	start := time.Now()
	beside := medianMillis()

	b.ReportMetric(alone, "ms-alone")
	b.ReportMetric(beside, "ms-beside")
	b.ReportMetric(beside/alone, "ratio")
	b.ReportMetric(float64(uploads.Load())/time.Since(start).Seconds(), "uploads/s")
}

// BenchmarkLargePutCPU compares the CPU time per byte of puts of 8 MB and of 800 KB.
func BenchmarkLargePutCPU(b *testing.B) {
	s := mustOpen(b, largeValuesConfig(b.TempDir()))
	nanosPerByte := func(size, puts int) float64 {
		value := randomValue(size)
		start := cpuTime(b)
		for i := range puts {
			mustPut(b, s, key(fmt.Sprint(size, "-", i%4)), uploadOf(i, value))
		}
		return float64(cpuTime(b)-start) / float64(size*puts)
	}
	smaller := nanosPerByte(valuesize.MaxLimit/10, 10*b.N)
	larger := nanosPerByte(valuesize.MaxLimit, b.N)

	b.ReportMetric(larger, "cpu-ns/byte")
	b.ReportMetric(larger/smaller, "ratio")
}
