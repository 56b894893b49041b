package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/longtest"
)

// releaseFlags lets the tests share compiled packages with "make sim".
var releaseFlags = []string{"-trimpath", "-gcflags=all=-dwarf=false"}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// requireFallback checks that the edits result in no flag, and in a warning with the reason.
func requireFallback(t *testing.T, list []edit, reason string) {
	t.Helper()
	var warning strings.Builder
	if flag := flagOrWarning(t.TempDir(), list, releaseFlags, &warning); flag != "" {
		t.Errorf("got the flag %s, want none", flag)
	}

	for _, want := range []string{reason, "is not repeatable"} {
		if !strings.Contains(warning.String(), want) {
			t.Errorf("the warning lacks %q:\n%s", want, &warning)
		}
	}
}

func TestFallsBackIfAnAnchorDoesNotFit(t *testing.T) {
	requireFallback(t, []edit{replace("runtime/proc.go", "no such text", "")}, "occurs 0 times in runtime/proc.go")
	requireFallback(t, []edit{replace("runtime/proc.go", "func ", "")}, "times in runtime/proc.go")
	requireFallback(t, []edit{replace("runtime/missing.go", "func ", "")}, "runtime/missing.go")
}

func TestFallsBackIfTheOverlayDoesNotCompile(t *testing.T) {
	broken := insertAfter(mapsDir+"table.go", "\npackage maps\n", "this is not Go")
	requireFallback(t, []edit{broken}, "cannot build with the overlay")
}

// GOTOOLCHAIN downloads a toolchain into the module cache, whose files no overlay may replace.
func TestFallsBackIfGoIsInTheModuleCache(t *testing.T) {
	env, err := readGoEnv()
	must(t, err)
	cache := t.TempDir()
	toolchain := filepath.Join(cache, "toolchain")
	must(t, os.Symlink(env.GOROOT, toolchain))

	t.Setenv("PATH", filepath.Join(toolchain, "bin"))
	t.Setenv("GOROOT", toolchain)
	t.Setenv("GOMODCACHE", cache)
	t.Setenv("GOPROXY", "off")
	requireFallback(t, nil, "GOMODCACHE")
}

func TestOverlayKeepsVendoredBadgerPatches(t *testing.T) {
	for name, quote := range map[string]string{"plain.json": "", "with space.json": `"`} {
		patches := filepath.Join(t.TempDir(), name)
		must(t, os.WriteFile(patches, []byte(`{"Replace": {"/vendor/db.go": "/patched/db.go"}}`), 0o644))

		inherited, err := inheritedOverlay("-mod=vendor " + quote + "-overlay=" + patches + quote)
		must(t, err)
		path, err := inherited.write(t.TempDir(), map[string]string{"/runtime/proc.go": ""})
		must(t, err)

		merged, err := inheritedOverlay("-overlay=" + path)
		must(t, err)
		if len(merged.Replace) != 2 || merged.Replace["/vendor/db.go"] != "/patched/db.go" {
			t.Errorf("%s: the overlay has %v", name, merged.Replace)
		}
	}
}

func TestSeedDeterminesTheBubble(t *testing.T) {
	longtest.Heavy(t)
	probe := buildProbe(t)
	run := func(test, seed string) string {
		cmd := exec.Command(probe, "-test.run="+test, "-seed="+seed)
		cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=off", "GOMEMLIMIT=off")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("run the probe: %v\n%s", err, out)
		}
		return string(out)
	}

	first := run("Inside", "1")
	for range 5 {
		if again := run("Inside", "1"); again != first {
			t.Fatalf("one seed gave both %q and %q", first, again)
		}
	}
	if run("Inside", "2") == first {
		t.Error("two seeds gave the same events")
	}

	outside := run("Outside", "1")
	if run("Outside", "1") == outside {
		t.Error("random numbers repeat outside the bubble, so the simulation would never try new seeds")
	}
}

// buildProbe compiles testdata/probe with the overlay, and returns the path of the binary.
func buildProbe(t *testing.T) string {
	dir := t.TempDir()
	flag, err := prepare(dir, edits, releaseFlags)
	if err != nil {
		t.Skipf("the simulation is not repeatable with this Go: %v", err)
	}

	binary := filepath.Join(dir, "probe")
	build := []string{"test", "-c", "-vet=off", "-o", binary, flag}
	_, err = runGo(slices.Concat(build, releaseFlags, []string{"./testdata/probe"})...)
	must(t, err)
	return binary
}
