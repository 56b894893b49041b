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
	steadyRate    = 300 // requests per second, half of them reads
	steadyWorkers = 64  // more than rate times the longest latency that passes
	steadyKeys    = 200
)

// steady sends requests at a fixed rate for the given time to the nodes in turn and returns how
// long each took, counted from the moment at which it was due: a request that waits for a free
// worker waits for the cluster.
func steady(t *testing.T, client *http.Client, nodes []*e2e.Node, bucket string, first int, d time.Duration) []time.Duration {
	t.Helper()
	total := int(d.Seconds() * steadyRate)
	took := make([]time.Duration, total)
	var next, failed atomic.Int64
	began := time.Now()
	var wg sync.WaitGroup
	for range steadyWorkers {
		wg.Go(func() {
			for {
				i := int(next.Add(1) - 1)
				if i >= total {
					return
				}
				due := began.Add(time.Duration(i) * time.Second / steadyRate)
				e2e.Sleep(context.Background(), time.Until(due))
				if err := steadyRequest(client, nodes[i/2%len(nodes)], bucket, first+i); err != nil && failed.Add(1) <= 5 {
					t.Error(err)
				}
				took[i] = time.Since(due)
			}
		})
	}
	wg.Wait()
	if n := failed.Load(); n > 0 {
		t.Errorf("%d of %d requests failed", n, total)
	}
	slices.Sort(took)
	return took
}

// steadyRequest reads one of the keys that are there, or writes a new one.
func steadyRequest(client *http.Client, n *e2e.Node, bucket string, i int) error {
	o := e2e.Object{Bucket: bucket, Key: strconv.Itoa(i % steadyKeys), Client: client}
	method, query, want := http.MethodGet, "?r=2", http.StatusOK
	if i%2 == 1 {
		o.Bucket, o.Key = bucket+"-new", strconv.Itoa(i)
		method, query, want = http.MethodPut, "?w=2", http.StatusNoContent
	}
	reply, err := o.Do(n, method, query, "", "v")
	if err != nil {
		return err
	}
	if reply.Status != want {
		return fmt.Errorf("%s %s/%s at %s: %d %s", method, o.Bucket, o.Key, n.Name, reply.Status, reply.Body)
	}
	return nil
}

// TestPausedReplica pauses one of three nodes under a steady load of r=2 and w=2 through the
// other two: every request is answered well, and reads that have asked the silent node are saved
// by asking another one. How soon, the figures say.
func TestPausedReplica(t *testing.T) {
	const hedges = "cartwheel_read_hedges_total"
	nodes := lab.StartCluster(t, 3)
	asked := nodes[:2]
	client := &http.Client{Timeout: e2e.ShortTimeout, Transport: &http.Transport{DisableCompression: true, MaxIdleConnsPerHost: steadyWorkers}}
	defer client.CloseIdleConnections()
	for i := range steadyKeys {
		nodes[0].MustPut(t, fmt.Sprintf("/buckets/steady/keys/%d?w=3", i))
	}
	sent := 0
	p99 := func(d time.Duration) time.Duration {
		sent += 1 << 20 // no key twice
		took := steady(t, client, asked, "steady", sent, d)
		return took[len(took)*99/100].Round(10 * time.Microsecond)
	}
	p99(time.Second) // connections, latency averages
	healthy := p99(time.Second)
	before := asked[0].Metric(t, hedges) + asked[1].Metric(t, hedges)
	nodes[2].Pause(t)
	first := p99(2 * time.Second) // in which it is found out
	later := p99(2 * time.Second)
	saved := asked[0].Metric(t, hedges) + asked[1].Metric(t, hedges) - before
	nodes[2].Signal(syscall.SIGCONT)
	t.Attr("paused_replica_p99", fmt.Sprintf("healthy %v, in the first 2 s of the pause %v, later %v, %.0f reads saved", healthy, first, later, saved))
	if saved == 0 {
		t.Error("no read was saved by asking another node than the silent one")
	}
}
