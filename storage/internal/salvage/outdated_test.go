package salvage

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4/y"

	"cartwheel/storage/internal/codec"
)

// withCreation appends a record to a MANIFEST. The record creates a table, and its change ends with note.
func withCreation(manifest []byte, id byte, note []byte) []byte {
	change := append([]byte{1 << 3, id}, note...)
	record := append([]byte{1<<3 | 2, byte(len(change))}, change...)

	manifest = binary.BigEndian.AppendUint32(manifest, uint32(len(record)))
	manifest = binary.BigEndian.AppendUint32(manifest, crc32.Checksum(record, castagnoli))
	return append(manifest, record...)
}

func TestHistory(t *testing.T) {
	manifest := NewManifest(map[uint64]uint8{1: 0, 3: 0})
	manifest = withCreation(manifest, 5, CommitNote(300))
	manifest = withCreation(manifest, 6, []byte{14 << 3, 0xff, 0x7f})
	manifest = withCreation(manifest, 7, nil)
	manifest = withCreation(manifest, 8, CommitNote(400))

	past := readHistory(manifest[:len(manifest)-1])
	unknown := unknownIngestions(past, []logFile{{ingested: []uint64{2, 3, 4}}, {ingested: []uint64{5, 7, 8}}})
	if past.commit != 300 || !slices.Equal(unknown, []uint64{4, 8}) {
		t.Errorf("the commit is %d, and the unknown tables are %v", past.commit, unknown)
	}
}

func TestOnlyOneKeyNamesAnIngestedTable(t *testing.T) {
	value := codec.EncodeMetadata(ingestedTableKey, 9)
	if id, ok := ingestedTableIn(y.KeyWithTs(ingestedTableKey, 1), value); id != 9 || !ok {
		t.Errorf("the entry names table %d: %t", id, ok)
	}
	if _, ok := ingestedTableIn(y.KeyWithTs([]byte("other"), 1), value); ok {
		t.Error("another key names a table")
	}
}

func TestNewerTablesAreComplete(t *testing.T) {
	past := history{named: map[uint64]bool{2: true, 4: true}, summedUp: 2}
	old, newer := tableFile{newest: 10}, tableFile{newest: 11}

	for name, c := range map[string]struct {
		found map[uint64]tableFile
		want  bool
	}{
		"no gap":                    {map[uint64]tableFile{3: newer, 4: old, 5: newer}, true},
		"later unfinished output":   {map[uint64]tableFile{3: newer, 4: old, 7: old}, true},
		"a gap below a known table": {map[uint64]tableFile{4: old, 5: newer}, false},
		"a gap between new tables":  {map[uint64]tableFile{3: newer, 6: newer}, false},
		"an ingested table":         {map[uint64]tableFile{3: newer, 5: old, 6: newer}, false},
		"a newer ingested table":    {map[uint64]tableFile{3: newer, 5: {newest: 11, looksIngested: true}}, false},
	} {
		if got := areNewerTablesComplete(past, c.found, 10); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestLacksCommits(t *testing.T) {
	anchored := tableFile{newest: 10, anchor: 10}
	logFrom := func(first uint64) logFile { return logFile{first: first, last: first + 4, hasAnchor: true} }

	for name, c := range map[string]struct {
		note  uint64
		table tableFile
		logs  []logFile
		want  bool
	}{
		"consecutive logs":           {20, anchored, []logFile{logFrom(1), logFrom(11), logFrom(16)}, false},
		"a gap after the tables":     {0, anchored, []logFile{logFrom(12)}, true},
		"a gap between logs":         {0, anchored, []logFile{logFrom(11), logFrom(17)}, true},
		"a later ingestion":          {16, anchored, []logFile{logFrom(11)}, true},
		"a table without the anchor": {0, tableFile{newest: 10}, []logFile{logFrom(12)}, false},
		"a log without the anchor":   {0, anchored, []logFile{{first: 12, last: 13}}, false},
	} {
		got := lacksCommits(history{commit: c.note}, map[uint64]uint8{1: 0}, map[uint64]tableFile{1: c.table}, c.logs)
		if got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestCheckpointIsOutdated(t *testing.T) {
	checkpoint, current := map[uint64]uint8{1: 0}, map[uint64]uint8{2: 1, 3: 0, 4: 0}
	flushed := map[uint64]tableFile{3: {newest: 30}}

	for name, c := range map[string]struct {
		output map[uint64]tableFile
		want   bool
	}{
		"the log has the output's commits": {map[uint64]tableFile{2: {newest: 15}}, false},
		"the output is newer":              {map[uint64]tableFile{2: {newest: 16}}, true},
		"the output is corrupt":            {map[uint64]tableFile{2: {err: errors.New("corrupt")}}, true},
		"the output is missing":            {map[uint64]tableFile{}, true},
	} {
		found := c.output
		found[1], found[3] = tableFile{newest: 10}, flushed[3]

		if got := isCheckpointOutdated(checkpoint, current, found, flushed, []logFile{{first: 11, last: 15}}); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
