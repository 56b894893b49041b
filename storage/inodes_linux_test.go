package storage

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"cartwheel/internal/testkit/longtest"
)

// useAllInodes creates dir, and fills it with directories until the file system refuses.
func useAllInodes(t *testing.T, dir string) {
	t.Helper()
	for i := 0; ; i++ {
		err := os.MkdirAll(filepath.Join(dir, strconv.Itoa(i)), 0o700)
		if errors.Is(err, unix.ENOSPC) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestStoreIsReadOnlyWhileNoInodeIsFree(t *testing.T) {
	longtest.Heavy(t)
	t.Parallel()
	mount := mountSmallDisk(t)
	if err := unix.Mount("tmpfs", mount, "tmpfs", unix.MS_REMOUNT, "nr_inodes=400"); err != nil {
		t.Fatal(err)
	}
	s := mustOpenHooked(t, smallConfig(filepath.Join(mount, "objects")), defaultHooks())

	others := filepath.Join(mount, "others")
	useAllInodes(t, others)
	_, refusal := put(s, partitionedKey(1), blindWrite("v"))
	for _, err := range []error{refusal, s.LowOnSpace()} {
		if !errors.Is(err, ErrNoSpace) || !strings.Contains(err.Error(), " inodes ") {
			t.Fatalf("the error is %v, want ErrNoSpace with a text that names the inodes", err)
		}
	}

	if err := os.RemoveAll(others); err != nil {
		t.Fatal(err)
	}
	await(t, "the end of read-only mode", func() bool { return s.Fenced() == nil })
	if _, err := put(s, partitionedKey(1), blindWrite("v")); err != nil {
		t.Error(err)
	}
}

func TestStartWithTooFewInodesNamesThem(t *testing.T) {
	longtest.Heavy(t)
	mount := mountSmallDisk(t)
	if err := unix.Mount("tmpfs", mount, "tmpfs", unix.MS_REMOUNT, "nr_inodes=400"); err != nil {
		t.Fatal(err)
	}
	cfg := smallConfig(filepath.Join(mount, "objects"))
	if err := mustOpenHooked(t, cfg, defaultHooks()).Close(); err != nil {
		t.Fatal(err)
	}

	others := filepath.Join(mount, "others")
	useAllInodes(t, others)
	if err := os.Remove(filepath.Join(others, "0")); err != nil {
		t.Fatal(err)
	}
	_, err := Open(cfg)
	if !errors.Is(err, ErrNoSpace) || !strings.Contains(err.Error(), " inodes ") {
		t.Fatalf("the error is %v, want ErrNoSpace with a text that names the inodes", err)
	}

	if err := os.RemoveAll(others); err != nil {
		t.Fatal(err)
	}
	mustOpenHooked(t, cfg, defaultHooks())
}
