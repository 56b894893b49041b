package salvage

import (
	"encoding/binary"

	"github.com/dgraph-io/badger/v4/pb"
	"google.golang.org/protobuf/proto"
)

// commitNoteTag starts a protobuf field that Badger's changes do not have: number 15, with a varint.
const commitNoteTag = 15 << 3

// CommitNote returns a field for the change that adds an ingested table to the MANIFEST. It says that
// the commit was durable before the table was listed. Badger ignores the field.
func CommitNote(commit uint64) []byte { return binary.AppendUvarint([]byte{commitNoteTag}, commit) }

// history is what the records of a MANIFEST say about the past.
type history struct {
	named map[uint64]bool // the tables that any record names
	// summedUp is the highest id in the first record. A rewrite replaces all earlier records with that record.
	summedUp uint64
	commit   uint64 // the highest CommitNote
}

// readHistory reads the valid prefix of a MANIFEST (see validManifestLength).
func readHistory(manifest []byte) history {
	const recordHeaderBytes = 8
	h := history{named: map[uint64]bool{}}

	for at, end := len(manifestHeader), validManifestLength(manifest); at < end; {
		isFirst := at == len(manifestHeader)
		start := at + recordHeaderBytes
		at = start + int(binary.BigEndian.Uint32(manifest[at:]))

		var record pb.ManifestChangeSet
		if proto.Unmarshal(manifest[start:at], &record) != nil {
			break // readManifest does not trust such a file.
		}
		for _, change := range record.Changes {
			h.add(change, isFirst)
		}
	}
	return h
}

func (h *history) add(change *pb.ManifestChange, isInFirstRecord bool) {
	h.named[change.Id] = true
	if isInFirstRecord {
		h.summedUp = max(h.summedUp, change.Id)
	}

	if note := change.ProtoReflect().GetUnknown(); len(note) > 0 && note[0] == commitNoteTag {
		commit, _ := binary.Uvarint(note[1:])
		h.commit = max(h.commit, commit)
	}
}

// knows reports whether the MANIFEST may ever have listed a table.
func (h history) knows(id uint64) bool { return h.named[id] || id <= h.summedUp }
