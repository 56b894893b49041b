package faults

import (
	"os"
	"regexp"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// simulatedBug is a planted bug, with a regular expression for the violation that it must cause.
type simulatedBug struct {
	name, violation string
	edits           []e2e.Edit
}

// historyStart matches the line that go test prints when a history starts.
var historyStart = regexp.MustCompile(`(?m)^=== RUN .*/seed=`)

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
			if !e2e.IsLong() {
				return
			}
			test := e2e.GoCommand(t.Context(), "test", "-vet=off", "-v",
				"-overlay", overlay, "-failfast", "-timeout", "0", "-run", pattern, "./internal/testkit/sim")
			test.Dir = lab.Root
			test.Env = append(append(os.Environ(), "CGO_ENABLED=0", "CARTWHEEL_SIM_HISTORIES=1000"), env...)
			out, err := test.CombinedOutput()
			found := regexp.MustCompile(`(?m)^.*(` + bug.violation + `).*$`).FindIndex(out)
			if found == nil {
				t.Fatalf("the simulation does not find the bug: %v\n%s", err, out[max(len(out)-3000, 0):])
			}
			t.Logf("found within %d histories: %s", len(historyStart.FindAll(out[:found[0]], -1)), out[found[0]:found[1]])
		})
	}
	if !e2e.IsLong() {
		t.Skip("the bugs still match the source; make test-long also rebuilds the simulation with each of them")
	}
}
