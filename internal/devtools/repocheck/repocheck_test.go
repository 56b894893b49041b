package repocheck_test

import (
	"os"
	"testing"

	"cartwheel/internal/devtools/repocheck"
)

// TestRepository runs every check over this module.
func TestRepository(t *testing.T) {
	tree, err := repocheck.Load(os.DirFS("../../.."))
	if err != nil {
		t.Fatal(err)
	}
	if tree.Module != "cartwheel" || len(tree.Files) < 2 {
		t.Fatalf("loaded module %q with %d Go files: the checks would prove nothing", tree.Module, len(tree.Files))
	}
	for _, check := range []struct {
		name string
		run  func() []string
	}{
		{"imports", func() []string { return repocheck.CheckImports(tree, repocheck.Rules(), repocheck.Libraries()) }},
		{"wall time", func() []string { return repocheck.CheckWallTime(tree) }},
		{"test names", func() []string { return repocheck.CheckTestNames(tree) }},
		{"file names", func() []string { return repocheck.CheckFileNames(tree) }},
		{"figures", func() []string { return repocheck.CheckFigures(tree) }},
		{"links", func() []string { return repocheck.CheckLinks(tree) }},
	} {
		t.Run(check.name, func(t *testing.T) {
			for _, problem := range check.run() {
				t.Error(problem)
			}
		})
	}
}
