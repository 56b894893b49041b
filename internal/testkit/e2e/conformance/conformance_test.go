package conformance

import (
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

const (
	casesDir = "internal/testkit/e2e/conformance/testdata"

	// minCases makes the tests fail if cases disappear from the source.
	minCases = 107
)

var (
	declaredCase = regexp.MustCompile(`@case\(\s*["'](\w+)`)
	passedCase   = regexp.MustCompile(`(?m)^ok (\w+) `)
)

func TestOneNode(t *testing.T) {
	t.Parallel()
	runCases(t, 1, "E64") // E64 needs three replicas.
}

func TestThreeNodes(t *testing.T) {
	t.Parallel()
	runCases(t, 3)
}

// runCases starts a cluster, and requires every case to pass, except for the omitted ones.
func runCases(t *testing.T, size int, omitted ...string) {
	e2e.RequirePython(t)
	declared := findCases(t)
	nodes := lab.StartCluster(t, size)

	args := []string{"-B", filepath.Join(lab.Root, casesDir, "run.py")}
	for _, id := range omitted {
		args = append(args, "--omit", id)
	}
	for _, node := range nodes {
		args = append(args, "http://"+node.HTTP)
	}
	runner, code := lab.WithBinary("python3").Run(t, e2e.LongTimeout, e2e.Command{Args: args})
	if code != 0 {
		t.Errorf("run.py exited with %d", code)
	}

	passed := e2e.Submatches(passedCase, runner.Stdout.String())
	t.Attr("passed", strconv.Itoa(len(passed)))
	for _, id := range declared {
		if !slices.Contains(passed, id) && !slices.Contains(omitted, id) {
			t.Errorf("case %s failed or did not run", id)
		}
	}

	for _, node := range nodes {
		if code := node.Stop(t, syscall.SIGTERM); code != 0 {
			t.Errorf("node %s exited with %d", node.Name, code)
		}
	}
}

// findCases returns the ids of all cases. It reads the source, so that it also finds a case that run.py does not load.
func findCases(t *testing.T) (ids []string) {
	t.Helper()
	for _, name := range e2e.ReadDir(t, filepath.Join(lab.Root, casesDir)) {
		if filepath.Ext(name) == ".py" {
			ids = append(ids, e2e.Submatches(declaredCase, lab.ReadFile(t, filepath.Join(casesDir, name)))...)
		}
	}

	if len(ids) < minCases {
		t.Fatalf("%s has %d cases, want at least %d", casesDir, len(ids), minCases)
	}
	return ids
}
