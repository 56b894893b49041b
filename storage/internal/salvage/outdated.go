package salvage

import (
	"bytes"
	"slices"

	"github.com/dgraph-io/badger/v4/y"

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

// unknownIngestions returns the ingested tables that the logs name, and that the MANIFEST has never listed.
func unknownIngestions(past history, logs []logFile) (ids []uint64) {
	for _, l := range logs {
		ids = append(ids, l.ingested...)
	}
	return slices.DeleteFunc(ids, past.knows)
}

// areNewerTablesComplete reports whether the tables that have commits after newest are all that the
// MANIFEST has missed. Badger numbers its tables consecutively, so any other unknown id may be a lost table.
// An ingested table is incomplete by itself, because its index entries are in a commit that may be missing.
func areNewerTablesComplete(past history, found map[uint64]tableFile, newest uint64) bool {
	isNewer := func(id uint64) bool { return found[id].newest > newest }

	var last uint64
	for id := range found {
		if isNewer(id) {
			last = max(last, id)
		}
	}

	for id := last; id > past.summedUp; id-- {
		isUsable := isNewer(id) && !found[id].looksIngested
		if !past.knows(id) && !isUsable {
			return false
		}
	}
	return true
}

// lacksCommits reports whether a log or an ingested table follows commits that neither the listed tables
// nor the logs have.
func lacksCommits(past history, listed map[uint64]uint8, found map[uint64]tableFile, logs []logFile) bool {
	flushed := newestCommit(listed, found)
	last := lastCommitAfter(logs, flushed)
	if past.commit > last {
		return true
	}

	// Before the anchor existed, a compaction could drop the newest commit of the tables.
	var anchor uint64
	for id := range listed {
		anchor = max(anchor, found[id].anchor)
	}
	if anchor != flushed {
		return false
	}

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
