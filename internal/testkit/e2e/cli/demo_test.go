package cli

import (
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/tools/devcluster"
)

// demo is a run of "make demo" in a process group of its own, as in a terminal.
type demo struct {
	*devcluster.Process
	output  e2e.Output
	tempDir string
}

// startDemo runs "make demo" with the given binary, so that the test builds nothing in the source tree.
func startDemo(t *testing.T, binary string) *demo {
	t.Helper()
	e2e.RequireTools(t, "make", "bash", "curl", "jq", "awk", "pgrep")
	d := &demo{tempDir: t.TempDir()}

	cmd := exec.Command("make", "--assume-old=build", "demo", "DEMO_BINARY="+binary)
	cmd.Dir = lab.Root
	cmd.Env = append(lab.Environment(), "TMPDIR="+d.tempDir, "MAKEFLAGS=")
	cmd.Stdout = &d.output
	cmd.Stderr = &d.output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}

	var err error
	if d.Process, err = devcluster.Start(cmd); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			_ = syscall.Kill(-d.Pid(), syscall.SIGKILL) // The group may have exited.
			t.Log(d.ExitStatus(), d.output.String())
		}
	})
	return d
}

// awaitCleanExit returns the exit code, and checks that the demo has left neither files nor nodes behind.
func (d *demo) awaitCleanExit(t *testing.T) int {
	t.Helper()
	if !d.ExitsWithin(e2e.LongTimeout) {
		t.Fatal("make demo has not exited")
	}

	if files := e2e.ReadDir(t, d.tempDir); len(files) > 0 {
		t.Errorf("the demo has left the files %q", files)
	}

	const noMatch = 1
	pgrep := exec.Command("pgrep", "-f", "serve .*"+regexp.QuoteMeta(d.tempDir))
	if pids, err := pgrep.CombinedOutput(); pgrep.ProcessState.ExitCode() != noMatch {
		t.Errorf("the demo has left the nodes %q (%v)", pids, err)
	}
	return d.ExitCode()
}

// Each script rules out the other repair mechanisms, so the demo fails if any one mechanism does not work.
func TestDemo(t *testing.T) {
	t.Parallel()
	d := startDemo(t, lab.Binary)
	if code := d.awaitCleanExit(t); code != 0 {
		t.Fatalf("make demo has exited with %d", code)
	}

	for mechanism, evidence := range map[string]string{
		"the ring":       `{"partition":\d+,"preference":`,
		"quorums":        `HTTP 503, replicas=2 `,
		"gossip":         `"alive":false`,
		"a hint":         `{"owner":"n\d","count":[1-9]`,
		"hinted handoff": `cartwheel_hints_delivered_total [1-9]`,
		"a stale owner":  `HTTP 200, replicas=3 .* stale=1`,
		"an old value":   `Replicas: .* has "old"`,
		"a new value":    `Replicas: n\d has "new", n\d has "new", n\d has "new"\.`,
		"vector clocks":  `{"name":"n\d","clock":\[\d`,
		"read repair":    `cartwheel_read_repairs_total [1-9]`,
		"siblings":       `"siblings":\["milk,\w+","milk,\w+"\]`,
		"anti-entropy":   `cartwheel_antientropy_repaired_keys_total [1-9]`,
	} {
		if !regexp.MustCompile(evidence).MatchString(d.output.String()) {
			t.Errorf("the demo does not show %s: nothing matches %s", mechanism, evidence)
		}
	}
}

func TestDemoCleansUpAfterCtrlC(t *testing.T) {
	t.Parallel()
	// A background job ignores SIGINT, and so would the demo. A handler gives child processes the default action again.
	if signal.Ignored(os.Interrupt) {
		signal.Notify(make(chan os.Signal, 1), os.Interrupt)
	}

	for moment, text := range map[string]string{"while starting": "$ cartwheel dev", "during a fault": "$ cartwheel chaos kill"} {
		t.Run(moment, func(t *testing.T) {
			d := startDemo(t, lab.Binary)
			e2e.Eventually(t, e2e.LongTimeout, "the demo prints "+text, func() error {
				if !d.Running() {
					t.Fatal("make demo has exited")
				}
				return d.output.CheckContains(text)
			})

			if err := syscall.Kill(-d.Pid(), syscall.SIGINT); err != nil {
				t.Fatal(err)
			}
			if code := d.awaitCleanExit(t); code == 0 || strings.Contains(d.output.String(), "demo.sh: ") {
				t.Errorf("the demo has continued or reported a failure, and exited with %d", code)
			}
		})
	}
}

func TestDemoReportsAClusterThatDoesNotStart(t *testing.T) {
	t.Parallel()
	d := startDemo(t, "false")
	if code := d.awaitCleanExit(t); code == 0 || !strings.Contains(d.output.String(), "the cluster did not start") {
		t.Errorf("the demo has exited with %d, and should name the cause", code)
	}
}
