package main

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// cartwheelBinary is the binary of "make build", which "make check" runs before these tests.
const cartwheelBinary = "../../../bin/cartwheel"

// shortRunArgs returns the flags for a short comparison, and the temporary directory that the
// comparison uses.
func shortRunArgs(t *testing.T, more ...string) (dir string, args []string) {
	t.Helper()
	if testing.Short() {
		t.Skip("-short: real servers take seconds to start")
	}
	if _, err := os.Stat(cartwheelBinary); err != nil {
		t.Fatalf("run make build first: %v", err)
	}
	dir = t.TempDir()
	return dir, append([]string{"--cartwheel", cartwheelBinary, "--rounds", "1", "--turns", "1", "--warm-up", "50ms", "--clients", "4", "--keys", "50", "--bytes", "100", "--large-bytes", "5000", "--large-clients", "6", "--dir", dir}, more...)
}

// lacksFigures reports whether a sample has too few operations to yield a rate, or one tick of the
// servers' CPU time.
func lacksFigures(s Sample) bool {
	_, noProc := os.Stat("/proc/self/stat")
	return s.Count == 0 || s.Rate <= 0 || noProc == nil && s.Phase == phaseMax && s.Op == put && s.ServerCPU <= 0
}

// TestComparison runs a short comparison with real servers. Every operation of every system must
// have results without errors, and no files may remain.
func TestComparison(t *testing.T) {
	file := filepath.Join(t.TempDir(), "peers.json")
	var dir string
	var stdout bytes.Buffer
	var r Report
	// On a busy machine, a short trial may finish before any of its operations does. The comparison
	// is then repeated with longer trials.
	for _, length := range []string{"300ms", "1500ms", "4s"} {
		var args []string
		dir, args = shortRunArgs(t, "--for", length, "--json", file, "--markdown", file+".md")
		var stderr bytes.Buffer
		stdout.Reset()
		if code := run(t.Context(), args, &stdout, &stderr); code != 0 {
			t.Fatalf("exit code %d\n%s%s", code, stdout.String(), stderr.String())
		}
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		r = Report{}
		if err := json.Unmarshal(text, &r); err != nil {
			t.Fatal(err)
		}
		if slices.ContainsFunc(r.Samples, func(s Sample) bool { return s.Errors != 0 }) || !slices.ContainsFunc(r.Samples, lacksFigures) {
			break
		}
	}
	samples := map[string]int{}
	for _, s := range r.Samples {
		samples[s.System]++
		if lacksFigures(s) || s.P50 <= 0 || s.P99 < s.P50 || s.Errors != 0 {
			t.Errorf("%+v", s)
		}
	}
	for _, s := range r.Systems {
		want := map[string]int{cartwheelName: 12, etcdName: 11, redisName: 7}[s.Name]
		if samples[s.Name] != want || len(s.Commands) != 3 || s.Version == "" {
			t.Errorf("%+v has %d samples, want %d", s, samples[s.Name], want)
		}
	}
	for _, m := range r.Missing { // a system that is not installed is acceptable
		if !strings.Contains(m, "is not installed; on Debian: apt-get install ") {
			t.Error(m)
		}
	}
	if table, err := os.ReadFile(file + ".md"); err != nil || !bytes.Equal(table, stdout.Bytes()) {
		t.Errorf("the file differs from the printed table: %v", err)
	}
	expectEmptyDir(t, dir)
}

func TestInterruptStopsServersAndRemovesData(t *testing.T) {
	dir, args := shortRunArgs(t, "--systems", cartwheelName, "--for", "1m")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	exitCode := make(chan int, 1)
	var log bytes.Buffer
	go func() { exitCode <- run(ctx, args, &log, &log) }()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for started := false; !started; {
		select {
		case <-tick.C:
			files, err := filepath.Glob(filepath.Join(dir, "cartwheel-peers-*", "round1", cartwheelName, "n3", "*"))
			started = err != nil || len(files) > 0
		case code := <-exitCode:
			t.Fatalf("exited early with %d\n%s", code, log.String())
		}
	}
	cancel()
	if code := <-exitCode; code != 1 || !strings.Contains(log.String(), "not complete: context canceled") {
		t.Errorf("code %d\n%s", code, log.String())
	}
	expectEmptyDir(t, dir)
	if out, err := exec.Command("pgrep", "-f", dir).Output(); err == nil && len(out) > 0 {
		t.Errorf("servers are left: %s", out)
	}
}

