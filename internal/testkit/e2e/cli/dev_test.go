package cli

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
)

// TestDevKeepsDataAcrossRestarts starts a local cluster, stops it, and starts it again on the same
// data.
func TestDevKeepsDataAcrossRestarts(t *testing.T) {
	t.Parallel()
	data := filepath.Join(t.TempDir(), "data")
	port := lab.AllocateDevPorts(t, 3)
	d := lab.StartDevAt(t, port, "--data", data)
	t.Attr("dev_ready_after", d.AwaitReady(t).Round(10*time.Millisecond).String())
	e2e.CheckIdleMemory(t, d.PIDs())
	endpoint := "http://" + d.HTTPAddr(1)
	if p, code := lab.Run(t, e2e.ShortTimeout, e2e.Command{Args: []string{"put", "b", "k", "kept", "--endpoint", endpoint}}); code != 0 {
		t.Fatalf("put: %d: %s", code, p.Stderr.String())
	}
	if code := d.Stop(t, os.Interrupt); code != 0 {
		t.Errorf("SIGINT: exit code %d:\n%s", code, d.Stderr.String())
	}
	d.AwaitExit(t)
	if names := e2e.ReadDir(t, data); !slices.Equal(names, []string{"n1", "n2", "n3"}) {
		t.Errorf("the data directory has %v", names)
	}

	d = lab.StartDevAt(t, port, "--data", data)
	d.AwaitReady(t)
	p, code := lab.Run(t, e2e.ShortTimeout, e2e.Command{Args: []string{"get", "b", "k", "--endpoint", "http://" + d.HTTPAddr(2)}})
	if code != 0 || !strings.Contains(p.Stdout.String(), "kept") {
		t.Errorf("after the second start: get: %d: %s%s", code, p.Stdout.String(), p.Stderr.String())
	}
	if code := d.Stop(t, syscall.SIGTERM); code != 0 {
		t.Errorf("SIGTERM: exit code %d:\n%s", code, d.Stderr.String())
	}
}

func TestDevFailsCleanlyIfPortIsTaken(t *testing.T) {
	t.Parallel()
	for _, offset := range e2e.DevPortOffsets(3) {
		port := lab.AllocateDevPorts(t, 3)
		l, err := net.Listen("tcp", e2e.Addr(port+offset))
		if err != nil {
			t.Fatal(err)
		}
		lab.ExpectError(t, e2e.Command{Args: []string{"dev", "--port", strconv.Itoa(port)}}, 1, strconv.Itoa(port+offset))
		l.Close()
		for _, pid := range lab.RunningPIDs() {
			// The process may belong to another test, and may have exited.
			line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
			if slices.ContainsFunc(e2e.DevPortOffsets(3), func(o int) bool { return strings.Contains(string(line), e2e.Addr(port+o)) }) {
				t.Errorf("process %d is left: %q", pid, line)
			}
		}
	}
}

// When one node is killed, dev must report it, and the other nodes must keep serving. Because
// --data is not given, dev must remove its data directory when it exits.
func TestDevSurvivesKilledNode(t *testing.T) {
	t.Parallel()
	d := lab.StartDev(t)
	d.AwaitReady(t)
	if made := e2e.ReadDir(t, d.TempDir); len(made) != 1 {
		t.Errorf("want one temporary data directory, found %v", made)
	}
	killed := d.PIDs()[1]
	pid, err := strconv.Atoi(killed)
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	e2e.Eventually(t, e2e.ShortTimeout, "dev reports the killed node", func() error { return d.Stdout.CheckContains("n2 pid=" + killed + " died") })
	for _, i := range []int{0, 2} {
		args := []string{"put", "b", "k" + strconv.Itoa(i), "v", "--endpoint", "http://" + d.HTTPAddr(i)}
		if p, code := lab.Run(t, e2e.ShortTimeout, e2e.Command{Args: args}); code != 0 {
			t.Errorf("put at n%d: %d: %s", i+1, code, p.Stderr.String())
		}
	}
	if !d.Running() {
		t.Error("dev has exited")
	}
	if code := d.Stop(t, os.Interrupt); code != 0 {
		t.Errorf("exit code %d:\n%s", code, d.Stderr.String())
	}
	if left := e2e.ReadDir(t, d.TempDir); len(left) != 0 {
		t.Errorf("the temporary data directory was not removed: %v", left)
	}
}

func TestKillingDevStopsItsNodes(t *testing.T) {
	t.Parallel()
	d := lab.StartDev(t)
	d.AwaitReady(t)
	for _, text := range d.PIDs() {
		if pid, err := strconv.Atoi(text); err != nil || !e2e.IsProcessRunning(pid) {
			t.Fatalf("node %s is not running: %v", text, err)
		}
	}
	d.Kill()
	d.AwaitExit(t)
}

// The binary must report the version that it was built with, and must be built without cgo.
func TestVersionAndBuildFlags(t *testing.T) {
	t.Parallel()
	p, code := lab.Run(t, e2e.ShortTimeout, e2e.Command{Args: []string{"version"}})
	if code != 0 || !strings.Contains(p.Stdout.String(), "e2e") {
		t.Errorf("version: %d: %s", code, p.Stdout.String())
	}
	out, err := exec.Command("go", "version", "-m", lab.Binary).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "CGO_ENABLED=0") {
		t.Errorf("go version -m: %v: %s", err, out)
	}
}
