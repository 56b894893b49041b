package sizebench

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/tools/bench/workload"
)

const (
	uploadMemoryMiB = 256
	uploadClients   = 16
)

// BenchmarkUploads measures values of 8 MB on three nodes with little memory: a burst of uploads, small requests beside
// two uploaders, and the CPU time per byte. It never retries a request.
func BenchmarkUploads(b *testing.B) {
	c := startUploadCluster(b, 3)
	c.measureBurst(b, setting(b, "UPLOADS", 3))
	c.measureSmallRequests(b)
	c.measureCPUPerByte(b)
	report("peak resident memory of a node in all phases: %.0f of %d MiB", c.peakMiB(b), uploadMemoryMiB)
}

type uploadCluster struct {
	nodes  []*e2e.Node
	client *http.Client
	value  string       // incompressible, and of the largest size
	keys   atomic.Int64 // the number of keys that have been used
}

func startUploadCluster(b *testing.B, nodes int) *uploadCluster {
	sizes := workload.Sizes{Min: valuesize.MaxLimit, Max: valuesize.MaxLimit}
	c := &uploadCluster{
		nodes:  startCluster(b, labFor(b, "BINARY"), nodes, fmt.Sprintf("--memory=%dMiB", uploadMemoryMiB)),
		client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: uploadClients}, Timeout: e2e.ShortTimeout},
		value:  string(sizes.Values(1).Next(workload.Rand(1, 0))),
	}
	b.Cleanup(c.client.CloseIdleConnections)
	if period(b) >= time.Second { // The first anti-entropy sessions would disturb a measurement, but not a smoke test.
		awaitHealthy(b, c.nodes)
	}

	for _, n := range c.nodes {
		api, err := client.New(client.Config{Endpoints: []string{n.HTTP}})
		check(b, err)
		defer api.Close()
		e2e.Eventually(b, e2e.ShortTimeout, n.Name+" accepts the limit", func() error {
			return api.SetProperties(b.Context(), client.Bucket{Name: bucket}, map[string]any{"max_value_bytes": valuesize.MaxLimit})
		})
	}
	return c
}

// send sends one request for the key with this number. The number also selects the node.
func (c *uploadCluster) send(method string, key int64, query, body string) error {
	object := e2e.Object{Bucket: bucket, Key: fmt.Sprint(key), Client: c.client}
	r, err := object.Do(c.nodes[int(key)%len(c.nodes)], method, query, "", body)
	if err == nil && r.Status >= http.StatusMultipleChoices {
		return fmt.Errorf("%s of %d bytes: status %d: %s", method, len(body), r.Status, r.FirstLine())
	}
	return err
}

// upload writes a value of the given size to a new key.
func (c *uploadCluster) upload(size int, query string) error {
	return c.send(http.MethodPut, c.keys.Add(1), query, c.value[:size])
}

func (c *uploadCluster) peakMiB(b *testing.B) (peak float64) {
	for _, n := range c.nodes {
		peak = max(peak, procField(b, n, "status", "VmHWM")/1024)
	}
	return peak
}

// requestCounts counts requests by their result, and prints the first error. It is safe for concurrent use.
type requestCounts struct{ succeeded, failed atomic.Int64 }

func (r *requestCounts) add(err error) {
	if err == nil {
		r.succeeded.Add(1)
	} else if r.failed.Add(1) == 1 {
		report("first failure: %v", err)
	}
}

func (r *requestCounts) String() string {
	return fmt.Sprintf("%d succeeded, %d failed", r.succeeded.Load(), r.failed.Load())
}

func (c *uploadCluster) measureBurst(b *testing.B, uploads int) {
	var counts requestCounts
	var clients sync.WaitGroup
	for first := range uploadClients {
		clients.Go(func() {
			for i := first; i < uploads; i += uploadClients {
				counts.add(c.upload(valuesize.MaxLimit, ""))
			}
		})
	}
	clients.Wait()

	report("uploads of %d clients: %v; peak resident memory of a node: %.0f of %d MiB",
		min(uploads, uploadClients), &counts, c.peakMiB(b), uploadMemoryMiB)
	if counts.succeeded.Load() == 0 {
		b.Fatal("no upload succeeded")
	}
}

// awaitReplication waits until earlier uploads cause no more work, which would count against the next trial.
func (c *uploadCluster) awaitReplication(b *testing.B) {
	if period(b) >= time.Second {
		awaitHealthy(b, c.nodes)
		awaitQuietDisk(b, c.nodes)
	}
}

// timeSmallPuts writes and reads small values for one trial, and returns the milliseconds of each PUT.
func (c *uploadCluster) timeSmallPuts(length time.Duration, counts *requestCounts) (millis []float64) {
	for end := time.Now().Add(length); len(millis) == 0 || time.Now().Before(end); {
		key := c.keys.Add(1)
		start := time.Now()
		err := c.send(http.MethodPut, key, "", c.value[:smallBytes])
		millis = append(millis, 1000*time.Since(start).Seconds())

		counts.add(err)
		if err == nil {
			counts.add(c.send(http.MethodGet, key, "", ""))
		}
		time.Sleep(smallRequestPause)
	}
	return millis
}

// smallRequestPause keeps the quick requests in a gap between two uploads from outnumbering the delayed requests.
const smallRequestPause = 10 * time.Millisecond

func (c *uploadCluster) measureSmallRequests(b *testing.B) {
	var alone, beside []float64
	var small, large requestCounts
	length := period(b)
	for range setting(b, "ROUNDS", 1) {
		c.awaitReplication(b)
		alone = append(alone, c.timeSmallPuts(length, &small)...)

		uploading, stopUploads := context.WithCancel(b.Context())
		var uploaders sync.WaitGroup
		for range 2 {
			uploaders.Go(func() {
				for uploading.Err() == nil {
					large.add(c.upload(valuesize.MaxLimit, ""))
				}
			})
		}
		beside = append(beside, c.timeSmallPuts(length, &small)...)
		stopUploads()
		uploaders.Wait()
	}

	report("small requests: %v; continuous uploads: %v", &small, &large)
	report("median small PUT: %.2f ms alone, and %.2f ms beside two uploaders, which is %.2f times as long",
		median(alone), median(beside), median(beside)/median(alone))
}

// measureCPUPerByte writes equal amounts of data in values of two sizes. Each write waits for all replicas, so that its
// work falls into its own trial.
func (c *uploadCluster) measureCPUPerByte(b *testing.B) {
	sizes := [2]int{valuesize.MaxLimit / 10, valuesize.MaxLimit}
	trialBytes := max(1, setting(b, "UPLOADS", 3)/4) * valuesize.MaxLimit
	rounds := setting(b, "ROUNDS", 1)
	c.awaitReplication(b)

	var nanosPerByte [2]float64
	var counts requestCounts
	for round := range rounds {
		for _, i := range []int{round % 2, 1 - round%2} {
			before := sumMetric(b, c.nodes, cpuMetric)
			for range trialBytes / sizes[i] {
				counts.add(c.upload(sizes[i], "?w=all"))
			}
			nanosPerByte[i] += 1e9 * (sumMetric(b, c.nodes, cpuMetric) - before) / float64(rounds*trialBytes)
		}
	}

	report("CPU time per byte: %.2f ns at 800 KB, and %.2f ns at 8 MB, which is %.2f times as much (%v)",
		nanosPerByte[0], nanosPerByte[1], nanosPerByte[1]/nanosPerByte[0], &counts)
}
