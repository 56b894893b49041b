package main

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func badgerSource(t *testing.T) map[string][]byte {
	t.Helper()
	dir, _, err := findBadger("../../..")
	if err != nil {
		t.Fatal(err)
	}
	files, err := readSource(os.DirFS(dir))
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func TestEachPatchHasAReasonATestAndDocumentation(t *testing.T) {
	paths, _ := filepath.Glob("../../../storage/*_test.go")
	var tests strings.Builder
	for _, path := range paths {
		tests.WriteString(readFile(t, path))
	}
	manual, names := readFile(t, "../../../docs/design/badger-patches.md"), map[string]bool{}
	for _, p := range patches {
		needsLater := slices.ContainsFunc(p.needs, func(name string) bool { return !names[name] })
		if p.name == "" || names[p.name] || p.reason == "" || len(p.tests) == 0 || needsLater {
			t.Errorf("the patch %q must have a unique name, a reason and a test, and may only need an earlier patch", p.name)
		}
		names[p.name] = true
		for _, test := range p.tests {
			if !strings.Contains(tests.String(), "\nfunc "+test+"(") {
				t.Errorf("the patch %s names %s, which is not a test of package storage", p.name, test)
			}
		}
		if !strings.Contains(manual, "`"+p.name+"`") {
			t.Errorf("badger-patches.md does not describe the patch %s", p.name)
		}
	}
	for _, p := range speedups {
		if !strings.Contains(manual, "\n| `"+p.name+"` |") {
			t.Errorf("badger-patches.md has no measurement of the speedup %s", p.name)
		}
	}
}

// TestEachPatchIsNeeded builds package storage without each patch, and expects the patch's first test to fail.
func TestEachPatchIsNeeded(t *testing.T) {
	if os.Getenv("CARTWHEEL_TEST_PATCHES") == "" {
		t.Skip("compiling Badger once per patch takes minutes: make test-patches runs this")
	}
	for _, p := range patches {
		t.Run(p.name, func(t *testing.T) {
			flags, err := writePatchedCopy(p.name)
			if err != nil {
				t.Fatal(err)
			}
			defer os.RemoveAll("../../../.patched/badger-without-" + p.name)
			// Some tests hang without their patch. With the patch, each takes a few seconds.
			test := exec.Command("go", "test", "-trimpath", "-vet=off", "-count=1", "-timeout=1m", "-v", "-run=^"+p.tests[0]+"$", "../../../storage")
			test.Env = append(os.Environ(), "GOFLAGS="+flags)
			out, err := test.CombinedOutput()
			_, report, started := strings.Cut(string(out), "=== RUN")
			switch {
			case !started:
				t.Fatalf("%s did not start: %v\n%s", p.tests[0], err, out)
			case err == nil && strings.Contains(report, "--- SKIP"):
				t.Skip(report)
			case err == nil:
				t.Fatalf("%s passes without the patch", p.tests[0])
			}
			t.Logf("%.400s", report)
		})
	}
}

func TestChangedSourceIsRefused(t *testing.T) {
	source := badgerSource(t)
	for _, p := range patches {
		e := p.edits[0]
		for _, changed := range []string{strings.Replace(string(source[e.file]), e.old, "", 1), string(source[e.file]) + e.old} {
			files := maps.Clone(source)
			files[e.file] = []byte(changed)
			if _, err := applyPatches(files, []patch{p}); err == nil || !strings.Contains(err.Error(), p.name+" does not apply to "+e.file) {
				t.Errorf("%s: %v", p.name, err)
			}
		}
	}
}

// enterTestModule creates a module with the files in a directory whose name has a space, and
// changes into one of its subdirectories.
func enterTestModule(t *testing.T, files map[string][]byte) (root string) {
	t.Helper()
	root = filepath.Join(t.TempDir(), "my module")
	files["sub/sub.go"] = []byte("package sub\n")
	if err := writeDirAtomically(root, files); err != nil {
		t.Fatal(err)
	}
	t.Chdir(filepath.Join(root, "sub"))
	return root
}

// listBadger writes the patched copy, and returns the output of go list with the resulting flags.
func listBadger(t *testing.T, args ...string) string {
	t.Helper()
	flags, err := writePatchedCopy("")
	if err != nil {
		t.Fatal(err)
	}
	list := exec.Command("go", append([]string{"list"}, args...)...)
	list.Env = append(os.Environ(), "GOFLAGS="+flags, "GOWORK=off")
	out, err := list.CombinedOutput()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, out)
	}
	return strings.TrimSpace(string(out))
}

// The binary records the path of the replacement, so a path that depends on the machine would make
// builds irreproducible.
func TestReplacementHasAFixedRelativePath(t *testing.T) {
	enterTestModule(t, map[string][]byte{"go.mod": []byte(readFile(t, "../../../go.mod")), "go.sum": []byte(readFile(t, "../../../go.sum"))})
	path, dir, _ := strings.Cut(listBadger(t, "-m", "-f", "{{.Replace.Path}} {{.Dir}}", badger), " ")
	if path != "./.patched/badger" {
		t.Errorf("Badger is replaced by %s", path)
	}
	if !strings.Contains(readFile(t, filepath.Join(dir, "db.go")), "Patched()") || readFile(t, filepath.Join(dir, "LICENSE")) == "" {
		t.Errorf("%s is not patched, or has no licence", dir)
	}
}

func TestVendoredBadgerIsPatchedOffline(t *testing.T) {
	files := map[string][]byte{
		"go.mod":             []byte("module example\ngo 1.26\nrequire " + badger + " v4.9.6\n"),
		"vendor/modules.txt": []byte("# " + badger + " v4.9.6\n## explicit; go 1.26\n" + badger + "/table\n"),
	}
	for name, data := range badgerSource(t) {
		files["vendor/"+badger+"/"+name] = data
	}
	root := enterTestModule(t, files)
	t.Setenv("GOPROXY", "off")
	t.Setenv("GOMODCACHE", t.TempDir())
	if imports := listBadger(t, "-e", "-f", "{{.Imports}}", badger+"/table"); !strings.Contains(imports, "runtime/debug") {
		t.Errorf("package table lacks an import that a patch adds: %s", imports)
	}
	if strings.Contains(readFile(t, filepath.Join(root, "vendor", badger, "db.go")), "Patched()") {
		t.Error("the vendored source was changed")
	}
}

// Writing the copy again changes nothing, unless one of its files is missing or empty.
func TestWriteDirRepairsIncompleteCopy(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cache", "copy")
	files := map[string][]byte{"a/b.go": []byte("text"), "c.mod": []byte("more")}
	path := filepath.Join(dir, "a", "b.go")
	for _, spoil := range []func() error{
		func() error { return nil },
		func() error { return nil },
		func() error { return os.Remove(path) },
		func() error { return os.Truncate(path, 0) },
	} {
		if err := spoil(); err != nil {
			t.Fatal(err)
		}
		if err := writeDirAtomically(dir, files); err != nil {
			t.Fatal(err)
		}
		if !dirContains(dir, files) {
			t.Error("the copy is incomplete")
		}
		if left, err := os.ReadDir(filepath.Dir(dir)); err != nil || len(left) != 1 {
			t.Errorf("leftover temporary directories: %v, %v", left, err)
		}
	}
}
