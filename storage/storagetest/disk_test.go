package storagetest

import (
	"path/filepath"
	"testing"
)

func TestMain(m *testing.M) { MainOnDisk(m) }

func TestFindDiskPassesOverMemoryAndMissingDirectories(t *testing.T) {
	disk := t.TempDir()
	if _, err := dirtyPages(disk); err != nil {
		t.Skip(err)
	}
	if got := findDisk("/dev/shm", "", filepath.Join(disk, "missing"), "/proc", disk); got != disk {
		t.Errorf("found %q, want %q", got, disk)
	}
}
