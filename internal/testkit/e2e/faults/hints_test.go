package faults

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
)

// foregroundLoad is a group of clients that each write a key and read it back, in a loop until they
// are stopped.
type foregroundLoad struct {
	succeeded, failed atomic.Int64
	stop              context.CancelFunc
	wg                sync.WaitGroup
}

const foregroundClients = 4

func startForegroundLoad(t *testing.T, nodes []*e2e.Node) *foregroundLoad {
	ctx, stop := context.WithCancel(t.Context())
	f := &foregroundLoad{stop: stop}
	for c := range foregroundClients {
		f.wg.Go(func() {
			httpClient := &http.Client{Timeout: e2e.ShortTimeout, Transport: &http.Transport{}}
			defer httpClient.CloseIdleConnections()
			r := e2e.Records{Bucket: "foreground"}
			for i := c * recordsPerWriter; ctx.Err() == nil; i++ {
				o := e2e.Object{Bucket: r.Bucket, Key: r.Key(i / 2), Client: httpClient}
				method, want := http.MethodPut, http.StatusNoContent
				if i%2 == 1 {
					method, want = http.MethodGet, http.StatusOK
				}
				resp, err := o.Do(nodes[i/2%len(nodes)], method, "", "", string(r.Value(nil, i/2)))
				if err != nil || resp.Status != want {
					f.failed.Add(1)
					e2e.Sleep(ctx, 5*time.Millisecond)
					continue
				}
				f.succeeded.Add(1)
				if !e2e.IsLong() { // Only the long form measures throughput.
					e2e.Sleep(ctx, 10*time.Millisecond)
				}
			}
		})
	}
	t.Cleanup(func() { stop(); f.wg.Wait() })
	return f
}

// measureRate waits for the given time and returns the number of successful requests per second.
func (f *foregroundLoad) measureRate(t *testing.T, d time.Duration) float64 {
	before, start := f.succeeded.Load(), time.Now()
	e2e.Sleep(t.Context(), d)
	return float64(f.succeeded.Load()-before) / time.Since(start).Seconds()
}

// The test writes records of 1 KiB while one of five nodes is down, and then restarts that node
// under load. All hints must be delivered, and no client request may fail. The test reports how
// long the delivery takes and how much it slows the clients.
func TestHintedHandoffUnderLoad(t *testing.T) {
	hints := int64(3_000)
	if e2e.IsLong() {
		hints = 60_000
	}
	nodes := lab.StartCluster(t, 5)
	down, others := nodes[4], nodes[:4]
	f := startForegroundLoad(t, others)
	healthy := f.measureRate(t, time.Second) // This also warms up connections and caches.
	if e2e.IsLong() {
		healthy = f.measureRate(t, 3*time.Second)
	}

	down.Kill()
	// Each key has three owners among the five nodes, so five records create about three hints.
	const chunk = 1000
	written := 0
	for e2e.HintsPending(t, others) < hints {
		if written > 4*int(hints) {
			t.Fatalf("%d records are written, but only %d hints are stored", written, e2e.HintsPending(t, others))
		}
		writeRecords(t, others[written/chunk%len(others)], e2e.Records{Bucket: "hinted"}, written, written+chunk)
		written += chunk
	}
	hintCount := e2e.HintsPending(t, others)
	down.Start(t)
	down.AwaitReady(t)
	before, start := f.succeeded.Load(), time.Now()
	e2e.Eventually(t, e2e.LongTimeout, "all hints are delivered", func() error {
		if left := e2e.HintsPending(t, others); left > 0 {
			return fmt.Errorf("%d are left", left)
		}
		return nil
	})
	drain := time.Since(start)
	ratio := float64(f.succeeded.Load()-before) / drain.Seconds() / healthy
	f.stop()
	f.wg.Wait()
	summary := fmt.Sprintf("%d hints of 1 KiB in %v", hintCount, drain.Round(100*time.Millisecond))
	if e2e.IsLong() {
		summary += fmt.Sprintf(", foreground at %.0f %% of %.0f requests/s", 100*ratio, healthy)
	}
	t.Attr("hints_drain", summary)
	if failed := f.failed.Load(); failed > 0 {
		t.Errorf("%d foreground requests failed", failed)
	}
	e2e.Eventually(t, e2e.LongTimeout, "repair is complete", func() error { return e2e.CheckRepaired(t, nodes) })
	e2e.ExpectReplicasInSync(t, nodes[0], "hinted", written, e2e.Records{}.Key)
}

// writeRecords writes the records first to end-1 through one node. Every write must be
// acknowledged.
func writeRecords(t *testing.T, n *e2e.Node, r e2e.Records, first, end int) {
	t.Helper()
	p := e2e.Pipeline{Addr: n.HTTP, Connections: 8, Depth: 8, Timeout: e2e.LongTimeout}
	err := p.Run(end-first,
		func(dst []byte, i int) []byte { return e2e.AppendPut(dst, r.Path(first+i), r.Value(nil, first+i)) },
		expectStored)
	if err != nil {
		t.Fatal(err)
	}
}

// expectStored returns an error unless the response acknowledges a write.
func expectStored(_ int, a e2e.PipelineResponse) error {
	if a.Status != http.StatusNoContent {
		return fmt.Errorf("status %d: %.200s", a.Status, a.Body)
	}
	return nil
}
