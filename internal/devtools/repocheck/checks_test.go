package repocheck_test

import (
	"strings"
	"testing"
	"testing/fstest"

	"cartwheel/internal/devtools/repocheck"
)

// loadTree returns the tree of a module "m" that consists of the files, which map paths to contents.
func loadTree(t *testing.T, files map[string]string) *repocheck.Tree {
	t.Helper()
	fsys := fstest.MapFS{"go.mod": {Data: []byte("module m\n\ngo 1.26\n")}}
	for name, content := range files {
		fsys[name] = &fstest.MapFile{Data: []byte(content)}
	}
	tree, err := repocheck.Load(fsys)
	if err != nil {
		t.Fatal(err)
	}
	return tree
}

// expectProblems checks that got has one problem for each element of want, and that each problem contains its fragments.
func expectProblems(t *testing.T, got []string, want ...[]string) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("got %d problems, want %d:\n%s", len(got), len(want), strings.Join(got, "\n"))
	}
	for i, fragments := range want {
		for _, fragment := range fragments {
			if !strings.Contains(got[i], fragment) {
				t.Errorf("problem %d is %q, want it to contain %q", i, got[i], fragment)
			}
		}
	}
}

// TestImportRules checks single imports against the rules of this module.
func TestImportRules(t *testing.T) {
	for _, c := range []struct {
		file, imported string
		allowed        bool
	}{
		{"ring/a.go", "net/http", true},
		{"internal/data/newpackage/a.go", "m/storage", true},
		{"internal/newgroup/a.go", "fmt", false},

		// Layers import downwards only, on every platform.
		{"internal/base/a/a.go", "m/internal/cluster", false},
		{"internal/cluster/transport/a.go", "m/quorum", false},
		{"internal/cluster/transport/a_plan9.go", "m/quorum", false},
		{"internal/monitor/a/a.go", "m/httpapi", false},
		{"httpapi/internal/a/a.go", "m/internal/server/web", true},
		{"httpapi/internal/a/a.go", "m/node", false},
		{"node/a.go", "m/client", false},
		{"node/a_test.go", "m/client", true},
		{"internal/tools/a/a.go", "m/client", true},
		{"internal/tools/a/a.go", "m/quorum", false},

		// The public and pure packages have stricter rules than their layers.
		{"vclock/a.go", "m/ring", false},
		{"ring/a.go", "m/internal/base/wire", false},
		{"ring/a_test.go", "m/ring", true},
		{"paxos/a.go", "example.com/library", false},
		{"client/a.go", "m/vclock", false},
		{"client/a_test.go", "m/internal/testkit/memnet", false},
		{"client/a_test.go", "example.com/library", false},

		// The binary contains no test support and no development tools.
		{"node/a.go", "m/internal/testkit/memnet", false},
		{"node/a_test.go", "m/internal/testkit/memnet", true},
		{"node/a.go", "m/storage/storagetest", false},
		{"node/a_test.go", "m/storage/storagetest", true},
		{"storage/storagetest/a.go", "m/internal/testkit/memnet", true},
		{"internal/cli/a.go", "m/internal/devtools/repocheck", false},

		{"storage/internal/engine/a.go", "github.com/dgraph-io/badger/v4/options", true},
		{"storage/internal/derived/a.go", "github.com/dgraph-io/badger/v4/options", false},
		{"storage/a.go", "github.com/dgraph-io/badger/v4/options", false},
		{"storage/a_test.go", "github.com/dgraph-io/badger/v4/options", true},
		{"httpapi/a_test.go", "github.com/dgraph-io/badger/v4", false},
		{"httpapi/a.go", "github.com/dgraph-io/badgers", true},
		{"node/a.go", "github.com/hashicorp/memberlist", false},
		{"ring/a.go", "github.com/cespare/xxhash/v2", true},
		{"quorum/a.go", "github.com/cespare/xxhash/v2", false},
		{"internal/tools/a/a.go", "github.com/gorilla/mux", false},
	} {
		tree := loadTree(t, map[string]string{c.file: "package p\n\nimport _ \"" + c.imported + "\"\n"})
		problems := repocheck.CheckImports(tree, repocheck.Rules(), repocheck.Libraries())
		if (len(problems) == 0) != c.allowed {
			t.Errorf("%s imports %s: got the problems %q, want allowed=%t", c.file, c.imported, problems, c.allowed)
		}
	}
}

