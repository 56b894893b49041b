package disks

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/testdisk"
)

// The tests in this file check that a faulty disk stops only the requests that need the disk. A
// thread that waits in a page fault would stop all requests at the next garbage collection.

// loneNode is a cluster of one node, so that no other node can respond in its place.
type loneNode struct {
	*cluster
	node         *e2e.Node
	disk         *testdisk.Disk
	cold, cached []key // in a table, and in memory
}

func startLoneNode(t *testing.T, cfg testdisk.Config, durability string) *loneNode {
	const keys = 10

	disk := testdisk.New(t, cfg)
	node := lab.NewNode(t, "n1", filepath.Join(disk.Dir, "data"),
		"--expect", "1", "--partitions", "16", "--memory", "512MiB", "--durability", durability)
	c := &cluster{nodes: []*e2e.Node{node}, disks: []*testdisk.Disk{disk}}

	c.start(t)
	c.skipUnlessPatched(t)
	c.fill(t, keys, "all")
	c.stop(t)
	c.start(t)
	c.fill(t, keys, "all")

	n := &loneNode{cluster: c, node: node, disk: disk}
	for i, k := range c.keys {
		switch isBlob := k%10 == 0; {
		case isBlob:
		case i < keys:
			n.cold = append(n.cold, k)
		default:
			n.cached = append(n.cached, k)
		}
	}
	return n
}

// onEachLoneNode runs a test on each file system, with both durabilities in the long form.
func onEachLoneNode(t *testing.T, latency time.Duration, test func(*testing.T, *loneNode)) {
	durabilities := map[testdisk.FileSystem][]string{
		testdisk.Ext4: longtest.Variants([]string{"os"}, "fsync"),
		testdisk.XFS:  longtest.Variants([]string{"fsync"}, "os"),
	}

	onEachFileSystem(t, func(t *testing.T, cfg testdisk.Config) {
		cfg.ErrorLatency = latency
		for _, durability := range durabilities[cfg.FileSystem] {
			t.Run(durability, func(t *testing.T) {
				t.Parallel()
				test(t, startLoneNode(t, cfg, durability))
			})
		}
	})
}

// expectResponsive forces garbage collections until isDone, and checks the node after each.
func (n *loneNode) expectResponsive(t *testing.T, isDone func() bool) {
	t.Helper()
	const minCollections = 3
	deadline := time.Now().Add(e2e.ShortTimeout)

	for collections := 0; collections < minCollections || !isDone(); collections++ {
		if time.Now().After(deadline) {
			t.Fatal("the node responds, but has not reacted to the fault")
		}
		e2e.Sleep(t.Context(), time.Second) // The collections should meet all stages of the fault.

		for _, path := range []string{"/debug/pprof/heap?gc=1", "/livez", "/readyz", "/metrics"} {
			_, err := lab.Get("http://" + n.node.HTTP + path)
			must(t, err)
		}
		for _, k := range n.cached {
			must(t, checkGet(n.node, k))
		}
		must(t, n.run(t, "status"))
	}
}

// expectAllKeys checks that the node resumes, and that its acknowledged writes survive a crash.
func (n *loneNode) expectAllKeys(t *testing.T) {
	t.Helper()
	n.awaitWrites(t)
	n.expectNothingDiscarded(t)

	n.kill()
	n.start(t)
	for _, k := range n.keys {
		n.awaitRightResponse(t, func() error { return checkGet(n.node, k) })
	}
}

// startLoad repeats a request in the background.
func startLoad(t *testing.T, send func() error) *e2e.Load {
	load := &e2e.Load{Clients: 2, Pause: 200 * time.Millisecond}
	load.Start(t, func(*http.Client, int, int) error {
		err := send()
		if errors.Is(err, errWrongResponse) {
			t.Error(err)
		}
		return err
	})
	return load
}

// putSmall writes a value that goes straight to the log, unlike a value in a blob file.
func (n *loneNode) putSmall() error {
	_, err := request{method: http.MethodPut, path: "/small", body: []byte("v"), want: http.StatusNoContent}.send(n.node)
	return err
}

func (n *loneNode) hasLoggedFailedRead() bool {
	return strings.Contains(n.node.Stderr.String(), "the disk has failed a read")
}

