package faults

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

// smallBucket holds keys with values of 100 bytes. Each value is derived from the number of its
// key.
const smallBucket = "small"

func smallPath(i int) string { return fmt.Sprintf("/buckets/%s/keys/%d", smallBucket, i) }

func smallValue(dst []byte, i int) []byte {
	const valueBytes = 100
	at := len(dst)
	dst = strconv.AppendInt(dst, int64(i), 10)
	for len(dst)-at < valueBytes {
		dst = append(dst, '.')
	}
	return dst
}

// readSmallKeys starts one client per node that reads random keys of smallBucket. All keys were acknowledged before, and
// the queries need more than one replica, so a read may fail but must never return 404 or a wrong value. The returned
// function stops the clients, and returns a summary of the outcomes.
func readSmallKeys(t *testing.T, nodes []*e2e.Node, keys int, pause time.Duration, queries ...string) (stop func() string) {
	load := &e2e.Load{Clients: len(nodes), Pause: pause, Dial: nodes[0].Lab.Dial} // The pause leaves the CPU to the repair.
	load.Start(t, func(httpClient *http.Client, client, step int) error {
		source := rand.New(rand.NewPCG(uint64(client), uint64(step)))
		i, query := source.IntN(keys), queries[source.IntN(len(queries))]
		resp, err := e2e.Object{Bucket: smallBucket, Key: strconv.Itoa(i), Client: httpClient}.Do(nodes[client], http.MethodGet, query, "", "")
		if err != nil || resp.Status == http.StatusServiceUnavailable {
			return errors.New("the node is starting, or too many replicas are recovering")
		}
		if resp.Status != http.StatusOK || resp.Body != string(smallValue(nil, i)) {
			t.Errorf("%s%s of %s was acknowledged, but returns status %d, %q", smallPath(i), query, nodes[client].Name, resp.Status, resp.Body)
		}
		return nil
	})
	return func() string {
		t.Helper()
		if load.Stop(); load.Succeeded.Load() == 0 {
			t.Error("no read succeeded, so the test proves nothing")
		}
		return fmt.Sprintf("concurrent reads: %d served, %d refused", load.Succeeded.Load(), load.Failed.Load())
	}
}

// TestWipedNode deletes the objects of one of three nodes and restarts it. A second node missed
// half of the keys and restarts at the same time, so two of the three replicas lack those keys.
// Reads must nevertheless not return 404, and all replicas must end up in sync.
func TestWipedNode(t *testing.T) {
	keys := 10_000
	if longtest.Enabled() {
		keys = 1_000_000
	}
	nodes := lab.StartCluster(t, 3)
	wiped, stale := nodes[1], nodes[2]
	writeSmallKeys(t, nodes, 0, keys/2)
	stale.Kill()
	writeSmallKeys(t, nodes[:2], keys/2, keys)
	if code := wiped.Stop(t, syscall.SIGTERM); code != 0 {
		t.Errorf("exit code %d", code)
	}
	wiped.Wipe(t)

	start := time.Now()
	wiped.Start(t)
	stale.Start(t)
	stopReads := readSmallKeys(t, nodes, keys, time.Millisecond, "?r=2")
	wiped.AwaitReady(t)
	stale.AwaitReady(t)
	awaitInSync(t, nodes, keys)
	elapsed := time.Since(start)
	t.Attr("wiped_node", fmt.Sprintf("%d keys of 100 bytes, in sync after %v; %s", keys, elapsed.Round(100*time.Millisecond), stopReads()))
	e2e.ExpectReplicasInSync(t, nodes[0], smallBucket, keys, strconv.Itoa)
}

// awaitInSync waits until the nodes have nothing left to repair, and a sample of the keys in
// smallBucket has identical replicas.
func awaitInSync(t *testing.T, nodes []*e2e.Node, keys int) {
	t.Helper()
	const sampleSize = 200
	e2e.Eventually(t, e2e.LongTimeout, "the nodes are in sync", func() error {
		if err := e2e.CheckRepaired(t, nodes); err != nil {
			return err
		}
		for k := range sampleSize {
			if err := nodes[0].Explain(t, smallBucket, strconv.Itoa(k*keys/sampleSize)).CheckInSync(); err != nil {
				return err
			}
		}
		return nil
	})
}

// Two of three replicas lose all their data. While they recover, a key that the third replica has
// must never be reported as not found. The test first checks that a key that was never written does
// return 404.
func TestTwoWipedNodes(t *testing.T) {
	const keys = 5_000
	nodes := lab.StartCluster(t, 3)
	neverWritten := e2e.Object{Bucket: "b", Key: "nowhere", Client: lab.HTTP}
	for _, n := range nodes {
		expectResponse(t, neverWritten, n, http.MethodGet, "?basic_quorum=true&notfound_ok=false&r=1", "", expectedResponse{http.StatusNotFound, "not found"})
	}
	writeSmallKeys(t, nodes, 0, keys)
	for _, n := range nodes[:2] {
		if code := n.Stop(t, syscall.SIGTERM); code != 0 {
			t.Errorf("%s stopped with exit code %d", n.Name, code)
		}
		n.Wipe(t)
	}
	stopReads := readSmallKeys(t, nodes, keys, time.Millisecond, "?notfound_ok=false&r=quorum", "?r=quorum")
	e2e.Restart(t, nodes, nodes[:2]...)
	awaitInSync(t, nodes, keys)
	t.Log(stopReads())
	e2e.ExpectReplicasInSync(t, nodes[0], smallBucket, keys, strconv.Itoa)
}

// writeSmallKeys writes the keys first to end-1 of smallBucket, with an equal share through each
// node.
func writeSmallKeys(t *testing.T, nodes []*e2e.Node, first, end int) {
	t.Helper()
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for k, n := range nodes {
		from, to := first+k*(end-first)/len(nodes), first+(k+1)*(end-first)/len(nodes)
		wg.Go(func() {
			p := e2e.Pipeline{Addr: n.HTTP, Connections: 8, Depth: 16, Timeout: 3 * e2e.LongTimeout, Dial: n.Lab.Dial}
			errs[k] = p.Run(to-from,
				func(dst []byte, i int) []byte {
					var buf [128]byte
					return e2e.AppendPut(dst, smallPath(from+i), smallValue(buf[:0], from+i))
				},
				e2e.ExpectStored)
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}
