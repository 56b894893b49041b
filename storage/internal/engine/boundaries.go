package engine

import (
	"bytes"

	"cartwheel/storage/internal/codec"
)

// An ingestion must rewrite every table of the last level that overlaps its keys, even a table that
// only spans the gap which a partition has left. Compactions therefore end those tables where a
// partition ends. This moves only the boundaries between tables, and always between two keys.

// maxExtraTables limits the files that the boundaries add to a store with very many partitions.
const maxExtraTables = 512

// EndsTable is called by the patched Badger between two keys of a table for the last level. It reports
// whether the key next belongs in a new table. The sizes are those of the table so far, and of that level.
func (b badgerEvents) EndsTable(previous, next []byte, tableBytes, levelBytes int64) bool {
	minBytes := max(b.e.MinIngestBytes, levelBytes/maxExtraTables)
	return tableBytes >= minBytes && isPartitionBoundary(previous, next)
}

// isPartitionBoundary reports whether the local records of a partition begin or end between two database keys.
func isPartitionBoundary(previous, next []byte) bool {
	return !bytes.Equal(codec.RecordPartitionPrefix(previous), codec.RecordPartitionPrefix(next))
}