func expectEmptyDir(t *testing.T, dir string) {
	t.Helper()
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left in the data directory: %v, %v", left, err)
	}
}

// TestServerProcesses checks that the error for an exited server includes its output, that a server
// that ignores SIGTERM is killed, and that servers do not inherit settings from the environment.
func TestServerProcesses(t *testing.T) {
	t.Setenv("ETCD_UNSAFE_NO_FSYNC", "true")
	c := &cluster{system: &system{program: "sh"}, dir: t.TempDir()}
	if err := c.startServer("s1", "-c", "echo trouble$ETCD_UNSAFE_NO_FSYNC. >&2; exit 3", c.dir+"/x"); err != nil {
		t.Skip("no shell on this system: ", err)
	}
	err := c.retryUntilSuccess(t.Context(), func(context.Context) error { return os.ErrNotExist })
	if err == nil || !strings.Contains(err.Error(), "trouble.") || !strings.Contains(err.Error(), "exit status 3") || !strings.HasSuffix(c.commands[0], " DIR/x") {
		t.Errorf("%v of %q", err, c.commands)
	}
	if err := c.startServer("s2", "-c", "trap '' TERM; echo up; while :; do sleep 0.1; done"); err != nil {
		t.Fatal(err)
	}
	p := c.servers[1]
	for text := ""; text == ""; {
		log, err := os.ReadFile(p.log)
		if text = string(log); err != nil {
			t.Fatal(err)
		}
	}
	if p.stop(50 * time.Millisecond); p.ExitStatus() != "signal: killed" {
		t.Errorf("the server exited with %s", p.ExitStatus())
	}
}

func TestLinearizableFlagSelectsItsOperations(t *testing.T) {
	o, err := parseFlags([]string{"--rounds", "2", "--linearizable"}, &bytes.Buffer{})
	if err != nil || o.rounds != 2 || o.trials != 1 || o.systemNames != withoutRedis {
		t.Fatalf("%+v, %v", o, err)
	}
	o.systems = allSystems()
	rows := o.emptyRows()
	if len(rows) != 8 || slices.ContainsFunc(rows, func(r Row) bool { return !slices.Contains(linearizableOps(), r.Op) }) {
		t.Errorf("the rows are %+v", rows)
	}
	if _, err := (&options{plan: plan{linearizableOnly: true}, systemNames: "redis"}).selectSystems(t.Context()); err == nil {
		t.Error("a system without linearizable operations was accepted")
	}
}

func TestUsageErrors(t *testing.T) {
	for _, args := range []string{"--rounds 0", "--turns 0", "--clients -1", "--for 0s", "--more-data --batches", "--more-data --limited-keys 5", "--more-data --cycles -1", "--failures --baseline x", "--large-bytes -1", "--large-bytes 8000001", "--bytes 8000001", "--batches --bytes 2000000", "--large-clients 0", "--batch-clients -1", "--batches --linearizable", "extra",
		"--failures --faults flood", "--failures --rate 0", "--failures --keys 10", "--failures --rounds 2", "--ops put,put", "--svg x", "--nonsense"} {
		if code := run(t.Context(), strings.Fields(args), &bytes.Buffer{}, &bytes.Buffer{}); code != 2 {
			t.Errorf("%s: code %d", args, code)
		}
	}
	for _, only := range []string{"mysql", "redis,redis", ""} {
		if _, err := (&options{systemNames: only}).selectSystems(t.Context()); err == nil {
			t.Errorf("--systems %q: no error", only)
		}
	}
}

func TestLargeValuesLowerTheDefaults(t *testing.T) {
	o, err := parseFlags(strings.Fields("--bytes 8000000 --clients 20"), t.Output())
	if err != nil {
		t.Fatal(err)
	}
	if o.keys != 64 || o.clients != 20 || o.batches.Clients != 0 {
		t.Errorf("got %+v", o.plan)
	}
}
