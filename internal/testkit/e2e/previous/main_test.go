// Package previous runs the previous release's own tests of the clients and session stores against the current packages.
// exceptions.yaml lists the tests that are left out or expected to fail.
package previous

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

var lab *e2e.Lab

func TestMain(m *testing.M) { e2e.Main(m, &lab) }

// suites has the function that runs each group of old tests in the tree from [extractWithCurrentPackages].
var suites = map[string]func(t *testing.T, tree string, e exceptions) []result{
	"go":         runGoClient,
	"python":     runPythonClient,
	"javascript": runJavaScriptClient,
	"express":    runExpressStore,
	"django":     runDjangoStore,
	"clients":    runClientScenarios,
	"frameworks": runWebApplications,
}

func TestPreviousRelease(t *testing.T) {
	commit := cmp.Or(os.Getenv("CARTWHEEL_PREVIOUS_RELEASE"), e2e.LatestRelease)
	lab.RequireCommit(t, commit)
	t.Attr("commit", commit)
	listed := readExceptions(t)
	tree := extractWithCurrentPackages(t, commit)

	for _, name := range slices.Sorted(maps.Keys(suites)) {
		t.Run(name, func(t *testing.T) {
			e := listed[name]
			report := e.compare(suites[name](t, tree, e), commit == e2e.LatestRelease)
			t.Attr("tests", fmt.Sprintf("%d ran, %d of them differ, %d left out", report.ran, report.differing, report.leftOut))
			for _, problem := range report.problems {
				t.Error(problem)
			}
		})
	}
}

// packageSources has the source of the client packages. Their READMEs are missing, so that the old examples run.
var packageSources = []string{
	"client", "internal/base/hostaddr",
	"clients/python/src", "clients/python/pyproject.toml",
	"clients/js/src", "clients/js/cjs", "clients/js/package.json",
}

// extractWithCurrentPackages returns a directory with the files of the commit, in which the client packages, but not their tests,
// are those of the work tree.
func extractWithCurrentPackages(t *testing.T, commit string) string {
	tree, err := lab.ExtractCommit(commit)
	must(t, err)

	for _, name := range listPackageFiles(t, tree) {
		must(t, os.Remove(filepath.Join(tree, name)))
	}

	for _, name := range listPackageFiles(t, lab.Root) {
		target := filepath.Join(tree, name)
		must(t, os.MkdirAll(filepath.Dir(target), 0o755))
		e2e.WriteFile(t, target, lab.ReadFile(t, name))
	}
	return tree
}

func listPackageFiles(t *testing.T, root string) (names []string) {
	for _, source := range packageSources {
		must(t, fs.WalkDir(os.DirFS(root), source, func(name string, entry fs.DirEntry, err error) error {
			if err == nil && !entry.IsDir() && !hasGoTests(name) {
				names = append(names, name)
			}
			return err
		}))
	}
	return names
}

// hasGoTests is false for client/export_test.go, whose helpers use private names and must therefore match the package.
func hasGoTests(file string) bool {
	return strings.HasSuffix(file, "_test.go") && filepath.Base(file) != "export_test.go"
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
