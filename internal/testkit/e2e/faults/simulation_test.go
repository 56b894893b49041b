package faults

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

// simulatedBug is a planted bug, with a regular expression for the violation that it must cause.
type simulatedBug struct {
	name, violation string
	edits           []e2e.Edit
}

// historyStart matches the line that go test prints when a history starts.
var historyStart = regexp.MustCompile(`(?m)^=== RUN .*/seed=`)

// maxOtherFailures ends the search for a violation early if the histories keep failing for other reasons.
const maxOtherFailures = 100

// findInSimulation builds the simulation with each bug, and fails the test unless one of 1,000
// histories has the bug's violation. env holds additional environment variables for the simulation.
// Outside the long tests, it checks only that the edits match the source.
func findInSimulation(t *testing.T, env []string, bugs []simulatedBug) {
	findWithTests(t, "^TestHistories$", env, bugs)
}

// findWithTests is like findInSimulation, but runs the tests of package sim that match a pattern.
func findWithTests(t *testing.T, pattern string, env []string, bugs []simulatedBug) {
	for _, bug := range bugs {
		t.Run(bug.name, func(t *testing.T) {
			overlay, err := lab.WriteOverlay("simulation", bug.edits...)
			if err != nil {
				t.Fatal(err)
			}
			if !longtest.Enabled() {
				return
			}
			dir := t.TempDir()
			binary := filepath.Join(dir, "sim.test")
			build := e2e.GoCommand(t.Context(), "test", "-vet=off", "-overlay", overlay, "-c", "-o", binary, "./internal/testkit/sim")
			build.Dir, build.Env = lab.Root, append(os.Environ(), "CGO_ENABLED=0")
			if out, err := build.CombinedOutput(); err != nil {
				t.Fatalf("build the simulation: %v\n%s", err, out)
			}
			test := exec.CommandContext(t.Context(), binary, "-test.v", "-test.run", pattern)
			// The simulation is killed, so it cannot remove its own temporary files.
			test.Env = append(append(os.Environ(), "TMPDIR="+dir, "GOTMPDIR="+dir, "CARTWHEEL_SIM_HISTORIES=1000"), env...)
			runUntilViolation(t, test, regexp.MustCompile(bug.violation))
		})
	}
	if !longtest.Enabled() {
		t.Skip("the bugs still match the source; make test-long also rebuilds the simulation with each of them")
	}
}

// runUntilViolation runs the simulation until it prints the violation, and fails the test if it never does. A bug
// can break several invariants, so histories that fail with other violations are logged, and the search continues.
func runUntilViolation(t *testing.T, simulation *exec.Cmd, violation *regexp.Regexp) {
	out, err := simulation.StdoutPipe()
	if simulation.Stderr = simulation.Stdout; err == nil {
		err = simulation.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = simulation.Process.Kill(), simulation.Wait() }() // Only the output matters.
	var histories, failures int
	var tail string
	for lines := bufio.NewReader(out); err == nil && failures <= maxOtherFailures; {
		var line string
		switch line, err = lines.ReadString('\n'); {
		case violation.MatchString(line):
			t.Logf("found within %d histories: %s", histories, line)
			return
		case historyStart.MatchString(line):
			histories++
		case strings.Contains(line, "the violations and the event log are in"): // This line follows a history's first violation.
			failures++
			t.Logf("a history has another violation:\n%s%s", tail, line)
		}
		tail += line
		tail = tail[max(len(tail)-3000, 0):]
	}
	t.Fatalf("none of %d histories has the violation %q, and %d have others (%v):\n%s", histories, violation, failures, err, tail)
}
