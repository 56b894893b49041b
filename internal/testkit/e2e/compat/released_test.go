package compat

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// releasedDir has one subdirectory for each release.
const releasedDir = "../testdata/released"

// releaseWithoutBackups is the only release that had no backup command.
const releaseWithoutBackups = "eaa17db"

// backupArchives names the archive with the backups for each release in which that is not crashed.tar.xz.
var backupArchives = map[string]string{"824cf5b4": "stopped.tar.xz"}

// incompleteRestores has the reason why the restore of a release's backups exits with code 7. All objects are restored all the same.
var incompleteRestores = map[string]string{
	"824cf5b4": "the backup may miss acknowledged writes",
	"cc0fcb1d": "some saved bucket properties are not in force", // The cluster lacks the zones for local_quorum.
}

// upgradedFrom names the release whose scripts check an archive, if the archive holds that release's data after an upgrade.
var upgradedFrom = map[string]string{"cc0fcb1d/upgraded.tar.xz": "f195e044"}

// releases returns the names of all releases.
func releases(t *testing.T) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(releasedDir)
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		if entry.IsDir() {
			names = append(names, entry.Name())
		}
	}
	if len(names) == 0 {
		t.Fatalf("%s has no releases", releasedDir)
	}
	return names
}

// everythingPassed matches the summary line of a script that ran at least one check and had no failures.
var everythingPassed = regexp.MustCompile(`(?m)^([1-9]\d*) passed, 0 failed$`)

// runPython runs a Python script with additional environment variables, and returns its output. The test fails if the script does.
func runPython(t *testing.T, env []string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), e2e.LongTimeout)
	defer cancel()

	script := exec.CommandContext(ctx, "python3", args...)
	script.Env, script.WaitDelay = append(lab.Environment(), env...), e2e.OutputWaitDelay
	out, err := script.CombinedOutput()
	if err != nil {
		t.Fatalf("%s failed (%v):\n%s", args[0], err, out)
	}
	return string(out)
}

// runChecks runs a script as runPython does, and returns how many of its checks passed. The test fails unless all of them passed.
func runChecks(t *testing.T, env []string, args ...string) string {
	t.Helper()
	out := runPython(t, env, args...)
	passed := everythingPassed.FindStringSubmatch(out)
	if passed == nil {
		t.Fatalf("%s did not pass:\n%s", args[0], out)
	}
	return passed[1]
}

// unpack extracts an archive of a release into a new temporary directory, and copies the scripts for that data next to it.
func unpack(t *testing.T, release, name string) string {
	t.Helper()
	dir := t.TempDir()
	archive := filepath.Join(releasedDir, release, name)
	if out, err := exec.Command("tar", "-xJf", archive, "-C", dir).CombinedOutput(); err != nil {
		t.Fatalf("unpack %s: %v\n%s", archive, err, out)
	}
	if err := fs.WalkDir(os.DirFS(dir), ".", checkIsData); err != nil {
		t.Fatalf("%s: %v", archive, err)
	}

	writtenBy := cmp.Or(upgradedFrom[release+"/"+name], release)
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(releasedDir, writtenBy, "scripts"))); err != nil {
		t.Fatalf("copy the scripts of %s: %v", writtenBy, err)
	}
	return dir
}

// dataFile matches the files that an archive may contain. Python would import a module that lies beside verify.py.
var dataFile = regexp.MustCompile(`^(README|expected\.json|make/written\.json|backup\.cwb|backup/.+\.cwb|data/.+)$`)

// checkIsData is an [fs.WalkDirFunc] that rejects programs, because no diff or linter would show them inside an archive.
func checkIsData(name string, entry fs.DirEntry, err error) error {
	if err != nil || entry.IsDir() {
		return err
	}
	if !dataFile.MatchString(name) {
		return fmt.Errorf("%s is not a data file; keep programs in the release's directory scripts", name)
	}
	return nil
}

// verifyAndStop runs the verify.py of an unpacked archive against the cluster, and then shuts the cluster down.
func verifyAndStop(t *testing.T, d *e2e.Dev, dir string, flags ...string) {
	t.Helper()
	args := append([]string{filepath.Join(dir, "verify.py")}, flags...)
	for i := range 3 {
		args = append(args, "http://"+d.HTTPAddr(i))
	}
	t.Attr("checks_passed", runChecks(t, nil, args...))
	if code := d.Stop(t, syscall.SIGTERM); code != 0 {
		t.Errorf("exit code %d:\n%s", code, d.Stderr.String())
	}
}

// TestReleasedData opens the data directories that earlier releases wrote. Each archive has the data of three nodes, and a
// script compares objects, siblings, properties and lists with what that release returned. The script also checks
// that contexts and request ids that clients may have kept are still valid.
func TestReleasedData(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "python3", "tar", "xz")
	for _, release := range releases(t) {
		archives, err := filepath.Glob(filepath.Join(releasedDir, release, "*.tar.xz"))
		if err != nil || len(archives) == 0 {
			t.Fatalf("release %s has no data archive: %v", release, err)
		}
		for _, archive := range archives {
			t.Run(release+" "+strings.TrimSuffix(filepath.Base(archive), ".tar.xz"), func(t *testing.T) {
				t.Parallel() // The test mostly waits for anti-entropy.
				dir := unpack(t, release, filepath.Base(archive))
				d := lab.StartDev(t, "--data", filepath.Join(dir, "data"))
				d.AwaitReady(t)
				verifyAndStop(t, d, dir)
			})
		}
	}
}

// TestReleasedBackups restores the backups that earlier releases wrote, each into an empty cluster. One archive of a
// release has one backup in the directory format and one in the stream format.
func TestReleasedBackups(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "python3", "tar", "xz")
	for _, release := range releases(t) {
		if release == releaseWithoutBackups {
			continue
		}
		archive := cmp.Or(backupArchives[release], "crashed.tar.xz")
		t.Run(release+" directory", func(t *testing.T) {
			t.Parallel()
			dir := unpack(t, release, archive)
			restoreAndVerify(t, release, dir, e2e.Command{Args: []string{"restore", filepath.Join(dir, "backup")}})
		})
		t.Run(release+" stream", func(t *testing.T) {
			t.Parallel()
			dir := unpack(t, release, archive)
			stream, err := os.Open(filepath.Join(dir, "backup.cwb"))
			if err != nil {
				t.Fatal(err)
			}
			defer stream.Close()
			restoreAndVerify(t, release, dir, e2e.Command{Args: []string{"restore", "-"}, Stdin: stream})
		})
	}
}

func restoreAndVerify(t *testing.T, release, dir string, restore e2e.Command) {
	t.Helper()
	d := lab.StartDev(t)
	d.AwaitReady(t)
	restore.Args = append(restore.Args, "--endpoint", "http://"+d.HTTPAddr(0))
	p, code := lab.Run(t, e2e.LongTimeout, restore)

	wantCode := 0
	reason, isIncomplete := incompleteRestores[release]
	if isIncomplete {
		wantCode = 7
	}
	if err := p.Stderr.CheckContains(reason); code != wantCode || err != nil {
		t.Fatalf("restore: exit code %d, want %d; %v", code, wantCode, err)
	}
	verifyAndStop(t, d, dir, "--restored")
}
