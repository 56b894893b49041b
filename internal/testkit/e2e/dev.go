package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"syscall"
	"testing"
	"time"
)

// Dev is a running "cartwheel dev" command. It is killed at the end of the test, and the test fails
// if one of its nodes outlives it.
type Dev struct {
	*Process
	Port    int    // the HTTP port of the first node
	TempDir string // the directory in which the command creates its temporary data directory

	lab       *Lab
	startedAt time.Time
}

// ChaosOffset is the port of the fault injection API, relative to the first node's HTTP port.
const ChaosOffset = 9

// DevPortOffsets returns the HTTP and peer ports that "cartwheel dev" uses for the given number of
// nodes, relative to the first node's HTTP port.
func DevPortOffsets(nodes int) (offsets []int) {
	for i := range nodes {
		offsets = append(offsets, 10*i, 10*i+1)
	}
	return offsets
}

// AllocateDevPorts allocates the ports for a "cartwheel dev" with the given number of nodes, and
// returns the first port. The allocation includes the port at ChaosOffset, on which the command
// listens even without --chaos.
func (l *Lab) AllocateDevPorts(tb testing.TB, nodes int) int {
	tb.Helper()
	return l.AllocatePorts(tb, append(DevPortOffsets(nodes), ChaosOffset)...)
}

// StartDev starts "cartwheel dev" with ports for three nodes. It does not wait until the nodes are
// ready.
func (l *Lab) StartDev(tb testing.TB, flags ...string) *Dev {
	tb.Helper()
	return l.StartDevAt(tb, l.AllocateDevPorts(tb, 3), flags...)
}

// StartDevAt is like StartDev, but uses ports that the caller has allocated. The port is the first
// node's HTTP port.
func (l *Lab) StartDevAt(tb testing.TB, port int, flags ...string) *Dev {
	tb.Helper()
	d := &Dev{Port: port, TempDir: tb.TempDir(), lab: l, startedAt: time.Now()}
	// Cleanups run in reverse order, so this one runs after the cleanup of Start has killed the
	// process.
	tb.Cleanup(func() { d.AwaitExit(tb) })
	d.Process = l.Start(tb, Command{
		Args: append([]string{"dev", "--port", strconv.Itoa(port)}, flags...), Env: []string{"TMPDIR=" + d.TempDir},
	})
	return d
}

// StartChaosDev starts "cartwheel dev --chaos" with the given number of nodes, and waits until they
// are ready.
func (l *Lab) StartChaosDev(tb testing.TB, nodes int, flags ...string) *Dev {
	tb.Helper()
	d := l.StartDevAt(tb, l.AllocateDevPorts(tb, nodes), append([]string{"--chaos", "--nodes", strconv.Itoa(nodes)}, flags...)...)
	d.awaitReadyLine(tb)
	return d
}

// devNodeLine matches the line that "cartwheel dev" prints for each node. Its groups are the name,
// the URL and the process id.
var devNodeLine = regexp.MustCompile(`(?m)^(n\d)\s+(https?://127\.0\.0\.1:\d+)\s+pid=(\d+)$`)

// awaitReadyLine waits until "cartwheel dev" prints its "ready" line. The test fails if the command
// exits first, or after ShortTimeout.
func (d *Dev) awaitReadyLine(tb testing.TB) {
	tb.Helper()
	Eventually(tb, ShortTimeout, "dev is ready", func() error {
		if !d.Running() {
			tb.Fatalf("dev has exited:\n%s", d.Stderr.String())
		}
		return d.Stdout.CheckContains("\nready")
	})
}

// AwaitReady waits until the command reports that its three nodes are ready, and verifies this with
// each node. It returns how long the start took.
func (d *Dev) AwaitReady(tb testing.TB) time.Duration {
	tb.Helper()
	d.awaitReadyLine(tb)
	elapsed := time.Since(d.startedAt)
	lines := devNodeLine.FindAllStringSubmatch(d.Stdout.String(), -1)
	if len(lines) != 3 {
		tb.Fatalf("dev listed %d nodes, want 3:\n%s", len(lines), d.Stdout.String())
	}
	for i, line := range lines {
		if want := fmt.Sprintf("n%d http://%s", i+1, d.HTTPAddr(i)); line[1]+" "+line[2] != want {
			tb.Errorf("dev printed %q, want %s", line[0], want)
		}
		if _, err := d.lab.Get("http://" + d.HTTPAddr(i) + "/readyz"); err != nil {
			tb.Errorf("dev reported that it is ready, but a node is not: %v", err)
		}
	}
	return elapsed
}

// HTTPAddr returns the HTTP address (host:port) of node i, where the first node is 0.
func (d *Dev) HTTPAddr(i int) string { return Addr(d.Port + 10*i) }

// PIDs returns the process ids of the nodes that the command has printed so far.
func (d *Dev) PIDs() (pids []string) {
	for _, line := range devNodeLine.FindAllStringSubmatch(d.Stdout.String(), -1) {
		pids = append(pids, line[3])
	}
	return pids
}

// AwaitExit kills the command and waits until its nodes have exited. A node that keeps running fails the test and is killed.
func (d *Dev) AwaitExit(tb testing.TB) {
	tb.Helper()
	if d.Process == nil {
		return
	}
	d.Kill()
	deadline := time.Now().Add(ShortTimeout)
	for _, text := range d.PIDs() {
		pid, err := strconv.Atoi(text)
		if err != nil {
			tb.Fatal(err)
		}
		for IsProcessRunning(pid) && time.Now().Before(deadline) {
			// The test's context is already canceled during cleanup.
			Sleep(context.Background(), 20*time.Millisecond)
		}
		if IsProcessRunning(pid) {
			tb.Errorf("the node with pid %d outlives dev (killing it: %v)", pid, syscall.Kill(pid, syscall.SIGKILL))
		}
	}
}

// Chaos injects a fault, such as "kill" or "cut", through the API of "cartwheel dev --chaos". One
// name selects a node, and two names select the link from the first node to the second.
func (d *Dev) Chaos(operation string, names ...string) error {
	request := map[string]any{}
	switch len(names) {
	case 1:
		request["node"] = names[0]
	case 2:
		request["from"], request["to"] = names[0], names[1]
	}
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	resp, err := d.lab.HTTP.Post("http://"+Addr(d.Port+ChaosOffset)+"/chaos/"+operation, "application/json", bytes.NewReader(body))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if text, err := io.ReadAll(resp.Body); err != nil || resp.StatusCode != http.StatusOK {
		return fmt.Errorf("status %d: %s (%v)", resp.StatusCode, bytes.TrimSpace(text), err)
	}
	return nil
}