func TestMissingTestsAreReported(t *testing.T) {
	tree := loadTree(t, map[string]string{
		"a/a.go":      "package a\n\nfunc TestNotInATest() {}\n",
		"a/a_test.go": "package a\n\nfunc TestThere() {}\n\nfunc FuzzThere() {}\n",
		"docs/a.md":   "`a` TestThere, FuzzThere; run it by -run '^TestName$'; Testing is good\nTestGone, TestNotInATest\n",
		".ci/test":    "go test -run TestRenamed\n",
		"a/b.txt":     "TestGoneAsWell\n",
	})
	expectProblems(t, repocheck.CheckTestNames(tree), []string{".ci/test:1:", "TestRenamed"},
		[]string{"docs/a.md:2:", "TestGone"}, []string{"docs/a.md:2:", "TestNotInATest"})
}

func TestUnmatchedFiguresAreReported(t *testing.T) {
	tree := loadTree(t, map[string]string{
		".ci/figures": "figure_large_node() { true; }\n\nfigure_uncited() (\n)\n",
		"docs/a.md":   "Run `make figures ONLY=large-node` or `make figures ONLY=gone`.\n",
	})
	expectProblems(t, repocheck.CheckFigures(tree), []string{"docs/a.md:", "gone"}, []string{".ci/figures:", "uncited"})
}

func TestMissingFilesAreReported(t *testing.T) {
	tree := loadTree(t, map[string]string{
		"a/a.go": "// Package a has a.go, b/b.go (c.go) and d*.go.\n//\n//\tgone.go, a.go\tsome\npackage a\n",
		"b/b.go": "package b\n\nvar _ = \"gone.go\" // see a/gone.go\n",
	})
	expectProblems(t, repocheck.CheckFileNames(tree), []string{"a/a.go:1", "c.go"}, []string{"a/a.go:3", "gone.go"}, []string{"b/b.go:3", "a/gone.go"})
}

func TestBrokenLinksAreReported(t *testing.T) {
	tree := loadTree(t, map[string]string{
		"README.md":   "[a](docs/a.md#see-b-it-says-c) ![p](docs/p.png)\n[b](docs/b.md) [c](docs/a.md#c) [d](#e) [e](https://a.example/x.md)\n",
		"docs/a.md":   "# A\n\n## See `b`: it says \"c\"\n\n[up](../README.md) [down](a.md#a)\n",
		"docs/p.png":  "",
		"a/a.go":      "package a\n\n// docs/a.md says more, docs/gone.md nothing.\n",
		"a/a_test.go": "package a\n\n// docs/gone.md\n",
	})
	expectProblems(t, repocheck.CheckLinks(tree), []string{"README.md:2:", "(docs/b.md)"}, []string{"README.md:2:", "(docs/a.md#c)"},
		[]string{"README.md:2:", "(#e)"}, []string{"a/a.go:3:", "docs/gone.md"})
}

func TestLoadRejectsInvalidModules(t *testing.T) {
	for name, fsys := range map[string]fstest.MapFS{
		"no go.mod":      {"a/a.go": {Data: []byte("package a\n")}},
		"no module line": {"go.mod": {Data: []byte("go 1.26\n")}},
		"syntax error":   {"go.mod": {Data: []byte("module m\n")}, "a/a.go": {Data: []byte("package\n")}},
	} {
		if _, err := repocheck.Load(fsys); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}
