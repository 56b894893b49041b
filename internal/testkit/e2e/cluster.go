package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"cartwheel/client"
)

// Node is the configuration of one node, together with the process that was most recently started
// for it. Process is nil until the first Start.
type Node struct {
	*Process
	Name, Dir  string
	HTTP, Peer string   // host:port
	Lab        *Lab     // the lab whose binary the next Start runs
	Args       []string // the arguments of the binary
	Cgroup     string   // the directory of the cgroup to run in, or "" for the test's cgroup

	namespace string // the network namespace to run in, or "" for the lab's namespace
	env       []string
}

// StartCluster starts a new cluster of n nodes, named n1, n2 and so on. It waits until every node
// is ready and sees all members as up. The flags are passed to every node.
func (l *Lab) StartCluster(tb testing.TB, n int, flags ...string) []*Node {
	tb.Helper()
	return l.StartClusterWithBinary(tb, l, n, flags...)
}

// StartClusterWithBinary is like StartCluster, but the nodes run the binary of another lab, such as
// an earlier release.
func (l *Lab) StartClusterWithBinary(tb testing.TB, binaryLab *Lab, n int, flags ...string) []*Node {
	tb.Helper()
	dir := tb.TempDir()
	nodes := make([]*Node, n)
	for i := range nodes {
		args := append([]string{"--expect", strconv.Itoa(n)}, flags...)
		if i > 0 {
			args = append(args, "--join", nodes[0].Peer)
		}
		name := "n" + strconv.Itoa(i+1)
		nodes[i] = l.NewNode(tb, name, filepath.Join(dir, name), args...)
		nodes[i].Lab = binaryLab
		nodes[i].env = []string{fmt.Sprintf("CARTWHEEL_MEMORY=%.1f%%", 50/float64(n))}
	}
	Restart(tb, nodes, nodes...)
	return nodes
}

// NewNode allocates ports for a node and returns the node without starting it.
func (l *Lab) NewNode(tb testing.TB, name, dir string, flags ...string) *Node {
	tb.Helper()
	port := l.AllocatePorts(tb, 0, 1)
	n := &Node{Name: name, Dir: dir, HTTP: Addr(port), Peer: Addr(port + 1), Lab: l}
	n.Args = append([]string{"serve", "--name", name, "--data", dir, "--http", n.HTTP, "--peer", n.Peer}, flags...)
	return n
}

// Start starts a process for the node, and does not wait until it is ready. Start may be called
// again after the process has exited. The flags apply only to this start.
func (n *Node) Start(tb testing.TB, flags ...string) {
	tb.Helper()
	n.Process = n.Lab.Start(tb, Command{
		Args: append(n.Args[:len(n.Args):len(n.Args)], flags...), Env: n.env, Namespace: n.namespace, Cgroup: n.Cgroup,
	})
}

// AwaitReady waits until the node is ready to serve requests. The test fails if the node exits
// first.
func (n *Node) AwaitReady(tb testing.TB) {
	tb.Helper()
	Eventually(tb, ShortTimeout, n.Name+" is ready", func() error {
		if !n.Running() {
			tb.Fatalf("%s has exited:\n%s", n.Name, n.Stderr.String())
		}
		return n.CheckReady()
	})
}

// CheckReady returns an error unless the node's /readyz reports that it is ready.
func (n *Node) CheckReady() error {
	_, err := n.Lab.Get("http://" + n.HTTP + "/readyz")
	return err
}

// CountAlive returns the number of members that are up.
func CountAlive(members []client.Member) (alive int) {
	for _, m := range members {
		if m.Alive {
			alive++
		}
	}
	return alive
}

// ClusterView returns the node's view of the cluster, from GET /cluster.
func (n *Node) ClusterView(tb testing.TB) (v client.Cluster) {
	tb.Helper()
	n.GetJSON(tb, "/cluster", &v)
	return v
}

// AwaitAlive waits until the node sees exactly count members as up, including itself.
func (n *Node) AwaitAlive(tb testing.TB, count int) {
	tb.Helper()
	Eventually(tb, ShortTimeout, fmt.Sprintf("%s sees %d members", n.Name, count), func() error {
		if v := n.ClusterView(tb); CountAlive(v.Members) != count {
			return fmt.Errorf("its view is %+v", v)
		}
		return nil
	})
}

// GetJSON sends a GET request for the path to the node and decodes the response into v. The test
// fails on any error.
func (n *Node) GetJSON(tb testing.TB, path string, v any) {
	tb.Helper()
	body, err := n.Lab.Get("http://" + n.HTTP + path)
	if err == nil {
		err = json.Unmarshal(body, v)
	}
	if err != nil {
		tb.Fatalf("%s: read %s: %v", n.Name, path, err)
	}
}

// Metric returns the current value of one of the node's metrics. The name includes the labels,
// exactly as /metrics prints them. The test fails if the metric does not exist.
func (n *Node) Metric(tb testing.TB, name string) float64 {
	tb.Helper()
	return n.Metrics(tb, name)[0]
}

// Metrics is like Metric, but reads several metrics with one request.
func (n *Node) Metrics(tb testing.TB, names ...string) (values []float64) {
	tb.Helper()
	body, err := n.Lab.Get("http://" + n.HTTP + "/metrics")
	if err != nil {
		tb.Fatalf("%s: %v", n.Name, err)
	}
	for _, name := range names {
		values = append(values, n.parseMetric(tb, string(body), name))
	}
	return values
}

// ExpectIngested checks that the node's process has written at least so many records as tables. A
// copy succeeds just as well with merges, so its other checks cannot tell which path it has tested.
func (n *Node) ExpectIngested(tb testing.TB, records int) {
	tb.Helper()
	canIngest := n.Metric(tb, "cartwheel_storage_unpatched") == 0
	if got := n.Metric(tb, "cartwheel_storage_ingested_records_total"); canIngest && got < float64(records) {
		tb.Errorf("%s has ingested %v records, want at least %d", n.Name, got, records)
	}
}

func (n *Node) parseMetric(tb testing.TB, page, name string) float64 {
	tb.Helper()
	for line := range strings.Lines(page) {
		if value, ok := strings.CutPrefix(line, name+" "); ok {
			v, err := strconv.ParseFloat(strings.TrimSpace(value), 64)
			if err != nil {
				tb.Fatalf("%s: metric %s: %v", n.Name, name, err)
			}
			return v
		}
	}
	tb.Fatalf("%s has no metric %s", n.Name, name)
	return 0
}

// MustPut stores a small value at the path, and fails the test unless the write succeeds.
func (n *Node) MustPut(tb testing.TB, path string) {
	tb.Helper()
	req, err := http.NewRequest(http.MethodPut, "http://"+n.HTTP+path, strings.NewReader("v"))
	if err != nil {
		tb.Fatal(err)
	}
	req.Header.Set("Content-Type", "text/plain")
	resp, err := n.Lab.HTTP.Do(req)
	if err != nil {
		tb.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusNoContent {
		tb.Fatalf("put %s: status %d", path, resp.StatusCode)
	}
}

// Get sends a GET request and returns the response body. Any status other than 200 is an error.
func (l *Lab) Get(url string) ([]byte, error) {
	resp, err := l.HTTP.Get(url)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", url, err)
	}
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s returned status %d: %s", url, resp.StatusCode, body)
	}
	return body, nil
}

// NodeIndex returns 0 for "n1", 1 for "n2", and so on.
func NodeIndex(tb testing.TB, name string) int {
	tb.Helper()
	n, err := strconv.Atoi(name[1:])
	if err != nil {
		tb.Fatal(err)
	}
	return n - 1
}
