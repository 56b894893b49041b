package coldreads

import (
	"cmp"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/testdisk"
)

const (
	maxReads = 32 // the store's limit for up to four cores
	samples  = 100

	// The file system reads inodes, and loads its bitmaps at a random time after it was mounted.
	metadataReads = 24
)

// coldNode has samples*stride keys. The stride keeps the sampled records apart, so that they share
// no read.
type coldNode struct {
	valueBytes, stride int
	cores              int // 2 by default

	node   *e2e.Node
	disk   *testdisk.Disk
	client *http.Client
}

func TestColdTables(t *testing.T)    { testColdReads(t, &coldNode{valueBytes: 1 << 10, stride: 100}) }
func TestColdBlobFiles(t *testing.T) { testColdReads(t, &coldNode{valueBytes: 100 << 10, stride: 3}) }

func testColdReads(t *testing.T, n *coldNode) {
	t.Parallel()
	n.create(t)

	n.checkReadsPerGet(t)
	n.checkReadsInFlight(t, http.MethodGet)
	n.checkReadsInFlight(t, http.MethodPut)
}

// create starts the node on a new disk, and writes its keys.
func (n *coldNode) create(t *testing.T) {
	n.disk = testdisk.New(t, testdisk.Config{})
	n.node = lab.NewNode(t, "n1", filepath.Join(n.disk.Dir, "data"), "--expect", "1")
	n.client = &http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: samples}}
	t.Cleanup(n.client.CloseIdleConnections)

	n.start(t)
	if strings.Contains(n.node.Stderr.String(), "built without the Badger patches") {
		t.Skip("this test needs the Badger patch load-pages; make e2e runs it with the patches")
	}
	for sample := range samples {
		var writes sync.WaitGroup
		for i := range n.stride {
			writes.Go(func() { n.request(t, http.MethodPut, sample*n.stride+i) })
		}
		writes.Wait()
	}
}

func (n *coldNode) start(t *testing.T) {
	n.client.CloseIdleConnections()
	n.node.Process = lab.Start(t, e2e.Command{Args: n.node.Args, Env: []string{fmt.Sprint("GOMAXPROCS=", cmp.Or(n.cores, 2))}, Cgroup: n.node.Cgroup})
	n.node.AwaitReady(t)
	n.disk.ResetCounts(t)
}

func (n *coldNode) reboot(t *testing.T) {
	n.client.CloseIdleConnections()
	n.node.Stop(t, syscall.SIGTERM)
	n.disk.Remount(t)
	n.start(t)
}

func (n *coldNode) send(method string, key int) (e2e.Response, error) {
	body := ""
	if method == http.MethodPut {
		body = strings.Repeat("v", n.valueBytes)
	}
	return e2e.Object{Bucket: "b", Key: fmt.Sprint(key), Client: n.client}.Do(n.node, method, "", "", body)
}

func (n *coldNode) request(t *testing.T, method string, key int) {
	e2e.Eventually(t, e2e.ShortTimeout, fmt.Sprintf("the %s of key %d succeeds", method, key), func() error {
		response, err := n.send(method, key)
		if err == nil && response.Status >= http.StatusMultipleChoices {
			return fmt.Errorf("status %d: %s", response.Status, response.FirstLine())
		}
		return err
	})
}

func (n *coldNode) checkReadsPerGet(t *testing.T) {
	n.reboot(t)
	for sample := range samples {
		n.request(t, http.MethodGet, sample*n.stride)
	}

	// The start has read some blocks already.
	reads := n.disk.Counts(t).Reads
	t.Logf("%d GETs took %d reads", samples, reads)
	if reads < samples*7/10 || reads > samples+metadataReads {
		t.Error("want about one read per GET")
	}
}

// checkReadsInFlight takes all slots with reads that the disk does not complete. A record in the
// page cache must stay readable meanwhile.
func (n *coldNode) checkReadsInFlight(t *testing.T, method string) {
	const warmKey = 1
	n.reboot(t)
	n.request(t, http.MethodGet, warmKey)
	n.node.Stop(t, syscall.SIGTERM) // The record leaves the store's own cache.
	n.start(t)

	// These reads load the inodes, and show the store that its data is cold.
	for sample := range samples {
		n.request(t, http.MethodGet, sample*n.stride+2)
	}

	var requests sync.WaitGroup
	defer requests.Wait()
	n.disk.Pause(t)
	defer n.disk.Resume(t)
	for sample := range samples {
		requests.Go(func() { n.request(t, method, sample*n.stride) })
	}

	e2e.Eventually(t, e2e.ShortTimeout, "the reads overlap", func() error {
		if counts := n.disk.Counts(t); counts.ReadsInFlight < maxReads*3/4 {
			return fmt.Errorf("the counts are %+v", counts)
		}
		return nil
	})
	n.request(t, http.MethodGet, warmKey)

	<-time.After(200 * time.Millisecond) // Reads beyond the limit would arrive now.
	inFlight := n.disk.Counts(t).MaxReadsInFlight
	t.Logf("%d %ss had up to %d reads in flight", samples, method, inFlight)
	if inFlight > maxReads+metadataReads {
		t.Errorf("want about %d", maxReads)
	}
}
