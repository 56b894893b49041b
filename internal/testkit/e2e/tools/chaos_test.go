package tools

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
)

// chaosDev is a running "cartwheel dev --chaos" with three nodes.
type chaosDev struct{ *e2e.Dev }

func startChaos(t *testing.T) chaosDev {
	t.Helper()
	d := chaosDev{lab.StartDevAt(t, lab.AllocateDevPorts(t, 3), "--chaos")}
	d.AwaitReady(t)
	if err := d.Stdout.CheckContains("\nchaos  " + d.controlURL() + "\n"); err != nil {
		t.Fatal(err)
	}
	return d
}

func (d chaosDev) controlURL() string { return "http://" + e2e.Addr(d.Port+e2e.ChaosOffset) }

// runChaos runs "cartwheel chaos" with the space-separated arguments. The command must succeed and
// print nothing.
func (d chaosDev) runChaos(t *testing.T, command string) {
	t.Helper()
	args := append([]string{"chaos", "--chaos-url", d.controlURL()}, strings.Fields(command)...)
	if p, code := lab.Run(t, e2e.ShortTimeout, e2e.Command{Args: args}); code != 0 || p.Stdout.String() != "" {
		t.Fatalf("chaos %s: exit code %d: %s%s", command, code, p.Stdout.String(), p.Stderr.String())
	}
}

// chaosNode is the state of a node as the fault injection API reports it.
type chaosNode struct {
	Name, State string
	PID         int
}

func (d chaosDev) nodeStates(t *testing.T) []chaosNode {
	t.Helper()
	var s struct{ Nodes []chaosNode }
	body, err := lab.Get(d.controlURL() + "/chaos")
	if err == nil {
		err = json.Unmarshal(body, &s)
	}
	if err != nil || len(s.Nodes) != 3 {
		t.Fatalf("%v: %s", err, body)
	}
	return s.Nodes
}

// awaitAlive waits until node i sees exactly the named members as up.
func (d chaosDev) awaitAlive(t *testing.T, i int, want ...string) {
	t.Helper()
	e2e.Eventually(t, e2e.ShortTimeout, fmt.Sprintf("n%d sees %v", i+1, want), func() error {
		body, err := lab.Get("http://" + d.HTTPAddr(i) + "/cluster")
		if err != nil {
			return err
		}
		var v client.Cluster
		if err := json.Unmarshal(body, &v); err != nil {
			return err
		}
		alive := map[string]bool{}
		for _, m := range v.Members {
			if m.Alive {
				alive[m.Name] = true
			}
		}
		for _, name := range want {
			if !alive[name] {
				return fmt.Errorf("it sees %v", alive)
			}
		}
		if len(alive) != len(want) {
			return fmt.Errorf("it sees %v", alive)
		}
		return nil
	})
}

// put writes a key through node i, and returns an error unless the write succeeds.
func (d chaosDev) put(i int, key, query string) error {
	req, err := http.NewRequest(http.MethodPut, "http://"+d.HTTPAddr(i)+"/buckets/b/keys/"+key+"?"+query, strings.NewReader(key))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "text/plain")
	resp, err := lab.HTTP.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); err != nil || resp.StatusCode/100 != 2 {
		return fmt.Errorf("status %d: %s (%v)", resp.StatusCode, bytes.TrimSpace(body), err)
	}
	return nil
}

// checkHasKey returns an error unless a read with R=1 through node i finds the key. If the node is
// isolated, this checks its local replica.
func (d chaosDev) checkHasKey(i int, key string) error {
	_, err := lab.Get("http://" + d.HTTPAddr(i) + "/buckets/b/keys/" + key + "?r=1")
	return err
}

// expectPutAllFails checks that a write with w=all through node i fails.
func (d chaosDev) expectPutAllFails(t *testing.T, i int, key string) {
	t.Helper()
	if err := d.put(i, key, "w=all&timeout=1000"); err == nil || !strings.Contains(err.Error(), "status 50") {
		t.Errorf("w=all at n%d across a cut link: %v", i+1, err)
	}
}

// expectOwnPutAllFails is like expectPutAllFails, for a write that node i coordinates itself. While
// its disk is slow, the node forwards writes to another owner, which may reach all replicas.
func (d chaosDev) expectOwnPutAllFails(t *testing.T, i int, key string) {
	t.Helper()
	const forwardedPuts = "cartwheel_forwarded_puts_total"
	node := &e2e.Node{Name: fmt.Sprintf("n%d", i+1), HTTP: d.HTTPAddr(i), Lab: lab}

	var putErr error
	e2e.Eventually(t, e2e.ShortTimeout, node.Name+" coordinates a write", func() error {
		before := node.Metric(t, forwardedPuts)
		putErr = d.put(i, key, "w=all&timeout=1000")
		if node.Metric(t, forwardedPuts) > before {
			return errors.New("the node has forwarded the write")
		}
		return nil
	})

	if putErr == nil || !strings.Contains(putErr.Error(), "status 50") {
		t.Errorf("w=all at %s across a cut link: %v", node.Name, putErr)
	}
}

// awaitPutAll repeats a write with w=all through node i until it succeeds, which requires that the
// node reaches all other nodes.
func (d chaosDev) awaitPutAll(t *testing.T, i int, key string) {
	t.Helper()
	e2e.Eventually(t, e2e.ShortTimeout, fmt.Sprintf("w=all at n%d", i+1), func() error { return d.put(i, key, "w=all&timeout=1000") })
}

