package engine

import (
	"testing"

	"cartwheel/storage/internal/codec"
)

func TestEndsTable(t *testing.T) {
	const minBytes = 1000
	events := badgerEvents{e: &Engine{Config: Config{MinIngestBytes: minBytes}}}

	record := func(partition uint16, name string) []byte {
		return codec.RecordKey(codec.Key{Partition: partition, Name: name})
	}
	hint := func(partition uint16) []byte {
		return codec.RecordKey(codec.Key{Partition: partition, Name: "k", Hint: "n"})
	}
	chunk := func(partition uint16) []byte { return codec.ChunkKey(codec.Key{Partition: partition, Name: "k"}, 1, 0) }

	for name, c := range map[string]struct {
		previous, next         []byte
		tableBytes, levelBytes int64
		want                   bool
	}{
		"within a partition":       {record(1, "a"), record(1, "b"), minBytes, 0, false},
		"between partitions":       {record(1, "a"), record(2, "a"), minBytes, 0, true},
		"high byte of a partition": {record(1, "a"), record(257, "a"), minBytes, 0, true},
		"before the first record":  {anchorKey, record(0, "a"), minBytes, 0, true},
		"after the last record":    {record(1, "a"), chunk(1), minBytes, 0, true},
		"between chunks":           {chunk(1), chunk(2), minBytes, 0, false},
		"between hints":            {hint(1), hint(2), minBytes, 0, false},
		"small table":              {record(1, "a"), record(2, "a"), minBytes - 1, 0, false},
		"too many tables":          {record(1, "a"), record(2, "a"), minBytes, 2 * minBytes * maxExtraTables, false},
	} {
		if got := events.EndsTable(c.previous, c.next, c.tableBytes, c.levelBytes); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
