package faults

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
)

// TestNetworkPartitions runs five nodes in network namespaces and partitions the network between
// them.
func TestNetworkPartitions(t *testing.T) {
	t.Parallel() // The test mostly waits.
	network := e2e.NewNetwork(t, lab, 5)
	nodes := network.StartCluster(t, 5)
	t.Run("set adds", func(t *testing.T) { testSetAdds(t, network, nodes) })
	t.Run("concurrent writes on both sides", func(t *testing.T) { testConcurrentWritesInPartition(t, network, nodes) })
}

// A long partition outlasts the roughly eight seconds that gossip needs to mark a node as down. A
// short partition does not.
const (
	shortPartition = 3 * time.Second
	longPartition  = 10 * time.Second
	healedInterval = time.Second // the time between two partitions
)

// partitionRepeatedly separates two nodes from the other three, with a different pair each time and
// sometimes in one direction only. It continues until ctx is canceled, leaves the network healed,
// and returns the number of partitions.
func partitionRepeatedly(ctx context.Context, network *e2e.Network) (cuts int, err error) {
	for ; ctx.Err() == nil; cuts++ {
		var two, three []int
		for k := range 5 {
			if k == cuts%5 || k == (cuts+2)%5 {
				two = append(two, k)
			} else {
				three = append(three, k)
			}
		}
		length := shortPartition
		switch cuts % 5 {
		case 1:
			err = network.DropTraffic(two, three)
		case 3:
			err = network.DropTraffic(three, two)
		case 2:
			length = longPartition
			fallthrough
		default:
			err = network.Partition(two, three)
		}
		if err != nil {
			return cuts, err
		}
		e2e.Sleep(ctx, length)
		if err := network.Heal(); err != nil {
			return cuts, err
		}
		e2e.Sleep(ctx, healedInterval)
	}
	return cuts, nil
}

// testSetAdds has five clients, one per node, add elements to sets during network partitions. Each
// add reads a set, merges its siblings, and writes the set back. No acknowledged element may be
// lost.
//
// The same workload also runs in a last-write-wins bucket, and the test reports how many elements
// that bucket loses.
func testSetAdds(t *testing.T, network *e2e.Network, nodes []*e2e.Node) {
	siblings, lww := &setWorkload{bucket: "sets"}, &setWorkload{bucket: "sets-lww"}
	setLastWriteWins(t, network, nodes[0], lww.bucket)
	cuts, took := addUnderPartitions(t, network, nodes, siblings, lww)
	for _, n := range nodes {
		n.AwaitAlive(t, len(nodes))
	}
	healed := time.Now()
	missing := siblings.checkNoneLost(network.RouterLab.HTTP, nodes)
	for missing != nil && time.Since(healed) < e2e.ShortTimeout {
		e2e.Sleep(t.Context(), 50*time.Millisecond)
		missing = siblings.checkNoneLost(network.RouterLab.HTTP, nodes)
	}
	convergedAfter := time.Since(healed)
	lost, err := siblings.lostElements(network.RouterLab.HTTP, nodes[0])
	if err != nil {
		t.Error(err)
	}
	lwwLost, err := lww.lostElements(network.RouterLab.HTTP, nodes[0])
	if err != nil {
		t.Error(err)
	}
	t.Attr("set_adds_under_partitions", fmt.Sprintf("%d partitions in %v; siblings: %d of %d acknowledged, %d lost, converged after %v; last write wins: %d of %d acknowledged, %d lost (%d %%)",
		cuts, took.Round(time.Second), siblings.ackedCount(), setElements, len(lost), convergedAfter.Round(100*time.Millisecond),
		lww.ackedCount(), setElements, len(lwwLost), 100*len(lwwLost)/max(1, lww.ackedCount())))
	if missing != nil {
		t.Errorf("%v after the network has healed: %v", e2e.ShortTimeout, missing)
	}
	if cuts < 3 || siblings.ackedCount() < setElements/2 || len(lwwLost) == 0 {
		t.Error("there were too few partitions or acknowledged adds, or last-write-wins lost nothing, so the test proves little")
	}
	e2e.Eventually(t, e2e.ShortTimeout, "the replicas are in sync", func() error {
		for k := range setKeys {
			if err := nodes[0].Explain(t, siblings.bucket, setKey(k)).CheckInSync(); err != nil {
				return fmt.Errorf("%s: %w", setKey(k), err)
			}
		}
		return nil
	})
}

