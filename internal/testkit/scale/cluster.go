package scale

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"cartwheel/internal/testkit/memnet"
	"cartwheel/node"
	"cartwheel/storage"
)

const (
	// linkDelay is the one-way delay between two hosts.
	linkDelay = 250 * time.Microsecond
	// seedCount is the number of nodes whose addresses are in --join.
	seedCount = 3
	// reapAfter is the shortest --reap-after with which a node looks for tombstones at the default interval.
	reapAfter = 20 * time.Second
	// waitTimeout limits the virtual time that the cluster may take to reach an expected state.
	waitTimeout = 5 * time.Minute
)

// Cluster is a set of nodes on one in-memory network. It must be used inside a testing/synctest bubble.
type Cluster struct {
	t          *testing.T
	partitions int
	keys       int // the number of keys that Load has written
	dir        string
	net        *memnet.Net
	meter      *meter
	http       *http.Client

	nodes []*node.Node // the nodes that are running
	stops []func()     // by node; each function returns when its node has exited
}

// NewCluster returns a cluster without nodes. If partitions is 0, the cluster gets the default number of partitions.
// The nodes stop at the end of the test.
func NewCluster(t *testing.T, partitions int) *Cluster {
	c := &Cluster{
		t: t, partitions: partitions, dir: t.TempDir(),
		net: memnet.New(memnet.Config{Link: memnet.Link{Delay: linkDelay}}), meter: &meter{sent: map[source]Traffic{}},
	}
	client := c.net.Host("10.1.0.1")
	c.http = &http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return client.Dial(ctx, addr) },
	}}
	t.Cleanup(func() {
		c.http.CloseIdleConnections()
		// Without a network, the nodes do not spend time on telling each other that they leave.
		var stopping sync.WaitGroup
		for i, stop := range c.stops {
			c.net.Crash(hostName(i))
			stopping.Go(stop)
		}
		stopping.Wait()
		time.Sleep(time.Minute) // memberlist's goroutines exit after their timers have fired.
	})
	return c
}

func hostName(i int) string { return fmt.Sprintf("10.0.%d.%d", i/250, i%250+1) }

// startNode starts another node with the given value of --expect. The node has small caches and memtables, and
// reaps tombstones early.
func (c *Cluster) startNode(expect int) {
	i := len(c.nodes)
	name, host := fmt.Sprintf("n%d", i+1), hostName(i)
	cfg := node.Config{
		Name: name, DataDir: filepath.Join(c.dir, name), HTTP: host + ":80", Peer: host + ":7000", Insecure: true,
		Expect: expect, Partitions: c.partitions, Memory: 512 << 20, ReapAfter: reapAfter, Network: meteredHost{c.net.Host(host), c.meter},
		Storage: storage.Config{MemTableBytes: 1 << 20, CacheBytes: 1 << 20, DigestBytes: 1 << 20},
	}
	for seed := range seedCount {
		cfg.Join = append(cfg.Join, hostName(seed)+":7000")
	}
	n, err := node.New(cfg)
	if err != nil {
		c.t.Fatalf("start %s: %v", name, err)
	}
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	c.nodes, c.stops = append(c.nodes, n), append(c.stops, func() {
		stop()
		running.Wait()
	})
	running.Go(func() {
		if err := n.Run(ctx); ctx.Err() == nil {
			c.t.Errorf("%s has exited: %v", name, err)
		}
	})
}

// waitUntilAll waits until ok is true for all nodes at once. what describes the condition.
func (c *Cluster) waitUntilAll(what string, ok func(*node.Node) bool) {
	for limit := time.Now().Add(waitTimeout); slices.ContainsFunc(c.nodes, func(n *node.Node) bool { return !ok(n) }); {
		if time.Now().After(limit) {
			c.t.Fatalf("timed out after %v while waiting until %s", waitTimeout, what)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// waitUntilSettled waits until every node has a ring of all nodes, with no change in progress and all members up.
func (c *Cluster) waitUntilSettled() {
	c.waitUntilAll("all nodes are members and up", func(n *node.Node) bool {
		v := n.View()
		return n.Ready() == nil && v.Ring.Settled() && len(v.Alive) == len(c.nodes) && !slices.Contains(v.Alive, false)
	})
}

// open sends a request to the first node, and returns the body of the response. It fails the test unless the
// request succeeds.
func (c *Cluster) open(method, path, body string) io.ReadCloser {
	req, err := http.NewRequest(method, "http://"+hostName(0)+path, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.http.Do(req)
	if err != nil {
		c.t.Fatal(err)
	}
	if resp.StatusCode >= 300 {
		c.t.Fatalf("%s %s: %s: %s", method, path, resp.Status, c.readAll(resp.Body))
	}
	return resp.Body
}

func (c *Cluster) readAll(body io.ReadCloser) string {
	defer body.Close()
	b, err := io.ReadAll(body)
	if err != nil {
		c.t.Fatal(err)
	}
	return string(b)
}

// request is like open, but returns the whole body.
func (c *Cluster) request(method, path, body string) string {
	return c.readAll(c.open(method, path, body))
}

// measure returns the cost of everything that the cluster does while run is running.
func (c *Cluster) measure(name string, run func()) Result {
	runtime.GC() // Earlier garbage must not count.
	c.meter.reset()
	start, cpu := time.Now(), c.cpuTime()
	run()
	sent, connections := c.meter.reset()
	r := Result{
		Name: name, Elapsed: time.Since(start), CPU: c.cpuTime() - cpu, Sent: map[Class]Traffic{}, nodes: len(c.nodes),
		Connections: 2 * float64(connections) / float64(len(c.nodes)), Unit: "cluster", Units: 1,
	}
	byHost := map[string]Traffic{}
	for s, t := range sent {
		r.Sent[s.class], byHost[s.host] = r.Sent[s.class].plus(t), byHost[s.host].plus(t)
		if byHost[s.host].Bytes > r.Busiest.Bytes {
			r.Busiest = byHost[s.host]
		}
	}
	return r
}

// cpuTime returns the CPU time that the process has used.
func (c *Cluster) cpuTime() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		c.t.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
