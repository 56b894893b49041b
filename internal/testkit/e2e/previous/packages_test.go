package previous

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// storeTests is the directory with the tests of the session stores' methods.
const storeTests = "internal/testkit/e2e/frameworks/testdata"

func runPythonClient(t *testing.T, tree string, e exceptions) []result {
	e2e.RequirePython(t)
	return runUnittest(t, "python3", tree, e, e2e.Command{
		Dir:  filepath.Join(tree, "clients/python/tests"),
		Args: []string{"test_*.py"},
		Env:  lab.StartPackageClusters(t),
	})
}

func runDjangoStore(t *testing.T, tree string, e exceptions) []result {
	python := filepath.Join(lab.InstallFrameworks(t, tree, "python"), "bin/python")
	return runUnittest(t, python, tree, e, e2e.Command{
		Dir:  filepath.Join(tree, storeTests),
		Args: []string{"django_contract.py", startNode(t)},
	})
}

func runUnittest(t *testing.T, python, tree string, e exceptions, c e2e.Command) []result {
	c.Args = append([]string{runnerPath(t, "run_unittest.py")}, c.Args...)
	c.Env = append(c.Env, "PYTHONPATH="+filepath.Join(tree, "clients/python/src"), "PYTHONDONTWRITEBYTECODE=1")
	c.Stdin = strings.NewReader(strings.Join(slices.Collect(maps.Keys(e.LeftOut)), "\n"))

	p, code := lab.WithBinary(python).Run(t, e2e.LongTimeout, c)
	if code != 0 {
		t.Fatalf("the old tests have crashed with exit code %d", code)
	}
	return decodeLines[result](t, p.Stdout.String())
}

// runJavaScriptClient also runs the tests that are left out, because Node.js 20 cannot skip by name. Their results are ignored.
func runJavaScriptClient(t *testing.T, tree string, _ exceptions) []result {
	e2e.RequireNodeJS(t)
	files, err := filepath.Glob(filepath.Join(tree, "clients/js/test/*.test.js"))
	must(t, err)

	p, code := lab.WithBinary("node").Run(t, e2e.LongTimeout, e2e.Command{
		Args: append([]string{"--test", "--test-reporter", runnerPath(t, "reporter.mjs")}, files...),
		Env:  lab.StartPackageClusters(t),
	})
	results := decodeLines[result](t, p.Stdout.String())
	checkExitCode(t, code, results)
	return results
}

func runExpressStore(t *testing.T, tree string, _ exceptions) (results []result) {
	modules := filepath.Join(lab.InstallFrameworks(t, tree, "js"), "node_modules")
	parent := t.TempDir()
	project := filepath.Join(parent, "project")
	must(t, os.Symlink(modules, filepath.Join(parent, "node_modules")))
	must(t, os.CopyFS(project, os.DirFS(filepath.Join(tree, storeTests))))
	must(t, os.CopyFS(filepath.Join(project, "node_modules/cartwheel-client"), os.DirFS(filepath.Join(tree, "clients/js"))))
	e2e.WriteFile(t, filepath.Join(project, "package.json"), "{}")

	p, code := lab.WithBinary(filepath.Join(modules, ".bin/jest")).Run(t, e2e.LongTimeout, e2e.Command{
		Dir:  project,
		Args: []string{"--json"},
		Env:  []string{"ENDPOINT=" + startNode(t)},
	})

	var summary struct {
		NumRuntimeErrorTestSuites int
		TestResults               []struct {
			AssertionResults []struct {
				FullName, Status string
				FailureMessages  []string
			}
		}
	}
	must(t, json.Unmarshal([]byte(p.Stdout.String()), &summary))
	if summary.NumRuntimeErrorTestSuites > 0 {
		t.Fatal("Jest could not run a file of old tests")
	}

	for _, file := range summary.TestResults {
		for _, test := range file.AssertionResults {
			results = append(results, result{test.FullName, test.Status, strings.Join(test.FailureMessages, "\n")})
		}
	}
	checkExitCode(t, code, results)
	return results
}

// checkExitCode fails unless a test runner has succeeded, or a failed test explains its exit code.
func checkExitCode(t *testing.T, code int, results []result) {
	t.Helper()
	isExplained := code == 1 && hasFailure(results)
	if code != 0 && !isExplained {
		t.Fatalf("the old tests have crashed with exit code %d", code)
	}
}

// startNode starts a cluster of one node, and returns its URL.
func startNode(t *testing.T) string {
	return "http://" + lab.StartCluster(t, 1, "--partitions", "16")[0].HTTP
}

func runnerPath(t *testing.T, name string) string {
	path, err := filepath.Abs(filepath.Join("testdata", name))
	must(t, err)
	return path
}

// decodeLines decodes one JSON value from each line.
func decodeLines[T any](t *testing.T, text string) (values []T) {
	t.Helper()
	for line := range strings.Lines(text) {
		var value T
		if err := json.Unmarshal([]byte(line), &value); err != nil {
			t.Fatalf("decode the test runner's line %q: %v", line, err)
		}
		values = append(values, value)
	}
	return values
}
