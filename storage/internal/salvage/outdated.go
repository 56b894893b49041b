package salvage

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/y"
	"google.golang.org/protobuf/proto"

	"cartwheel/storage/internal/codec"
)

// A program that copies a running store sees each file at another moment. The rules in this file
// find the files that are missing from such a copy, or are older than the others.

// IngestedTableKey names the metadata entry that the first commit after an ingestion writes. Its value
// is the id of a table that the ingestion has added to the MANIFEST. Only the logs are searched for it.
const IngestedTableKey = "ingested"

var ingestedTableKey = codec.MetadataKey(IngestedTableKey)

// ingestedTableIn returns the id in a log entry of IngestedTableKey. The key must end with its timestamp.
func ingestedTableIn(key, value []byte) (id uint64, ok bool) {
	if !bytes.Equal(y.ParseKey(key), ingestedTableKey) {
		return 0, false
	}
	id, err := codec.DecodeMetadata(ingestedTableKey, value) // The log's own checksum has shown the entry intact.
	return id, err == nil
}

// unknownIngestions returns the ingested tables that the logs name, and that the MANIFEST has never
// listed. manifest must be the valid prefix of that file.
func unknownIngestions(manifest []byte, logs []logFile) (ids []uint64) {
	for _, l := range logs {
		ids = append(ids, l.ingested...)
	}

	for i, changes := range manifestRecords(manifest) {
		for _, change := range changes {
			// A rewrite sums up the history in the first record, where a later table may have replaced the ingested one.
			ids = slices.DeleteFunc(ids, func(id uint64) bool { return id == change.Id || i == 0 && id < change.Id })
		}
	}
	return ids
}

// manifestRecords returns the changes of each record in the valid prefix of a MANIFEST (see validManifestLength).
func manifestRecords(manifest []byte) (records [][]*pb.ManifestChange) {
	const recordHeaderBytes = 8
	for at := len(manifestHeader); at < len(manifest); {
		start := at + recordHeaderBytes
		at = start + int(binary.BigEndian.Uint32(manifest[at:]))

		var record pb.ManifestChangeSet
		if proto.Unmarshal(manifest[start:at], &record) != nil {
			break // readManifest does not trust such a file.
		}
		records = append(records, record.Changes)
	}
	return records
}

// lacksCommits reports whether a log continues after commits that neither the listed tables nor the other logs have.
func lacksCommits(listed map[uint64]uint8, found map[uint64]tableFile, logs []logFile) bool {
	flushed := newestCommit(listed, found)

	// Before the anchor existed, a compaction could drop the newest commit of the tables.
	var anchor uint64
	for id := range listed {
		anchor = max(anchor, found[id].anchor)
	}
	if anchor != flushed {
		return false
	}

	last := lastCommitAfter(logs, flushed)
	return slices.ContainsFunc(logs, func(l logFile) bool { return l.hasAnchor && l.last > last })
}

// isCheckpointOutdated reports whether further compactions may have followed the one that a checkpoint
// undoes. Their output is missing, or has commits that neither the checkpoint nor the logs have. current
// holds the levels in the MANIFEST, and flushed the tables that a rollback keeps.
func isCheckpointOutdated(checkpoint, current map[uint64]uint8, found, flushed map[uint64]tableFile, logs []logFile) bool {
	for id, level := range current {
		t, exists := found[id]
		isLost := !exists || t.err != nil
		if isLost && level > 0 {
			return true
		}
	}

	last := lastCommitAfter(logs, newestCommit(checkpoint, found))
	for id, t := range found {
		if _, isFlushed := flushed[id]; !isFlushed && t.newest > last {
			return true
		}
	}
	return false
}
