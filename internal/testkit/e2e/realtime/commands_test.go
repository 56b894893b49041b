// Package realtime tests the commands that cannot run in the virtual time of clitest.Run, because they need time to pass
// while they wait for a socket. The commands run in the test process, against fake nodes.
package realtime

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

	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
	"cartwheel/internal/testkit/rawhttp"
	results "cartwheel/internal/tools/bench/result"
)

func TestMain(m *testing.M) { clitest.Main(m) }

// runShortBench runs bench just long enough for every configuration to complete an operation, which takes longer on a busy
// machine. It also returns the duration that it used.
func runShortBench(t *testing.T, args ...string) (clitest.Result, time.Duration) {
	t.Helper()
	for length := 100 * time.Millisecond; ; length *= 2 {
		r := clitest.RunContext(t.Context(), "", append([]string{"bench", "--for", length.String(), "--warm-up", "0s"}, args...)...)
		if length > 30*time.Second || !strings.Contains(r.Stderr, "no operation was sent") && !strings.Contains(r.Stderr, "errors: unfinished ") {
			return r, length
		}
	}
}

func TestBenchOutputs(t *testing.T) {
	objects := clitest.StartBenchNode(t, 0)
	dir := t.TempDir()
	file, page, charts := filepath.Join(dir, "run.json"), filepath.Join(dir, "r.html"), filepath.Join(dir, "png", "s")
	r, length := runShortBench(t, "--clients", "2", "--keys", "10", "--seed", "5", "--json", file, "--report", page, "--png", charts)
	r.Expect(t, "bench", exit.OK, r.Stdout, "wrote "+file, "wrote "+page, " charts in "+charts)
	if !strings.Contains(r.Stdout, "N=1 default") || objects.Load() == 0 {
		t.Errorf("%d requests, table\n%s", objects.Load(), r.Stdout)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var run results.Run
	if err := json.Unmarshal(text, &run); err != nil {
		t.Fatal(err)
	}
	if run.Schema != results.Schema || run.Cluster.Durability != "os" || run.Load.Seed != 5 || len(run.Cells) != 1 || run.Software.Version != clitest.Version {
		t.Errorf("%s", text)
	}
	want := fmt.Sprintf("cartwheel bench --clients=2 --for=%s --json=%s --keys=10 --png=%s --report=%s --seed=5 --warm-up=0s", length, file, charts, page)
	if run.Command != want {
		t.Errorf("command %s, want %s", run.Command, want)
	}
	if html, err := os.ReadFile(page); err != nil || !strings.Contains(string(html), "</html>") {
		t.Errorf("%v, %d bytes of report", err, len(html))
	}
	if pngs, err := filepath.Glob(filepath.Join(charts, "*.png")); err != nil || len(pngs) == 0 {
		t.Errorf("charts %v, %v", pngs, err)
	}
}

// With "--json -", standard output must contain only JSON.
func TestBenchJSON(t *testing.T) {
	clitest.StartBenchNode(t, 0)
	r, _ := runShortBench(t, "--clients", "1", "--keys", "5", "--workload", "get", "--matrix", "r=1", "--matrix", "w=1", "--json", "-")
	var run results.Run
	if err := json.Unmarshal([]byte(r.Stdout), &run); err != nil || r.Code != exit.OK || len(run.Cells) != 2 {
		t.Errorf("exit code %d, %v:\n%s%s", r.Code, err, r.Stdout, r.Stderr)
	}
	if want := "--matrix='r=1 w=1' "; !strings.Contains(run.Command, want) || !strings.Contains(run.Command, fmt.Sprintf(" --seed=%d", run.Load.Seed)) {
		t.Errorf("command %s, want %s", run.Command, want)
	}
}

func TestBenchWritesFilesWithOtherExtensions(t *testing.T) {
	clitest.StartBenchNode(t, 0)
	dir := t.TempDir()
	files := map[string]string{"--json": "r.yaml", "--report": "r.txt", "--csv": "r.json"}
	args := []string{"--clients", "1", "--keys", "5"}
	for flag, name := range files {
		args = append(args, flag, filepath.Join(dir, name))
	}

	r, _ := runShortBench(t, args...)

	for flag, name := range files {
		path := filepath.Join(dir, name)
		r.Expect(t, flag, exit.OK, r.Stdout, "warning: "+flag+" "+path)
		if text, err := os.ReadFile(path); err != nil || len(text) == 0 {
			t.Errorf("%s has %d bytes: %v", path, len(text), err)
		}
	}
}

func TestBenchFailsIfNoOperationSucceeds(t *testing.T) {
	clitest.StartBenchNode(t, http.StatusServiceUnavailable)
	r, _ := runShortBench(t, "--clients", "1")
	r.Expect(t, "no success", exit.Failed, r.Stdout, "cartwheel: no operation succeeded for N=1 default; errors: 503 ", `); see "cartwheel status"`)
	if !strings.Contains(r.Stdout, "N=1 default") {
		t.Errorf("no table:\n%s", r.Stdout)
	}
}

// A node that accepts connections but never responds must not block a command for long, even if it
// is the only endpoint.
func TestUnresponsiveNodeTimesOut(t *testing.T) {
	end := make(chan struct{})
	unresponsive := clitest.StartServer(t, rawhttp.AsNode(func(http.ResponseWriter, *http.Request) { <-end }))
	t.Cleanup(func() { close(end) })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // the command would take 68 s if it did not give up
	defer cancel()
	t.Setenv(config.EndpointVariable, unresponsive.URL)
	clitest.RunContext(ctx, "", "status").Expect(t, "alone", exit.Failed, "", "cartwheel: no node responded ("+unresponsive.URL+": ", "may be hung, paused", "--endpoint")
	clitest.RunContext(ctx, "", "put", "b", "k", "v").Expect(t, "a write", exit.Failed, "", "may or may not have been stored", "--request-id")
	clitest.ServeJSON(t, "/cluster", clitest.HealthyStatus)
	t.Setenv(config.EndpointVariable, unresponsive.URL+","+os.Getenv(config.EndpointVariable))
	if got := clitest.RunContext(ctx, "", "status", "--check"); got.Code != exit.OK {
		t.Errorf("beside another node: %+v", got)
	}
}
