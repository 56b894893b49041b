package restarts

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

// These are the default numbers of records for TestLoadWhileNodeIsKilled. CARTWHEEL_E2E_RECORDS
// overrides them.
const (
	loadRecords     = 10_000
	loadRecordsLong = 60_000
)

// TestLoadWhileNodeIsKilled runs "cartwheel load" while one of three nodes is killed and restarted.
// It then reads every record from every node with R=2. Finally it stops the other two nodes and
// reads from the restarted node alone, to show that read repair has delivered all missed writes.
func TestLoadWhileNodeIsKilled(t *testing.T) {
	total := loadRecords
	if longtest.Enabled() {
		total = loadRecordsLong
	}
	if v := os.Getenv("CARTWHEEL_E2E_RECORDS"); v != "" {
		n, err := strconv.Atoi(v)
		if err != nil || n < 1000 {
			t.Fatalf("CARTWHEEL_E2E_RECORDS=%q: give a number from 1000", v)
		}
		total = n
	}
	changed := total / 20 // records that are overwritten while the third node is down
	old, current := e2e.Records{Bucket: "load", Version: 1}, e2e.Records{Bucket: "load", Version: 2}
	nodes := lab.StartCluster(t, 3)
	third := nodes[2]

	// Anti-entropy could otherwise repair the restarted node before the reads do.
	pause := e2e.Command{Args: []string{"cluster", "pause", "--endpoint", "http://" + nodes[0].HTTP}}
	if p, code := lab.Run(t, e2e.ShortTimeout, pause); code != 0 {
		t.Fatalf("cluster pause: exit code %d:\n%s", code, p.Stderr.String())
	}

	runLoadCommand(t, nodes, writeRecordFile(t, old, 0, changed), changed)
	mainLoad := startLoadCommand(t, nodes, writeRecordFile(t, current, changed, total))
	awaitPuts(t, nodes, changed+(total-changed)/4)
	third.Kill()
	if !mainLoad.Running() {
		t.Fatal("the load ended before the node was killed: the test proves nothing, load more records")
	}
	runLoadCommand(t, nodes, writeRecordFile(t, current, 0, changed), changed, "--replace")
	awaitPuts(t, nodes[:2], (total-changed)/2)
	third.Start(t)
	third.AwaitReady(t)
	awaitLoadCommand(t, mainLoad, total-changed)
	for _, n := range nodes {
		n.AwaitAlive(t, len(nodes))
	}

	stale := countStaleReplicas(t, nodes[0], third.Name, current, total)
	if stale == 0 {
		t.Fatal("the restarted node has no stale replica, so the test proves nothing")
	}
	start := time.Now()
	var wg sync.WaitGroup
	for _, n := range nodes {
		wg.Go(func() { expectAllRecords(t, n, current, total, "?r=2") })
	}
	wg.Wait()
	t.Logf("%d reads at r=2: %v", len(nodes)*total, time.Since(start).Round(time.Millisecond))
	if t.Failed() {
		return
	}
	awaitReadRepairs(t, nodes)
	left := countStaleReplicas(t, nodes[0], third.Name, current, total)
	t.Logf("of %d sampled replicas on the restarted node, %d were stale before the reads and %d after them", sampleSize, stale, left)
	if left > stale/2 {
		t.Error("read repair fixed fewer than half of the stale replicas")
	}
	// The number of background read repairs is bounded, so a flood of reads may skip some. With
	// read_repair=before, no repair is skipped.
	expectAllRecords(t, third, current, total, "?r=2&read_repair=before")
	for _, n := range nodes[:2] {
		if code := n.Stop(t, syscall.SIGTERM); code != 0 {
			t.Errorf("%s stopped with exit code %d:\n%s", n.Name, code, n.Stderr.String())
		}
	}
	expectAllRecords(t, third, current, total, "?r=1")
	t.Attr("records_read_from_every_node", strconv.Itoa(total))
}

// writeRecordFile writes the records first to end-1 to an input file for "cartwheel load", and
// returns its path.
func writeRecordFile(t *testing.T, r e2e.Records, first, end int) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "records.ndjson")
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := r.WriteLines(f, first, end); err != nil {
		t.Fatal(err)
	}
	return path
}