func TestNodeRespondsDuringReadErrors(t *testing.T) {
	t.Parallel()
	for _, latency := range longtest.Variants([]time.Duration{errorLatency}, 0, 5*time.Second) {
		t.Run(fmt.Sprint(latency), func(t *testing.T) { onEachLoneNode(t, latency, testReadErrors) })
	}
}

func testReadErrors(t *testing.T, n *loneNode) {
	must(t, n.putSmall())
	n.evictAndFailReads(t)
	e2e.Sleep(t.Context(), 2*time.Second) // The node forgets which pages were in memory.

	gets := startLoad(t, func() error { return checkGet(n.node, n.cold[0]) })
	lists := startLoad(t, func() error { return checkList(n.node, n.cold) })
	puts := startLoad(t, n.putSmall)
	n.expectResponsive(t, func() bool { return gets.Failed.Load() > 0 && n.hasLoggedFailedRead() })

	n.disk.Resume(t)
	gets.Stop()
	lists.Stop()
	puts.Stop()
	n.expectAllKeys(t)
}

// The node has just seen the table in memory, so its next read is a page fault. On a machine that
// needs over a second for the eviction, the read is an ordinary failed load.
func TestFailingPageFaultEnds(t *testing.T) {
	onEachLoneNode(t, errorLatency, func(t *testing.T, n *loneNode) {
		n.evict(t)                            // The next eviction then has nothing to sync.
		e2e.Sleep(t.Context(), 2*time.Second) // The node starts to remember pages with the next read.
		must(t, warmFile(findTables(t, n.node)[0]))
		must(t, checkGet(n.node, n.cold[0]))
		n.evictAndFailReads(t)

		// A fault that signals keep restarting can end by chance, but only after hundreds of reads.
		const maxFailedReads = 50
		if err := checkGet(n.node, n.cold[1]); err == nil || errors.Is(err, errWrongResponse) {
			t.Fatalf("the read of a cold key returned %v", err)
		}
		if failed := n.disk.Counts(t).Failed; failed > maxFailedReads {
			t.Fatalf("one request has caused %d failed reads", failed)
		}
		n.expectResponsive(t, n.hasLoggedFailedRead)

		n.disk.Resume(t)
		n.expectAllKeys(t)
	})
}

func TestNodeRespondsWhileDiskHangs(t *testing.T) {
	onEachLoneNode(t, 0, func(t *testing.T, n *loneNode) {
		must(t, n.putSmall())
		n.disk.Pause(t)
		e2e.Sleep(t.Context(), 7*time.Second) // ext4 starts to commit its journal, and then blocks writes.

		n.writeDuringHang(t, func() { n.disk.Resume(t) })
	})
}

func TestNodeRespondsWhileFileSystemIsFrozen(t *testing.T) {
	onEachLoneNode(t, 0, func(t *testing.T, n *loneNode) {
		n.writeDuringHang(t, n.disk.Freeze(t))
	})
}

func (n *loneNode) writeDuringHang(t *testing.T, resume func()) {
	end := time.Now()
	if longtest.Enabled() {
		end = end.Add(40 * time.Second) // A node becomes read-only after 30 seconds.
	}

	puts := startLoad(t, n.putSmall)
	n.expectResponsive(t, func() bool { return time.Now().After(end) })
	t.Attr("read-only", fmt.Sprint(n.node.Metric(t, "cartwheel_storage_fenced")))

	resume()
	puts.Stop()
	n.expectAllKeys(t)
}

// A commit overwrites the last page of the log without reading it.
func TestBadSectorAtTheEndOfTheLog(t *testing.T) {
	onEachLoneNode(t, errorLatency, func(t *testing.T, n *loneNode) {
		log := findFiles(t, n.node, "objects/*.mem")[0]
		content, err := os.ReadFile(log)
		must(t, err)

		// The last entry may end with zeros, but not with many.
		end := len(bytes.TrimRight(content, "\x00")) + 8
		n.disk.BreakSectors(t, log, int64(end), 1)
		n.evict(t)

		n.awaitWrites(t)
		n.evict(t)
		n.expectAllKeys(t)
	})
}
