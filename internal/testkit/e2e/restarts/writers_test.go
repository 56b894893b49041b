package restarts

import (
	"bytes"
	"fmt"
	"math"
	"net/http"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

// writeLoad writes a new key with every request until it is stopped, and records which writes were
// acknowledged. Half of its writers use w=1, so that an acknowledged write may have only one
// replica. The other half use the default quorum.
type writeLoad struct {
	e2e.Load
	nodes     []*e2e.Node
	slowAfter atomic.Int64       // the number of acknowledged writes after which the short form slows down
	acked     [writerCount][]int // record numbers; each writer owns its entry until the load has stopped
}

const (
	writerCount      = 8
	recordsPerWriter = 1_000_000 // the size of each writer's range of record numbers

	// fullSpeedWrites is the number of writes after awaitWrites that are still sent at full speed,
	// so that the next fault hits a busy cluster. After that, the short form slows down, because
	// every write is read from every node at the end.
	fullSpeedWrites = 500
)

func (w *writeLoad) recordsFor(writer int) e2e.Records {
	if writer%2 == 0 {
		return e2e.Records{Bucket: "single"}
	}
	return e2e.Records{Bucket: "quorum"}
}

func (w *writeLoad) queryFor(writer int) string {
	if writer%2 == 0 {
		return "?w=1"
	}
	return ""
}

func startWriteLoad(t *testing.T, nodes []*e2e.Node) *writeLoad {
	w := &writeLoad{Load: e2e.Load{Clients: writerCount}, nodes: nodes}
	w.slowAfter.Store(fullSpeedWrites)
	w.Start(t, func(httpClient *http.Client, writer, step int) error {
		if w.Succeeded.Load() > w.slowAfter.Load() && !longtest.Enabled() {
			e2e.Sleep(t.Context(), 50*time.Millisecond)
		}
		records, record := w.recordsFor(writer), writer*recordsPerWriter+step
		o := e2e.Object{Bucket: records.Bucket, Key: records.Key(record), Client: httpClient}
		resp, err := o.Do(nodes[(writer/2+step)%len(nodes)], http.MethodPut, w.queryFor(writer), "", string(records.Value(nil, record)))
		if err != nil || resp.Status != http.StatusNoContent {
			return fmt.Errorf("status %d: %v", resp.Status, err)
		}
		w.acked[writer] = append(w.acked[writer], record)
		return nil
	})
	return w
}

// awaitWrites waits until at least the given number of additional writes has been acknowledged.
func (w *writeLoad) awaitWrites(t *testing.T, more int64) {
	t.Helper()
	w.slowAfter.Store(math.MaxInt64)
	w.AwaitSteps(t, (more+writerCount-1)/writerCount)
	w.slowAfter.Store(w.Succeeded.Load() + fullSpeedWrites)
}

// stopAndVerify stops the writers and reads every acknowledged record from every node. It uses R=2
// for writes with the default quorum, and R=3 for writes with W=1.
func (w *writeLoad) stopAndVerify(t *testing.T) {
	t.Helper()
	w.Stop()
	t.Logf("%d writes acknowledged, %d not", w.Succeeded.Load(), w.Failed.Load())
	for _, n := range w.nodes {
		n.AwaitAlive(t, len(w.nodes))
	}
	for writer, query := range []string{"?r=3", "?r=2"} {
		var all []int
		for i := writer; i < writerCount; i += 2 {
			all = slices.Concat(all, w.acked[i])
		}
		if len(all) == 0 {
			t.Fatalf("no write with %q was acknowledged: the test proves nothing", w.queryFor(writer))
		}
		records := w.recordsFor(writer)
		for _, n := range w.nodes {
			lost := countBadRecords(t, n, records, all, query)
			if lost > 0 {
				t.Errorf("%d of %d acknowledged writes (%q) are lost, read from %s with %s", lost, len(all), w.queryFor(writer), n.Name, query)
			}
		}
	}
}

// countBadRecords reads the listed records from a node, and returns how many are missing or wrong.
// It reports the first five of them as test failures.
func countBadRecords(t *testing.T, n *e2e.Node, r e2e.Records, list []int, query string) int64 {
	t.Helper()
	var wrong atomic.Int64
	p := e2e.Pipeline{Addr: n.HTTP, Connections: 8, Depth: 16, Timeout: e2e.LongTimeout}
	err := p.Run(len(list),
		func(dst []byte, k int) []byte { return e2e.AppendGet(dst, r.Path(list[k])+query) },
		func(k int, a e2e.PipelineResponse) error {
			var buf [e2e.ValueBytes]byte
			if a.Status == http.StatusOK && bytes.Equal(a.Body, r.Value(buf[:0], list[k])) {
				return nil
			}
			if wrong.Add(1) <= 5 {
				t.Errorf("%s%s of %s: status %d, %.60q", r.Path(list[k]), query, n.Name, a.Status, a.Body)
			}
			return nil
		})
	if err != nil {
		t.Errorf("read from %s: %v", n.Name, err)
	}
	return wrong.Load()
}

// TestGracefulRestartUnderLoad stops one of three nodes with SIGTERM while clients write to all
// nodes, and starts it again. The node must keep its data, and no acknowledged write may be lost.
func TestGracefulRestartUnderLoad(t *testing.T) {
	nodes := lab.StartCluster(t, 3)
	everywhere := e2e.Records{Bucket: "load", Version: 3}
	runLoadCommand(t, nodes, writeRecordFile(t, everywhere, 0, 1000), 1000, "--w", "3")
	w := startWriteLoad(t, nodes)
	w.awaitWrites(t, 500)
	if code := nodes[1].Stop(t, syscall.SIGTERM); code != 0 {
		t.Errorf("exit code %d:\n%s", code, nodes[1].Stderr.String())
	}
	w.awaitWrites(t, 500) // These writes happen while the node is down.
	nodes[1].Start(t)
	nodes[1].AwaitReady(t)
	// The restarted node must still have the records that were written with W=3. Check this before
	// any read could repair them.
	nodes[0].AwaitAlive(t, len(nodes))
	if stale := countStaleReplicas(t, nodes[0], nodes[1].Name, everywhere, 1000); stale > 0 {
		t.Errorf("of %d sampled replicas, the restarted node has lost %d", sampleSize, stale)
	}
	w.awaitWrites(t, 500)
	w.stopAndVerify(t)
}

// TestKillAllUnderLoad kills all nodes at once while clients write to them. No acknowledged write
// may be lost.
func TestKillAllUnderLoad(t *testing.T) {
	nodes := lab.StartCluster(t, 3)
	w := startWriteLoad(t, nodes)
	for range 2 {
		w.awaitWrites(t, 500)
		for _, n := range nodes {
			n.Signal(syscall.SIGKILL) // Signal all nodes before waiting for any of them.
		}
		for _, n := range nodes {
			n.Kill()
			n.Start(t)
		}
		for _, n := range nodes {
			n.AwaitReady(t)
		}
	}
	w.awaitWrites(t, 500)
	w.stopAndVerify(t)
}
