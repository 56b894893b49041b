package faults

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
)

const (
	fixedRate        = 300 // requests per second, half of them reads
	fixedRateWorkers = 64  // more than the rate times the longest acceptable latency
	fixedRateKeys    = 200
)

// runFixedRateLoad sends requests to the nodes in turn, at a fixed rate for the given time, and
// returns the sorted latencies. A latency is measured from the time at which the request was due,
// so that it includes the wait for a free worker and avoids coordinated omission. The requests are
// numbered from first.
func runFixedRateLoad(t *testing.T, client *http.Client, nodes []*e2e.Node, bucket string, first int, d time.Duration) []time.Duration {
	t.Helper()
	total := int(d.Seconds() * fixedRate)
	latencies := make([]time.Duration, total)
	var next, failed atomic.Int64
	start := time.Now()
	var wg sync.WaitGroup
	for range fixedRateWorkers {
		wg.Go(func() {
			for {
				i := int(next.Add(1) - 1)
				if i >= total {
					return
				}
				due := start.Add(time.Duration(i) * time.Second / fixedRate)
				e2e.Sleep(context.Background(), time.Until(due))
				if err := readOrWrite(client, nodes[i/2%len(nodes)], bucket, first+i); err != nil && failed.Add(1) <= 5 {
					t.Error(err)
				}
				latencies[i] = time.Since(due)
			}
		})
	}
	wg.Wait()
	if n := failed.Load(); n > 0 {
		t.Errorf("%d of %d requests failed", n, total)
	}
	slices.Sort(latencies)
	return latencies
}

// readOrWrite reads an existing key if i is even, and writes a new key if i is odd.
func readOrWrite(client *http.Client, n *e2e.Node, bucket string, i int) error {
	o := e2e.Object{Bucket: bucket, Key: strconv.Itoa(i % fixedRateKeys), Client: client}
	method, query, want := http.MethodGet, "?r=2", http.StatusOK
	if i%2 == 1 {
		o.Bucket, o.Key = bucket+"-new", strconv.Itoa(i)
		method, query, want = http.MethodPut, "?w=2", http.StatusNoContent
	}
	resp, err := o.Do(n, method, query, "", "v")
	if err != nil {
		return err
	}
	if resp.Status != want {
		return fmt.Errorf("%s %s/%s at %s: %d %s", method, o.Bucket, o.Key, n.Name, resp.Status, resp.Body)
	}
	return nil
}

// TestPausedReplica pauses one of three nodes while the other two coordinate a load with R=2 and
// W=2. No request may fail, and reads that went to the paused node must be hedged to another
// replica. The test reports the p99 latencies.
func TestPausedReplica(t *testing.T) {
	const hedges = "cartwheel_read_hedges_total"
	nodes := lab.StartCluster(t, 3)
	coordinators := nodes[:2]
	client := &http.Client{Timeout: e2e.ShortTimeout, Transport: &http.Transport{DisableCompression: true, MaxIdleConnsPerHost: fixedRateWorkers}}
	defer client.CloseIdleConnections()
	for i := range fixedRateKeys {
		nodes[0].MustPut(t, fmt.Sprintf("/buckets/steady/keys/%d?w=3", i))
	}
	sent := 0
	p99 := func(d time.Duration) time.Duration {
		sent += 1 << 20 // Each run writes new keys.
		latencies := runFixedRateLoad(t, client, coordinators, "steady", sent, d)
		return latencies[len(latencies)*99/100].Round(10 * time.Microsecond)
	}
	p99(time.Second) // Warm up the connections and the latency averages.
	healthy := p99(time.Second)
	before := coordinators[0].Metric(t, hedges) + coordinators[1].Metric(t, hedges)
	nodes[2].Pause(t)
	first := p99(2 * time.Second) // The pause is detected during this run.
	later := p99(2 * time.Second)
	hedged := coordinators[0].Metric(t, hedges) + coordinators[1].Metric(t, hedges) - before
	nodes[2].Signal(syscall.SIGCONT)
	t.Attr("paused_replica_p99", fmt.Sprintf("healthy %v, in the first 2 s of the pause %v, later %v, %.0f reads hedged", healthy, first, later, hedged))
	if hedged == 0 {
		t.Error("no read was hedged to another replica")
	}
}
