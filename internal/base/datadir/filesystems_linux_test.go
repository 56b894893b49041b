package datadir

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"cartwheel/internal/testkit/longtest"
)

// mountImage mounts a new file system of the type, or skips the test where that is not possible.
func mountImage(t *testing.T, fsType string) string {
	t.Helper()
	longtest.Heavy(t)
	image, dir := filepath.Join(t.TempDir(), "image"), t.TempDir()
	for _, command := range [][]string{
		{"truncate", "-s", "320M", image}, // XFS refuses less than 300 MiB
		{"mkfs." + fsType, "-q", image},
		{"mount", "-o", "loop", image, dir},
	} {
		if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
			t.Skipf("needs root, a loop device and the tools of %s: %s: %v: %s", fsType, command[0], err, out)
		}
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			t.Errorf("unmount %s: %v", dir, err)
		}
	})
	return dir
}

// fillDisk simulates another program that fills the disk.
func fillDisk(t *testing.T, dir string) {
	t.Helper()
	f, err := os.OpenFile(filepath.Join(dir, "foreign"), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for step := int64(16 << 20); step >= 4096; {
		info, err := f.Stat()
		if err == nil {
			err = unix.Fallocate(int(f.Fd()), 0, info.Size(), step)
		}
		if errors.Is(err, unix.ENOSPC) {
			step /= 2
		} else if err != nil {
			t.Fatal(err)
		}
	}
}

// XFS needs far more than one block to create a file. Btrfs frees only whole extents, and only when it commits.
func TestBallastOnRealFileSystems(t *testing.T) {
	for _, fsType := range []string{"xfs", "btrfs"} {
		t.Run(fsType, func(t *testing.T) {
			disk := mountImage(t, fsType)
			d := mustOpen(t, filepath.Join(disk, "data"))
			if err := d.FillBallast(24 << 20); err != nil {
				t.Fatal(err)
			}
			line := []byte(strings.Repeat("x", 5000))
			fillDisk(t, disk)
			if err := d.Save("ring.json", line); err != nil {
				t.Errorf("save: %v", err)
			}
			fillDisk(t, disk)
			if err := d.Append("props.log", line); err != nil {
				t.Errorf("append to a new file: %v", err)
			}
			fillDisk(t, disk)
			const need = 17 << 20 // as for a start after a crash
			var st unix.Statfs_t
			if err := errors.Join(d.ReleaseBallast(need), unix.Statfs(disk, &st)); err != nil {
				t.Fatal(err)
			}
			if free := int64(st.Bavail) * int64(st.Bsize); free < need {
				t.Errorf("%d bytes are free after the release of %d", free, need)
			}
		})
	}
}

// "rsync --sparse" and "tar --sparse" copy a ballast of zeros as a file that has the same size and no blocks.
func TestSparseBallastIsFilledAgain(t *testing.T) {
	const size = 1 << 20
	d := mustOpen(t, t.TempDir())
	path := filepath.Join(d.Path(), ballastFile)
	var st unix.Stat_t
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, size), d.FillBallast(size), unix.Stat(path, &st)); err != nil {
		t.Fatal(err)
	}
	if st.Blocks*512 < size {
		t.Errorf("the ballast takes %d bytes on the disk, want %d", st.Blocks*512, size)
	}
}

// The kernel reports a lack of inodes as a lack of space, although df shows enough of it.
func TestFullDiskAtTheStartNamesInodes(t *testing.T) {
	for cause, want := range map[error]bool{unix.ENOSPC: true, unix.EACCES: false} {
		err := notWritableError("/data", &os.PathError{Op: "open", Path: "/data/file", Err: cause})
		if !errors.Is(err, cause) || strings.Contains(err.Error(), "inodes") != want {
			t.Errorf("the error is %q; want inodes: %t", err, want)
		}
	}
}
