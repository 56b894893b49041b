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

// foreground is a load that goes on for as long as it is wanted: clients that write and read
// back, one request after the other.
type foreground struct {
	done, failed atomic.Int64
	stop         context.CancelFunc
	wg           sync.WaitGroup
}

const foregroundClients = 4

func startForeground(t *testing.T, nodes []*e2e.Node) *foreground {
	ctx, stop := context.WithCancel(t.Context())
	f := &foreground{stop: stop}
	for c := range foregroundClients {
		f.wg.Go(func() {
			web := &http.Client{Timeout: e2e.ShortTimeout, Transport: &http.Transport{}}
			defer web.CloseIdleConnections()
			r := e2e.Records{Bucket: "foreground"}
			for i := c * perWriter; ctx.Err() == nil; i++ {
				o := e2e.Object{Bucket: r.Bucket, Key: r.Key(i / 2), Client: web}
				method, want := http.MethodPut, http.StatusNoContent
				if i%2 == 1 {
					method, want = http.MethodGet, http.StatusOK
				}
				reply, err := o.Do(nodes[i/2%len(nodes)], method, "", "", string(r.Value(nil, i/2)))
				if err != nil || reply.Status != want {
					f.failed.Add(1)
					e2e.Sleep(ctx, 5*time.Millisecond)
					continue
				}
				f.done.Add(1)
				if !e2e.IsLong() { // only the long form measures
					e2e.Sleep(ctx, 10*time.Millisecond)
				}
			}
		})
	}
	t.Cleanup(func() { stop(); f.wg.Wait() })
	return f
}

// rate returns requests per second over the given time.
func (f *foreground) rate(t *testing.T, d time.Duration) float64 {
	before, began := f.done.Load(), time.Now()
	e2e.Sleep(t.Context(), d)
	return float64(f.done.Load()-before) / time.Since(began).Seconds()
}

// TestHintsDrain takes one of five nodes away while records of one kilobyte are written, and
// brings it back under load: the others deliver all that they kept for it, while every request of
// the clients is answered well. How soon and at what cost for the clients, the figures say.
func TestHintsDrain(t *testing.T) {
	hints := int64(3_000)
	if e2e.IsLong() {
		hints = 60_000
	}
	nodes := lab.StartCluster(t, 5)
	away, rest := nodes[4], nodes[:4]
	f := startForeground(t, rest)
	healthy := f.rate(t, time.Second) // connections, caches
	if e2e.IsLong() {
		healthy = f.rate(t, 3*time.Second)
	}

	away.Kill()
	// Three of five nodes own a key, so five records make some three hints.
	const chunk = 1000
	written := 0
	for e2e.HintsPending(t, rest) < hints {
		if written > 4*int(hints) {
			t.Fatalf("%d records are written, and only %d hints are kept", written, e2e.HintsPending(t, rest))
		}
		writeRecords(t, rest[written/chunk%len(rest)], e2e.Records{Bucket: "hinted"}, written, written+chunk)
		written += chunk
	}
	kept := e2e.HintsPending(t, rest)
	away.Start(t)
	away.AwaitReady(t)
	before, began := f.done.Load(), time.Now()
	e2e.Eventually(t, e2e.LongTimeout, "all hints are delivered", func() error {
		if left := e2e.HintsPending(t, rest); left > 0 {
			return fmt.Errorf("%d are left", left)
		}
		return nil
	})
	drain := time.Since(began)
	ratio := float64(f.done.Load()-before) / drain.Seconds() / healthy
	f.stop()
	f.wg.Wait()
	figures := fmt.Sprintf("%d hints of 1 KiB in %v", kept, drain.Round(100*time.Millisecond))
	if e2e.IsLong() {
		figures += fmt.Sprintf(", foreground at %.0f %% of %.0f requests/s", 100*ratio, healthy)
	}
	t.Attr("hints_drain", figures)
	if failed := f.failed.Load(); failed > 0 {
		t.Errorf("%d requests of the foreground failed", failed)
	}
	e2e.Eventually(t, e2e.LongTimeout, "everything is where it belongs", func() error { return e2e.CheckRepaired(t, nodes) })
	e2e.ExpectReplicasInSync(t, nodes[0], "hinted", written, e2e.Records{}.Key)
}

// writeRecords writes records from first to before end through one node; every write must be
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
