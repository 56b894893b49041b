package compat

import (
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"cartwheel/internal/testkit/e2e"
)

const (
	callsPage    = "docs/operate/security.md"
	upgradeGuide = "docs/operate/upgrades.md"
)

var (
	listedCall = regexp.MustCompile("`(\\w+)`")
	newCalls   = regexp.MustCompile(`\(new in (\d+\.\d+\.\d+)\)`)
	tracedCall = regexp.MustCompile(`(?m)^\d+ +(\w+)\(`)
	// strace prints the number of a call that it does not know. No real call has such a long number.
	invalidCall = regexp.MustCompile(`^syscall_0x\w{4,}$`)
)

// readListedCalls maps each call in the manual to the version that has introduced it, or to "".
// The purpose of a row ends in "(new in VERSION)" for as long as that version is the current one.
func readListedCalls(t *testing.T) map[string]string {
	versions := map[string]string{}
	for line := range strings.Lines(lab.ReadSection(t, callsPage, "System calls")) {
		cells := strings.Split(line, "|")
		if len(cells) != 4 {
			continue
		}

		version := ""
		if match := newCalls.FindStringSubmatch(cells[1]); match != nil {
			version = match[1]
		}

		for _, call := range e2e.Submatches(listedCall, cells[2]) {
			versions[call] = version
		}
	}
	return versions
}

func TestUpgradeGuideNamesNewSystemCalls(t *testing.T) {
	guide := lab.ReadFile(t, upgradeGuide)
	targets := e2e.Submatches(regexp.MustCompile(`Upgrade from .* to (\d+\.\d+\.\d+)`), guide)
	if len(targets) == 0 {
		t.Fatalf("%s does not name its version", upgradeGuide)
	}

	for call, version := range readListedCalls(t) {
		if version == targets[0] && !strings.Contains(guide, "`"+call+"`") {
			t.Errorf("%s does not name %s, which is new in %s", upgradeGuide, call, version)
		}
	}
}

// The manual also lists rare calls, such as those of the runtime, so a listed call need not occur.
func TestManualListsTheSystemCallsOfANode(t *testing.T) {
	requireTracing(t)
	dir := t.TempDir()
	traced := traceLifeOfNode(t, dir)
	t.Logf("the node has called %v", traced)

	listed := readListedCalls(t)
	for _, call := range traced {
		if _, isListed := listed[call]; !isListed {
			t.Errorf("the node calls %s: add the call to %s in a row marked \"(new in VERSION)\", and to %s and the changelog",
				call, callsPage, upgradeGuide)
		}
	}

	expected := []string{"execve", "accept4", "connect", "fdatasync", "timer_create", "mincore", "openat2", "exit_group"}
	if isInMemory(t, dir) {
		t.Attr("cold_reads", "not traced, because the temporary directory is a tmpfs")
	} else {
		expected = append(expected, "preadv")
	}
	for _, call := range expected {
		if !slices.Contains(traced, call) {
			t.Errorf("the trace lacks %s, so the test has missed a part of the node's work", call)
		}
	}
}

func requireTracing(t *testing.T) {
	if runtime.GOARCH != "amd64" && runtime.GOARCH != "arm64" {
		t.Skip("the manual lists the system calls only for amd64 and arm64")
	}

	e2e.RequireTools(t, "strace")
	if output, err := exec.Command("strace", "-o", os.DevNull, "true").CombinedOutput(); err != nil {
		t.Skipf("needs permission to trace a process: %v: %s", err, output)
	}
}

// traceLifeOfNode returns the sorted system calls of one member of a cluster of two.
func traceLifeOfNode(t *testing.T, dir string) []string {
	peer := lab.NewNode(t, "n1", t.TempDir(), "--expect", "2", "--n", "2", "--partitions", "8")
	peer.Start(t)
	n := &tracedNode{Node: lab.NewNode(t, "n2", dir, "--expect", "2", "--n", "2", "--partitions", "8", "--join", peer.Peer,
		"--audit-log", filepath.Join(t.TempDir(), "audit.log"))}

	n.start(t)
	n.useKeys(t, http.MethodPut)
	n.stop(t, syscall.SIGKILL)

	evictFiles(t, dir)
	n.start(t) // This start replays the log, and flushes it to a table.
	n.Signal(syscall.SIGHUP)
	n.useKeys(t, http.MethodGet)
	for _, path := range []string{"/v1/buckets/b/keys", "/cluster", "/metrics", "/ui/", "/debug/pprof/profile?seconds=1"} {
		n.fetch(t, path)
	}
	n.useKeys(t, http.MethodDelete)
	n.stop(t, syscall.SIGTERM)

	slices.Sort(n.calls)
	return slices.DeleteFunc(slices.Compact(n.calls), invalidCall.MatchString)
}

type tracedNode struct {
	*e2e.Node
	traceFile string
	calls     []string // of the processes that have stopped
}

func (n *tracedNode) start(t *testing.T) {
	n.traceFile = filepath.Join(t.TempDir(), "trace")

	// With -D, the node remains the test's child, and strace exits after it.
	strace := []string{"strace", "-D", "-f", "-q", "-e", "raw=all", "-o", n.traceFile}
	n.Process = lab.Start(t, e2e.Command{Args: n.Args, Wrapper: strace})
	n.AwaitReady(t)
}

func (n *tracedNode) stop(t *testing.T, signal os.Signal) {
	n.Stop(t, signal)

	lastLine := regexp.MustCompile(fmt.Sprintf(`(?m)^%d +\+\+\+ (exited|killed)`, n.Pid()))
	var trace []byte
	e2e.Eventually(t, e2e.ShortTimeout, "the trace is complete", func() (err error) {
		trace, err = os.ReadFile(n.traceFile)
		if err == nil && !lastLine.Match(trace) {
			return fmt.Errorf("no line matches %s", lastLine)
		}
		return err
	})
	n.calls = append(n.calls, e2e.Submatches(tracedCall, string(trace))...)
}

// useKeys sends a request for each of several values in tables, in blob files and in staged blob files.
func (n *tracedNode) useKeys(t *testing.T, method string) {
	client := &http.Client{Timeout: e2e.ShortTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	for key, size := range slices.Repeat([]int{100, 20 << 10, 100 << 10, 900 << 10}, 3) {
		object := e2e.Object{Bucket: "b", Key: fmt.Sprint(key), Client: client}
		body := ""
		if method == http.MethodPut {
			body = strings.Repeat("v", size)
		}

		e2e.Eventually(t, e2e.ShortTimeout, fmt.Sprintf("the %s of key %d succeeds", method, key), func() error {
			response, err := object.Do(n.Node, method, "", "", body)
			isDeleted := method == http.MethodDelete && response.Status == http.StatusNotFound // by an earlier attempt
			if err == nil && response.Status >= http.StatusBadRequest && !isDeleted {
				return fmt.Errorf("status %d: %s", response.Status, response.FirstLine())
			}
			return err
		})
	}
}

func (n *tracedNode) fetch(t *testing.T, path string) {
	e2e.Eventually(t, e2e.ShortTimeout, "the node serves "+path, func() error {
		_, err := lab.Get("http://" + n.HTTP + path)
		return err
	})
}

// evictFiles removes the files below dir from the page cache.
func evictFiles(t *testing.T, dir string) {
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}

		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()

		return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
	})
	if err != nil {
		t.Fatal(err)
	}
}

func isInMemory(t *testing.T, dir string) bool {
	var fileSystem unix.Statfs_t
	if err := unix.Statfs(dir, &fileSystem); err != nil {
		t.Fatal(err)
	}
	return fileSystem.Type == unix.TMPFS_MAGIC
}
