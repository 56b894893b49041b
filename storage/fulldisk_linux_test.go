package storage

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/vclock"

	"golang.org/x/sys/unix"
)

// The full disk is a small tmpfs. A child process, which runs this test binary again, fills it,
// because without a reserve a full disk kills the process.
const (
	fullDiskDir     = "CARTWHEEL_TEST_FULL_DISK"         // set in the child: the directory
	fullDiskReserve = "CARTWHEEL_TEST_FULL_DISK_RESERVE" // set in the child: "off" disables the reserve
	fullDiskBytes   = 96 * mib
)

// mountSmallDisk mounts a tmpfs for the test, or skips it where that is not allowed.
func mountSmallDisk(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("size=", fullDiskBytes)); err != nil {
		t.Skipf("needs to mount a small file system, which takes root and a kernel that allows it: %v", err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			t.Errorf("unmount %s: %v", dir, err)
		}
	})
	return dir
}

// fillInChild runs the child process. It returns the keys that the child has acknowledged, the
// error of its last write, its other output, and its exit error.
func fillInChild(t *testing.T, dir, reserve string) (acknowledged []string, refusal, output string, err error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestFullDisk$", "-test.timeout=10m")
	cmd.Env = append(os.Environ(), fullDiskDir+"="+dir, fullDiskReserve+"="+reserve)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	err = cmd.Run()
	for line := range strings.Lines(out.String()) {
		line = strings.TrimSuffix(line, "\n")
		if name, ok := strings.CutPrefix(line, "ack "); ok {
			acknowledged = append(acknowledged, name)
		} else if reason, ok := strings.CutPrefix(line, "refusal "); ok {
			refusal = reason
		} else {
			errs.WriteString(line + "\n")
		}
	}
	return acknowledged, refusal, errs.String(), err
}

// The child fills the disk, frees space by deleting, fills the disk again, and exits without
// closing the store. Another program then takes the last free byte.
func TestFullDisk(t *testing.T) {
	if dir := os.Getenv(fullDiskDir); dir != "" {
		fillAsChild(t, dir)
		return
	}
	longtest.Heavy(t)
	skipUnlessPatched(t, "compaction-on-request")
	t.Parallel()
	dir := mountSmallDisk(t)
	cfg := smallConfig(filepath.Join(dir, "objects"))
	acknowledged, refusal, output, err := fillInChild(t, cfg.Dir, "on")
	if err != nil {
		t.Fatalf("the child process failed: %v\n%s", err, output)
	}
	if !strings.Contains(refusal, "is full") || len(acknowledged) < 1000 {
		t.Fatalf("after %d writes the refusal is %q", len(acknowledged), refusal)
	}
	foreign := filepath.Join(dir, "foreign")
	if err := os.WriteFile(foreign, make([]byte, fullDiskBytes), 0o600); !errors.Is(err, unix.ENOSPC) {
		t.Fatalf("fill the disk: %v", err)
	}
	if _, err := Open(cfg); !errors.Is(err, ErrNoSpace) {
		t.Fatalf("a start at 0 bytes without a ballast: %v", err)
	}
	ballast := cfg.BallastBytes()
	cfg.ReleaseSpace = func(n int64) error {
		info, err := os.Stat(foreign)
		if err != nil {
			return err
		}
		n = min(n+4096, ballast)
		ballast -= n
		return os.Truncate(foreign, info.Size()-n)
	}
	s := mustOpen(t, cfg)
	for _, name := range acknowledged {
		if o := mustGet(t, s, key(name)); o.Missing() {
			t.Fatalf("acknowledged write %s is lost", name)
		}
	}
	_, err = put(s, key("again"), blindWrite("v"))
	wantNoSpace(t, "a write on the full disk", err)
	if err := unix.Mount("", dir, "", unix.MS_REMOUNT, fmt.Sprint("size=", 3*fullDiskBytes)); err != nil {
		t.Fatal(err)
	}
	await(t, "the end of read-only mode", func() bool { return s.Fenced() == nil })
	mustPut(t, s, key("again"), blindWrite("v"))
	mustClose(t, s)
}

// This shows that TestFullDisk can fail. Without the reserve, a write to the log kills the child
// process, unless a table write hits the full disk first.
func TestFullDiskWithoutReserveKills(t *testing.T) {
	longtest.Heavy(t)
	longtest.SkipUnlessEnabled(t, "TestFullDisk")
	t.Parallel()
	_, refusal, stderr, err := fillInChild(t, filepath.Join(mountSmallDisk(t), "objects"), "off")
	if err == nil && !strings.Contains(refusal, "no space left") {
		t.Errorf("without a reserve the process exited cleanly, with the refusal %q", refusal)
	}
	if strings.Contains(stderr, "Assert failed") {
		t.Errorf("Badger has lost track of its tables:\n%s", stderr)
	}
	if !strings.Contains(stderr, "SIGBUS") {
		t.Logf("the process ended without a SIGBUS: %v\n%s", err, stderr)
	}
}

// fillAsChild is what TestFullDisk does in the child process.
func fillAsChild(t *testing.T, dir string) {
	h := defaultHooks()
	if os.Getenv(fullDiskReserve) == "off" {
		h.free = func(string) (int64, error) { return 1 << 50, nil }
	}
	s, err := open(smallConfig(dir), h)
	if err != nil {
		t.Fatal(err)
	}
	fmt.Println() // Finish the line that the testing package has started.
	names, refusal := writeUntilRefused(s, "first")
	if errors.Is(refusal, ErrNoSpace) {
		for _, name := range names {
			await(t, "a delete", func() bool {
				_, err := put(s, key(name), tombstone())
				if err != nil && !errors.Is(err, ErrBusy) {
					t.Fatalf("delete %s: %v", name, err)
				}
				return err == nil
			})
		}
		await(t, "the space to come back", func() bool { return s.Stats().FreeBytes > fullDiskBytes*3/4 && s.Fenced() == nil })
		names, refusal = writeUntilRefused(s, "second")
	}
	for _, name := range names {
		fmt.Println("ack", name)
	}
	fmt.Println("refusal", refusal)
}

// writeUntilRefused writes from several goroutines. It returns the acknowledged keys, and one of the errors.
func writeUntilRefused(s *Store, prefix string) (acknowledged []string, refusal error) {
	var mu sync.Mutex
	var writers sync.WaitGroup
	for g := range 16 {
		writers.Go(func() {
			for i, err := 0, error(nil); err == nil || errors.Is(err, ErrBusy); i++ {
				name, size := fmt.Sprintf("%s-%d-%d", prefix, g, i), 3000
				if i%100 == 99 {
					size = 300_000
				}
				_, err = put(s, key(name), vclock.Write{Value: make([]byte, size)})
				mu.Lock()
				if err == nil {
					acknowledged = append(acknowledged, name)
				} else if !errors.Is(err, ErrBusy) {
					refusal = err
				}
				mu.Unlock()
			}
		})
	}
	writers.Wait()
	return acknowledged, refusal
}
