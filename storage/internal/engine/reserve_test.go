package engine

import (
	"fmt"
	"testing"

	"cartwheel/internal/base/humanize"
	"cartwheel/storage/internal/lsm"
)

// At every size of the database, each class has space that the classes before it cannot use, and a compaction has
// space that no class can use.
func TestEachClassHasItsOwnPartOfTheReserve(t *testing.T) {
	for _, memTable := range []int64{mib, 4 * mib, 8 * mib} {
		for data := int64(0); data < 1<<44; data = data*9/8 + mib {
			above := ReserveFor(data, memTable)
			for _, limit := range []int64{
				MinFreeFor(ClassTombstone, data, memTable), MinFreeFor(ClassRecovery, data, memTable),
				MinFreeFor(ClassDelete, data, memTable), MinFreeFor(ClassDrop, data, memTable), CompactionHeadroom(data, memTable),
			} {
				if above-limit < TableSpace(memTable)/2 {
					t.Fatalf("%s of data, memtables of %s: the limit %s follows %s", humanize.Bytes(data), humanize.Bytes(memTable),
						humanize.Bytes(limit), humanize.Bytes(above))
				}
				above = limit
			}
		}
	}
}

func TestDeletesLeaveRoomToCompactAFullLevel0(t *testing.T) {
	o := lsm.Options("", lsm.DefaultMemTableBytes, true)
	input := int64(o.NumLevelZeroTablesStall)*TableSpace(o.MemTableSize) + o.BaseLevelSize
	for data := input; data < 1<<44; data *= 2 {
		d := DiskState{Free: MinFreeFor(ClassDrop, data, o.MemTableSize), Data: data, MemTable: o.MemTableSize}
		if d.SpareBytes() < input {
			t.Errorf("%s of data: a compaction of %s has only %s", humanize.Bytes(data), humanize.Bytes(input), humanize.Bytes(d.SpareBytes()))
		}
	}
}

func TestReserveGrowsWithTheDatabase(t *testing.T) {
	cases := []struct{ tables, least, most int64 }{
		{0, 70 * mib, 80 * mib},           // five tables of 15 MiB and a transaction
		{100 * mib, 170 * mib, 180 * mib}, // and one copy of a small database
		{10 << 30, 2 << 30, 2300 * mib},   // parts of a large one
		{1 << 40, 2 << 30, 20 << 30},      // tables double with each level
	}
	for _, c := range cases {
		if got := ReserveFor(c.tables, lsm.DefaultMemTableBytes); got < c.least || got > c.most {
			t.Errorf("the reserve for %s is %s, want %s to %s", humanize.Bytes(c.tables), humanize.Bytes(got), humanize.Bytes(c.least),
				humanize.Bytes(c.most))
		}
	}
	if got := (DiskState{MemTable: lsm.DefaultMemTableBytes, minFree: 1 << 40}).Reserve(); got != 1<<40 {
		t.Errorf("a raised reserve is %s", humanize.Bytes(got))
	}
}

// If all replicas flushed at the same moment, the whole quorum would stall, so each node has its
// own memtable size.
func TestMemTablesDifferByOwner(t *testing.T) {
	seen := map[int64]bool{}
	for i := range 1000 {
		owner := fmt.Sprint("node ", i)
		n := lsm.JitteredMemTableSize(lsm.DefaultMemTableBytes, owner)
		if n < lsm.DefaultMemTableBytes || n >= lsm.MaxJitteredMemTableSize(lsm.DefaultMemTableBytes) {
			t.Fatalf("%s has memtables of %s", owner, humanize.Bytes(n))
		}
		seen[n/mib] = true
	}
	if len(seen) != 4 {
		t.Errorf("memtables have %v MiB", seen)
	}
}

// The reserve of the normal memtable size lets a stalled level 0 of large memtables be compacted into the base level.
func TestReserveCoversLargeMemTables(t *testing.T) {
	const normal = lsm.DefaultMemTableBytes
	input := lsm.Level0Stall*(lsm.MaxJitteredMemTableSize(normal)+3*normal) + lsm.LevelBytes(normal)
	for data := int64(mib); data < 1<<42; data *= 2 {
		if spare := ReserveFor(data, normal) - MinimumSpace(normal); spare < min(data, input) {
			t.Errorf("with %d bytes of data, compactions have %d bytes, but need %d", data, spare, min(data, input))
		}
	}
}
