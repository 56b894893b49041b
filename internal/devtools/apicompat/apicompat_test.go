package apicompat

import (
	"archive/zip"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"cartwheel/internal/testkit/upgradenotes"
)

const root = "../../.."

// stablePackages are the packages that other programs may import.
var stablePackages = []string{"client", "vclock", "ring"}

// TestReleasedAPI checks that every exported name of the latest release still works, or has an upgrade step.
func TestReleasedAPI(t *testing.T) {
	changelog, err := os.ReadFile(root + "/CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	released, err := zip.OpenReader(root + "/internal/testkit/e2e/testdata/released/api.zip")
	if err != nil {
		t.Fatal(err)
	}
	defer released.Close()

	checker := NewChecker(root)
	for _, dir := range stablePackages {
		changes, err := checker.Incompatible(released, os.DirFS(root), dir)
		if err != nil {
			t.Errorf("package %s: %v", dir, err)
		}
		for _, change := range upgradenotes.Unmentioned(string(changelog), changes) {
			t.Errorf("package %s: %s, and the changelog has no upgrade step for it", dir, change)
		}
	}
}

// testModule returns a module whose package p has the source, and may import a package internal/q.
func testModule(source string) fstest.MapFS {
	return fstest.MapFS{
		"p/p.go":          {Data: []byte("package p\n" + source)},
		"p/p_test.go":     {Data: []byte("package p_test")},
		"p/generate.go":   {Data: []byte("//go:build ignore\n\npackage main")},
		"internal/q/q.go": {Data: []byte("package q\nconst Size = 8")},
	}
}

func TestIncompatible(t *testing.T) {
	checker := NewChecker(root)
	for _, c := range []struct{ name, before, after, want string }{
		{"added function", "func F() {}", "func F() {}; func G() {}", ""},
		{"added field", "type T struct{ A int }", "type T struct{ A, B int }", ""},
		{"renamed with an alias", "type T int; func F(T) {}", "type U int; type T = U; func F(U) {}", ""},
		{"changed unexported function", "func f() {}", "func f(int) {}", ""},
		{"dropped library", `import "library.invalid/x"; func F() { x.G() }`, "func F() {}", ""},
		{"removed function", "func F() {}", "", "F: removed"},
		{"changed parameter", `import "time"; func F(time.Duration) {}`, `import "time"; func F(time.Time) {}`, "F: changed"},
		{"removed field", "type T struct{ A, B int }", "type T struct{ A int }", "T.B: removed"},
		{"added interface method", "type I interface{ M() }", "type I interface{ M(); N() }", "I.N: added"},
		{"no longer comparable", "type T struct{ a int }", "type T struct{ a []int }", "comparable"},
		{"changed constant", `import "cartwheel/internal/q"; const C = q.Size`, "const C = 9", "C: value changed"},
	} {
		t.Run(c.name, func(t *testing.T) {
			changes, err := checker.Incompatible(testModule(c.before), testModule(c.after), "p")
			if err != nil {
				t.Fatal(err)
			}
			if got := strings.Join(changes, "\n"); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// TestUnloadableAPI makes sure that an API that cannot be loaded is an error, and does not count as an empty API.
func TestUnloadableAPI(t *testing.T) {
	checker := NewChecker(root)
	for name, broken := range map[string]fstest.MapFS{
		"missing package":         {},
		"no Go files":             {"p/README": {}},
		"syntax error":            testModule("func {"),
		"missing internal import": testModule(`import "cartwheel/internal/missing"; var V missing.T`),
		"type of missing library": testModule(`import "library.invalid/x"; var V x.T`),
	} {
		if _, err := checker.Incompatible(broken, testModule(""), "p"); err == nil {
			t.Errorf("%s in the release: no error", name)
		}
		if _, err := checker.Incompatible(testModule(""), broken, "p"); err == nil {
			t.Errorf("%s in the current source: no error", name)
		}
	}
}