// addUnderPartitions runs all clients of the workloads to completion while the network is
// repeatedly partitioned. It returns the number of partitions and the elapsed time.
func addUnderPartitions(t *testing.T, network *e2e.Network, nodes []*e2e.Node, runs ...*setWorkload) (cuts int, took time.Duration) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var clients, nemesis sync.WaitGroup
	var err error
	nemesis.Go(func() { cuts, err = partitionRepeatedly(ctx, network) })
	start := time.Now()
	for _, run := range runs {
		for c, n := range nodes {
			clients.Go(func() { run.runClient(network.NewClient(), n, c) })
		}
	}
	clients.Wait()
	took = time.Since(start)
	stop()
	nemesis.Wait()
	if err != nil {
		t.Fatal(err)
	}
	return cuts, took
}

// setLastWriteWins makes a bucket keep only one value per key.
func setLastWriteWins(t *testing.T, network *e2e.Network, n *e2e.Node, bucket string) {
	t.Helper()
	props := strings.NewReader(`{"props":{"last_write_wins":true}}`)
	req, err := http.NewRequest(http.MethodPut, "http://"+n.HTTP+"/buckets/"+bucket+"/props", props)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := network.RouterLab.HTTP.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusNoContent {
		t.Fatalf("set properties: %d", resp.StatusCode)
	}
}

// testConcurrentWritesInPartition writes with the same context on both sides of a network
// partition. After the partition heals, both values must exist as siblings. A value that one side
// wrote while the other side deleted the key must also survive.
func testConcurrentWritesInPartition(t *testing.T, network *e2e.Network, nodes []*e2e.Node) {
	const keys = 8 // Several keys give different distributions of the owners over the sides.
	left, right := nodes[0], nodes[2]
	var both, deleted []e2e.Object
	contexts := map[string]string{}
	for i := range keys {
		for _, list := range []*[]e2e.Object{&both, &deleted} {
			o := e2e.Object{Bucket: "sides", Key: fmt.Sprintf("k%d-%d", i, len(contexts)), Client: network.RouterLab.HTTP}
			expectResponse(t, o, left, http.MethodPut, "?w=all", "", wantStored)
			contexts[o.Key] = expectResponse(t, o, left, http.MethodGet, "", "", wantFound).Context()
			*list = append(*list, o)
		}
	}
	if err := network.Partition([]int{0, 1}, []int{2, 3, 4}); err != nil {
		t.Fatal(err)
	}
	// Until the nodes have detected the partition, a write that waits for the other side may fail.
	for i, n := range nodes {
		n.AwaitAlive(t, []int{2, 2, 3, 3, 3}[i])
	}
	write := func(o e2e.Object, n *e2e.Node, method, value string) {
		t.Helper()
		r, err := o.Do(n, method, "", contexts[o.Key], value)
		if err != nil || r.Status != http.StatusNoContent {
			t.Errorf("%s %s at %s during the partition: %d %q, %v", method, o.Key, n.Name, r.Status, r.Body, err)
		}
	}
	for i := range keys {
		write(both[i], left, http.MethodPut, "left")
		write(both[i], right, http.MethodPut, "right")
		write(deleted[i], left, http.MethodDelete, "")
		write(deleted[i], right, http.MethodPut, "kept")
	}
	if err := network.Heal(); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		n.AwaitAlive(t, len(nodes))
	}
	checkValues := func(o e2e.Object, n *e2e.Node, status int, values ...string) error {
		r, err := o.Do(n, http.MethodGet, "", "", "")
		if err != nil {
			return err
		}
		for _, v := range values {
			if r.Status != status || !strings.Contains(r.Body, v) {
				return fmt.Errorf("%s at %s: %d %q, want %d with %q", o.Key, n.Name, r.Status, r.Body, status, values)
			}
		}
		return nil
	}
	e2e.Eventually(t, e2e.ShortTimeout, "the values of both sides exist", func() error {
		for _, n := range nodes {
			for i := range keys {
				if err := checkValues(both[i], n, http.StatusMultipleChoices, "left", "right"); err != nil {
					return err
				}
				if err := checkValues(deleted[i], n, http.StatusOK, "kept"); err != nil {
					return err
				}
			}
		}
		return nil
	})
}
