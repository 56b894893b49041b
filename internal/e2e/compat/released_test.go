package compat

import (
	"context"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"cartwheel/internal/e2e"
)

// everythingPassed is the last line of a check of old data, with a number that is not 0.
var everythingPassed = regexp.MustCompile(`(?m)^([1-9]\d*) passed, 0 failed$`)

// TestReleasedData opens what earlier versions have stored. Each archive has the data directory of
// three nodes and a program that knows what its version showed of it: objects, siblings, properties
// and lists are as they were, and what clients have kept since still means the same.
func TestReleasedData(t *testing.T) {
	t.Parallel()
	archives, err := filepath.Glob("../testdata/released/*/*.tar.xz")
	if err != nil || len(archives) == 0 {
		t.Fatalf("no data of an earlier version: %v", err)
	}
	e2e.NeedTools(t, "python3", "tar", "xz")
	for _, archive := range archives {
		version, name := filepath.Base(filepath.Dir(archive)), strings.TrimSuffix(filepath.Base(archive), ".tar.xz")
		t.Run(version+" "+name, func(t *testing.T) {
			t.Parallel() // it mostly waits until all replicas have been compared
			dir := t.TempDir()
			if out, err := exec.Command("tar", "-xJf", archive, "-C", dir).CombinedOutput(); err != nil {
				t.Fatalf("unpack %s: %v\n%s", archive, err, out)
			}
			d := lab.StartDev(t, "--data", filepath.Join(dir, "data"))
			d.AwaitReady(t)
			ctx, cancel := context.WithTimeout(t.Context(), e2e.LongTimeout)
			defer cancel()
			verify := exec.CommandContext(ctx, "python3", filepath.Join(dir, "verify.py"), "http://"+d.HTTP(0), "http://"+d.HTTP(1), "http://"+d.HTTP(2))
			out, err := verify.CombinedOutput()
			passed := everythingPassed.FindSubmatch(out)
			if err != nil || passed == nil {
				t.Fatalf("%v\n%s", err, out)
			}
			t.Attr("released_"+version+"_"+name, string(passed[1])+" checks passed")
			if code := d.Stop(t, syscall.SIGTERM); code != 0 {
				t.Errorf("exit code %d:\n%s", code, d.Stderr.String())
			}
		})
	}
}
