package restarts

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

// writeAndReadBack starts clients that each write a key in one step and read it back in the next. Every request must
// succeed.
func writeAndReadBack(t *testing.T, nodes []*e2e.Node) *e2e.Load {
	load := &e2e.Load{Clients: 4, MustSucceed: true}
	if !longtest.Enabled() { // Only the long form measures throughput.
		load.Pause = 10 * time.Millisecond
	}
	r := e2e.Records{Bucket: "foreground"}
	load.Start(t, func(httpClient *http.Client, client, step int) error {
		record := client*recordsPerWriter + step/2
		method, want := http.MethodPut, http.StatusNoContent
		if step%2 == 1 {
			method, want = http.MethodGet, http.StatusOK
		}
		o := e2e.Object{Bucket: r.Bucket, Key: r.Key(record), Client: httpClient}
		resp, err := o.Do(nodes[record%len(nodes)], method, "", "", string(r.Value(nil, record)))
		if err == nil && resp.Status != want {
			err = fmt.Errorf("%s %s: status %d, want %d", method, o.Key, resp.Status, want)
		}
		return err
	})
	return load
}

// measureRate returns the number of successful steps per second of the load while wait runs.
func measureRate(load *e2e.Load, wait func()) float64 {
	before, start := load.Succeeded.Load(), time.Now()
	wait()
	return float64(load.Succeeded.Load()-before) / time.Since(start).Seconds()
}

// The test writes records of 1 KiB while one of five nodes is down, and then restarts that node
// under load. All hints must be delivered, and no client request may fail. The test reports how
// long the delivery takes and how much it slows the clients.
func TestHintedHandoffUnderLoad(t *testing.T) {
	hints := int64(3_000)
	if longtest.Enabled() {
		hints = 60_000
	}
	nodes := lab.StartCluster(t, 5)
	down, others := nodes[4], nodes[:4]
	load := writeAndReadBack(t, others)
	e2e.Sleep(t.Context(), time.Second) // Warm up connections and caches.
	var healthy float64
	if longtest.Enabled() {
		healthy = measureRate(load, func() { e2e.Sleep(t.Context(), 3*time.Second) })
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
	start := time.Now()
	draining := measureRate(load, func() {
		e2e.Eventually(t, e2e.LongTimeout, "all hints are delivered", func() error {
			if left := e2e.HintsPending(t, others); left > 0 {
				return fmt.Errorf("%d are left", left)
			}
			return nil
		})
	})
	drain := time.Since(start)
	load.Stop()
	summary := fmt.Sprintf("%d hints of 1 KiB in %v", hintCount, drain.Round(100*time.Millisecond))
	if longtest.Enabled() {
		summary += fmt.Sprintf(", foreground at %.0f %% of %.0f requests/s", 100*draining/healthy, healthy)
	}
	t.Attr("hints_drain", summary)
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
		e2e.ExpectStored)
	if err != nil {
		t.Fatal(err)
	}
}
