package previous

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

func runGoClient(t *testing.T, tree string, e exceptions) []result {
	return runGoTests(t, filepath.Join(tree, "client"), e)
}

// runClientScenarios runs the three clients through faults. The old harness builds and starts the old nodes.
func runClientScenarios(t *testing.T, tree string, e exceptions) []result {
	requireLongRun(t)
	e2e.RequirePython(t)
	e2e.RequireNodeJS(t)
	e2e.RequireTools(t, "bash", "curl", "jq")
	return runGoTests(t, filepath.Join(tree, "internal/testkit/e2e/clients"), e)
}

// runWebApplications runs the session stores in complete applications, which also use the old nodes.
func runWebApplications(t *testing.T, tree string, e exceptions) []result {
	requireLongRun(t)
	lab.InstallFrameworks(t, tree, "python")
	lab.InstallFrameworks(t, tree, "js")
	return runGoTests(t, filepath.Join(tree, "internal/testkit/e2e/frameworks"), e)
}

func requireLongRun(t *testing.T) {
	t.Helper()
	if !longtest.Enabled() {
		t.Skip("these tests build the old nodes and take minutes; make test-long runs them")
	}
}

var (
	goTestName     = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example)\w*)\(`)
	internalGoTest = regexp.MustCompile(`(?m)^package client$`)
)

// runGoTests runs the tests in a directory. It deletes the tests that can use the client's private names, which may not compile.
func runGoTests(t *testing.T, dir string, e exceptions) (results []result) {
	var selected []string
	for _, file := range e2e.ReadDir(t, dir) {
		if !hasGoTests(file) {
			continue
		}
		source, err := os.ReadFile(filepath.Join(dir, file))
		must(t, err)

		isInternal := internalGoTest.Match(source)
		if isInternal {
			must(t, os.Remove(filepath.Join(dir, file)))
		}
		for _, name := range e2e.Submatches(goTestName, string(source)) {
			if isInternal || e.leavesOut(name) {
				results = append(results, result{Name: name, Status: leftOut})
			} else {
				selected = append(selected, name)
			}
		}
	}

	pattern := "^(" + strings.Join(selected, "|") + ")$"
	// Go's own timeout stops a test that hangs, and prints its stack.
	cmd := e2e.GoCommand(t.Context(), "test", "-json", "-vet=off", "-count=1", "-timeout=30m", "-run", pattern)
	cmd.Dir = dir
	cmd.Env = append(lab.Environment(), e2e.UserProxies()...)
	cmd.Env = append(cmd.Env, "CARTWHEEL_TEST_INSTALL="+os.Getenv("CARTWHEEL_TEST_INSTALL"))
	cmd.Stderr = t.Output()
	output, err := cmd.Output()

	finished := parseGoEvents(t, string(output))
	if err != nil && !hasFailure(finished) {
		t.Fatalf("go test has failed outside the old tests: %v\n%s", err, output)
	}
	return append(results, finished...)
}

// parseGoEvents returns the results in the output of "go test -json". A test with subtests has a result only if it has failed
// with a message of its own.
func parseGoEvents(t *testing.T, events string) (results []result) {
	type event struct{ Action, Test, Output string }
	statuses := map[string]string{"pass": passed, "fail": failed, "skip": "skipped"}
	output := map[string]string{}
	var transcript strings.Builder

	for _, e := range decodeLines[event](t, events) {
		if !strings.HasPrefix(e.Output, "=== ") && !strings.HasPrefix(e.Output, "--- ") {
			output[e.Test] += e.Output
			transcript.WriteString(e.Output)
		}
		status, isFinished := statuses[e.Action]
		if !isFinished || e.Test == "" {
			continue
		}

		repeatsSubtest := slices.ContainsFunc(results, func(r result) bool { return r.Status == status && belongsTo(r.Name, e.Test) })
		hasOwnFailure := status == failed && output[e.Test] != ""
		if !repeatsSubtest || hasOwnFailure {
			results = append(results, result{e.Test, status, output[e.Test]})
		}
	}

	// A test binary prints this line after its last test.
	if !regexp.MustCompile(`(?m)^(PASS|FAIL)$`).MatchString(output[""]) {
		t.Fatalf("the old tests do not compile with the current packages, or have crashed:\n%s", transcript.String())
	}
	return results
}
