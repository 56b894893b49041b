package lsm

// IngestingDB lists the methods that the patch "ingest" adds to badger.DB.
type IngestingDB interface {
	// FlushedVersion returns the highest version in the tables, or 0 if there are none.
	FlushedVersion() uint64
	// StartIngestion reserves the keys from first to last in the last level, so that no compaction
	// writes there. It returns nil if a compaction must run first.
	StartIngestion(first, last []byte) Ingestion
}

// An Ingestion adds entries to the last level. It is an alias, because the patch cannot import this
// package. Its methods must be called in this order, and only Close is required.
type Ingestion = interface {
	// OverlapBytes returns the size of the existing tables that Write has to rewrite.
	OverlapBytes() int64
	// Write makes synced tables, which no reader sees yet. The keys must be sorted and reserved. It
	// calls grew as a compaction does. If an existing table is not readable, it writes nothing.
	// The caller must sync the directory before Install.
	Write(keys, values [][]byte, version uint64, grew func(int64)) (isReadable bool, err error)
	// FreedBytes returns the size of the old versions that Write has left out of the rewritten tables.
	FreedBytes() int64
	// Install adds the tables to the MANIFEST, and then shows them to readers. It returns the id of one of them.
	// note is an encoded protobuf field, which the MANIFEST stores with that table.
	Install(note []byte) (table uint64, err error)
	// Close ends the reservation, and deletes the tables that the database does not use.
	Close() error
}
