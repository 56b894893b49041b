package engine

import (
	"math"
	"testing"

	"cartwheel/storage/internal/disk"
)

func TestLackOfInodesCountsAsAFullDisk(t *testing.T) {
	for _, c := range []struct {
		free, total              uint64
		resumes, writes, deletes bool
	}{
		{0, 0, true, true, true},
		{math.MaxUint64, 5000, true, true, true},
		{200, 256, true, true, true},
		{1250, 1e6, true, true, true},
		{1000, 1e6, false, true, true},
		{999, 1e6, false, false, true},
		{249, 1e6, false, false, false},
		{0, 256, false, false, false},
	} {
		d := DiskState{Free: 1 << 40, MemTable: 8 << 20, Inodes: disk.Inodes{Free: c.free, Total: c.total}}

		got := [...]bool{!d.LowOnSpace(true), !d.LowOnSpace(false), d.BudgetFor(ClassValue) > 0, d.BudgetFor(ClassDelete) > 0}
		want := [...]bool{c.resumes, c.writes, c.writes, c.deletes}
		if got != want {
			t.Errorf("%+v: resuming, staying writable, values and deletes are %v, want %v", d.Inodes, got, want)
		}
	}
}

func TestInodesCountOnlyOnceSomeWereFree(t *testing.T) {
	var filter inodeFilter
	exhausted := disk.Inodes{Total: 5000}
	if got := filter.credible(exhausted); got.Total != 0 {
		t.Errorf("a file system that has never had a free inode counts as %+v", got)
	}

	filter.credible(disk.Inodes{Free: 1, Total: 5000})
	if got := filter.credible(exhausted); got != exhausted {
		t.Errorf("a file system that has lost its last inode counts as %+v", got)
	}
}