func startLoadCommand(t *testing.T, nodes []*e2e.Node, file string, flags ...string) *e2e.Process {
	t.Helper()
	var endpoints []string
	for _, n := range nodes {
		endpoints = append(endpoints, "http://"+n.HTTP)
	}
	args := append([]string{"load", "load", file, "--endpoint", strings.Join(endpoints, ",")}, flags...)
	return lab.Start(t, e2e.Command{Args: args})
}

// awaitLoadCommand waits until "cartwheel load" exits, and checks that it has stored the wanted
// number of records without a failure.
func awaitLoadCommand(t *testing.T, p *e2e.Process, want int) {
	t.Helper()
	code := p.Wait(t, e2e.LongTimeout)
	if code != 0 {
		t.Fatalf("load: exit code %d:\n%s%s", code, p.Stdout.String(), p.Stderr.String())
	}
	if err := p.Stdout.CheckContains(fmt.Sprintf("stored %d, failed 0 ", want)); err != nil {
		t.Fatal(err)
	}
	t.Log(strings.TrimSpace(p.Stdout.String()))
}

func runLoadCommand(t *testing.T, nodes []*e2e.Node, file string, want int, flags ...string) {
	t.Helper()
	awaitLoadCommand(t, startLoadCommand(t, nodes, file, flags...), want)
}

// awaitPuts waits until the nodes together have coordinated at least the given number of writes.
func awaitPuts(t *testing.T, nodes []*e2e.Node, want int) {
	t.Helper()
	e2e.Eventually(t, e2e.LongTimeout, fmt.Sprintf("%d writes", want), func() error {
		puts := 0
		for _, n := range nodes {
			var s struct {
				Puts int `json:"node_puts_total"`
			}
			n.GetJSON(t, "/stats", &s)
			puts += s.Puts
		}
		if puts < want {
			return fmt.Errorf("%d so far", puts)
		}
		return nil
	})
}

// sampleSize is the number of keys whose replicas countStaleReplicas compares.
const sampleSize = 200

// countStaleReplicas compares a sample of the records on node n and on the named node. It returns
// how many of them differ or are missing on the named node.
func countStaleReplicas(t *testing.T, n *e2e.Node, name string, r e2e.Records, total int) (stale int) {
	t.Helper()
	for k := range sampleSize {
		i := k * total / sampleSize
		var e struct {
			Owners []struct{ Name, Digest, Error string }
		}
		n.GetJSON(t, "/cluster/explain?bucket="+url.QueryEscape(r.Bucket)+"&key="+url.QueryEscape(r.Key(i)), &e)
		digests := map[string]string{}
		for _, o := range e.Owners {
			if o.Error != "" {
				t.Fatalf("explain %s: %s: %s", r.Key(i), o.Name, o.Error)
			}
			digests[o.Name] = o.Digest
		}
		if digests[name] != digests[n.Name] {
			stale++
		}
	}
	return stale
}

// expectAllRecords reads the records 0 to total-1 from a node, and fails the test unless each has
// the right value and no siblings.
func expectAllRecords(t *testing.T, n *e2e.Node, r e2e.Records, total int, query string) {
	t.Helper()
	all := make([]int, total)
	for i := range all {
		all[i] = i
	}
	if wrong := countBadRecords(t, n, r, all, query); wrong > 0 {
		t.Errorf("%d of %d records are missing or wrong at %s with %s", wrong, total, n.Name, query)
	}
}

// awaitReadRepairs waits until the nodes' read repair counters stop changing. The test fails if
// there was no read repair.
func awaitReadRepairs(t *testing.T, nodes []*e2e.Node) {
	t.Helper()
	last, unchanged := -1.0, 0
	e2e.Eventually(t, e2e.LongTimeout, "read repair finishes", func() error {
		sum := 0.0
		for _, n := range nodes {
			sum += n.Metric(t, "cartwheel_read_repairs_total") + n.Metric(t, "cartwheel_requests_in_flight")
		}
		if sum == last {
			unchanged++
		} else {
			last, unchanged = sum, 0
		}
		if unchanged < 10 {
			return fmt.Errorf("%.0f repairs", sum)
		}
		return nil
	})
	t.Logf("%.0f repairs", last)
	if last == 0 {
		t.Error("there was no read repair")
	}
}
