package faults

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/tools/check"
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

// testSetAdds has "cartwheel check" add elements to sets through all nodes during network partitions. Most adds read a set,
// merge its siblings, and write the set back. No node may lack an acknowledged element at the end.
//
// The same workload also runs in a last-write-wins bucket, and the test reports how many elements
// that bucket loses.
func testSetAdds(t *testing.T, network *e2e.Network, nodes []*e2e.Node) {
	const length = 30 * time.Second // long enough for each kind of partition
	history := filepath.Join(t.TempDir(), "history.ndjson")
	checker := network.RouterLab.Start(t, e2e.Command{Args: []string{"check", "--json", "--keep", "--workload", "sets,lww",
		"--for", length.String(), "--clients", "32", "--rate", "20", "--keys", "9", "--hot-keys", "1",
		"--timeout", "4s", // longer than the delay that an unresponsive owner causes
		"--settle", e2e.ShortTimeout.String(), "--history", history, "--endpoint", strings.Join(httpAddrs(nodes), ",")}})
	e2e.Eventually(t, e2e.ShortTimeout, "the load starts", func() error { _, err := os.Stat(history); return err })
	ctx, stop := context.WithTimeout(t.Context(), length)
	defer stop()
	cuts, err := partitionRepeatedly(ctx, network)
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		n.AwaitAlive(t, len(nodes))
	}
	code := checker.Wait(t, e2e.LongTimeout)
	var report check.Report
	if err := json.Unmarshal([]byte(checker.Stdout.String()), &report); err != nil || code != 0 {
		t.Fatalf("check exited with code %d (%v) and the violations %v, which begin with %v", code, err, report.Kinds,
			report.Violations[:min(1, len(report.Violations))])
	}
	siblings, lww := report.Workloads[0], report.Workloads[1]
	t.Attr("set_adds_under_partitions", fmt.Sprintf("%d partitions in %v; siblings: %d of %d acknowledged, none lost; last write wins: %d of %d acknowledged, %d lost (%d %%)",
		cuts, length, siblings.Acknowledged, siblings.Writes, lww.Acknowledged, lww.Writes, lww.Lost, 100*lww.Lost/lww.Acknowledged))
	if cuts < 3 || siblings.Acknowledged < siblings.Writes/2 || lww.Lost == 0 {
		t.Error("there were too few partitions or acknowledged adds, or last-write-wins lost nothing, so the test proves little")
	}
	keys, afterRead := acknowledgedWrites(t, history, siblings.Name)
	if afterRead < siblings.Acknowledged/2 || afterRead < 200 {
		t.Errorf("only %d of %d acknowledged adds followed a successful read, so the test proves little", afterRead, siblings.Acknowledged)
	}
	e2e.Eventually(t, e2e.ShortTimeout, "the replicas are in sync", func() error {
		for key := range keys {
			if err := nodes[0].Explain(t, report.Info.Buckets[0], key).CheckInSync(); err != nil {
				return fmt.Errorf("%s: %w", key, err)
			}
		}
		return nil
	})
}

// acknowledgedWrites returns the keys of a workload that have an acknowledged write in a history of "cartwheel check", and
// how many of those writes had the context of a read.
func acknowledgedWrites(t *testing.T, history, workload string) (keys map[string]bool, afterRead int) {
	t.Helper()
	keys = map[string]bool{}
	for op, err := range check.ReadHistory(history) {
		if err != nil {
			t.Fatal(err)
		}
		if op.Workload == workload && op.Type == "write" && op.Outcome == "ok" {
			keys[op.Key] = true
			if op.Context != "" {
				afterRead++
			}
		}
	}
	return keys, afterRead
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