// TestChaosNodes kills, restarts, pauses and resumes nodes, and checks the state of their
// processes.
func TestChaosNodes(t *testing.T) {
	t.Parallel()
	d := startChaos(t)
	before := d.nodeStates(t)
	d.awaitPutAll(t, 0, "k")

	d.runChaos(t, "kill n2")
	if e2e.IsProcessRunning(before[1].PID) {
		t.Error("n2 is still running after it was killed")
	}
	d.runChaos(t, "pause n3")
	expectPaused(t, before[2].PID, true)
	d.awaitAlive(t, 0, "n1")
	now := d.nodeStates(t)
	if now[1] != (chaosNode{Name: "n2", State: "dead"}) || now[2] != (chaosNode{"n3", "paused", before[2].PID}) {
		t.Errorf("the fault injection API reports %+v", now)
	}
	if err := d.Stdout.CheckContains("n2 pid="); err == nil {
		t.Error("an injected kill is reported as an unexpected exit")
	}

	d.runChaos(t, "start n2")
	d.runChaos(t, "resume n3")
	expectPaused(t, before[2].PID, false)
	for i := range 3 {
		d.awaitAlive(t, i, "n1", "n2", "n3")
	}
	d.awaitPutAll(t, 1, "k2")
	if err := d.checkHasKey(1, "k"); err != nil {
		t.Errorf("n2 has lost its data: %v", err)
	}

	d.runChaos(t, "restart n1")
	after := d.nodeStates(t)
	if after[0].PID == before[0].PID || after[1].PID == before[1].PID || e2e.IsProcessRunning(before[0].PID) {
		t.Errorf("before %+v, after %+v", before, after)
	}
	d.runChaos(t, "pause n2") // The shutdown must also stop a paused node.
	if code := d.Stop(t, os.Interrupt); code != 0 {
		t.Errorf("exit code %d:\n%s", code, d.Stderr.String())
	}
	for _, n := range after {
		if e2e.IsProcessRunning(n.PID) {
			t.Errorf("%+v is still running", n)
		}
	}
}

// expectPaused checks in /proc whether the process is stopped by a signal. It does nothing on
// systems without /proc.
func expectPaused(t *testing.T, pid int, want bool) {
	t.Helper()
	if !e2e.HasProc() {
		return
	}
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		t.Fatal(err)
	}
	if _, state, _ := strings.Cut(string(stat), ") "); strings.HasPrefix(state, "T") != want {
		t.Errorf("process %d is in state %.1s", pid, state)
	}
}

func TestChaosPortTaken(t *testing.T) {
	t.Parallel()
	port := lab.AllocateDevPorts(t, 3)
	l, err := net.Listen("tcp", e2e.Addr(port+e2e.ChaosOffset))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	lab.ExpectError(t, e2e.Command{Args: []string{"dev", "--chaos", "--port", strconv.Itoa(port)}}, 1, strconv.Itoa(port+e2e.ChaosOffset))
}

// checkOneWayLink cuts all links except for the direction from n3 to n1, and checks that a write at
// n3 still reaches n1. Because no responses come back, n3 closes its connection after 2 s. If the
// machine is too busy to send the write in that time, the attempt is repeated.
func (d chaosDev) checkOneWayLink(t *testing.T) {
	t.Helper()
	var err error
	for try := range 10 {
		d.runChaos(t, "heal")
		d.awaitPutAll(t, 0, "a")
		d.awaitPutAll(t, 2, "a")
		d.runChaos(t, "cut n1 n2")
		d.runChaos(t, "cut n2 n3")
		d.runChaos(t, "cut n1 n3 --one-way")
		key := fmt.Sprintf("from-n3-%d", try)
		if err := d.put(2, key, "w=1"); err != nil {
			t.Errorf("w=1 at n3: %v", err)
		}
		for range 50 { // Poll for one second.
			if err = d.checkHasKey(0, key); err == nil {
				return
			}
			e2e.Sleep(t.Context(), 20*time.Millisecond)
		}
	}
	t.Fatalf("the write at n3 did not reach n1: %v", err)
}

// TestChaosLinks cuts links between nodes, and checks which requests still succeed.
func TestChaosLinks(t *testing.T) {
	t.Parallel()
	d := startChaos(t)
	d.awaitPutAll(t, 0, "k")

	// With one link cut in both directions, only the node that is on neither end reaches all
	// replicas.
	d.runChaos(t, "cut n1 n3")
	d.expectOwnPutAllFails(t, 0, "a")
	d.expectOwnPutAllFails(t, 2, "a")
	d.awaitPutAll(t, 1, "a")
	d.checkOneWayLink(t)
	if err := d.put(0, "from-n1", "w=1"); err != nil {
		t.Errorf("w=1 at n1: %v", err)
	}
	d.expectPutAllFails(t, 0, "b")
	d.expectPutAllFails(t, 2, "b")

	// Gossip packets are dropped too, so each node sees only itself as up.
	for i, self := range []string{"n1", "n2", "n3"} {
		d.awaitAlive(t, i, self)
	}
	if err := d.checkHasKey(2, "from-n1"); err == nil || !strings.Contains(err.Error(), "404") {
		t.Errorf("the write at n1 reached n3 through a cut link: %v", err)
	}
	d.runChaos(t, "restart n2") // The links stay cut across a restart.
	e2e.Eventually(t, e2e.ShortTimeout, "n2 responds", func() error { _, err := lab.Get("http://" + d.HTTPAddr(1) + "/ping"); return err })
	d.expectPutAllFails(t, 0, "b")
	d.awaitAlive(t, 0, "n1")
	d.runChaos(t, "heal")
	for i := range 3 {
		d.awaitAlive(t, i, "n1", "n2", "n3")
		d.awaitPutAll(t, i, "b")
	}
	if code := d.Stop(t, syscall.SIGTERM); code != 0 {
		t.Errorf("exit code %d:\n%s", code, d.Stderr.String())
	}
}
