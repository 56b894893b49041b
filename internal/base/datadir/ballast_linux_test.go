package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// A node can open its directory and save metadata files on a disk that another program keeps
// completely full.
func TestBallastFreesSpaceOnAFullDisk(t *testing.T) {
	disk := t.TempDir()
	if err := unix.Mount("tmpfs", disk, "tmpfs", 0, "size=8m"); err != nil {
		t.Skipf("needs to mount a small file system, which takes root and a kernel that allows it: %v", err)
	}
	check := func(what string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	t.Cleanup(func() { check("unmount", unix.Unmount(disk, unix.MNT_DETACH)) })
	fill := func() {
		t.Helper()
		if err := os.WriteFile(filepath.Join(disk, "foreign"), make([]byte, 8<<20), 0o600); !errors.Is(err, unix.ENOSPC) {
			t.Fatalf("fill the disk: %v", err)
		}
	}
	path, line := filepath.Join(disk, "data"), strings.Repeat("x", 5000)
	d := mustOpen(t, path)
	check("fill the ballast", d.FillBallast(4<<20))
	check("close", d.Close())
	check("remove the lock file", os.Remove(filepath.Join(path, lockFile)))
	fill()
	d = mustOpen(t, path)
	fill()
	check("save", d.Save("ring.json", []byte(line)))
	for range 2 { // the second line still fits partly into the last block of the first
		fill()
		check("append", d.Append("props.log", []byte(line)))
	}
	if data, err := d.Load("props.log"); err != nil || string(data) != line+line {
		t.Errorf("the log has %d bytes, want %d: %v", len(data), 2*len(line), err)
	}
	check("release", d.ReleaseBallast(4<<20))
	fill()
	if err := d.Save("ring.json", []byte("new")); !errors.Is(err, unix.ENOSPC) {
		t.Errorf("save without a ballast: %v", err)
	}
}
