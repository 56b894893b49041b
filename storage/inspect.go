package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"

	"github.com/dgraph-io/badger/v4/fb"
)

// This file knows what Badger's files look like, as far as damage must be found before Badger reads
// them: some damage would end the process there, and some would make Badger delete sound files. All
// functions here are pure.

const (
	// logHeadBytes is the length of a log's head: the number of an encryption key, 0 here, and 12
	// random bytes.
	logHeadBytes = 20
	// entryCommit is set in the first byte of the last entry of a transaction.
	entryCommit = 1 << 7
	// maxLogKeyBytes is the longest key that Badger accepts.
	maxLogKeyBytes = 1 << 16
	// sector is the least that a disk writes as a whole.
	sector = 512
)

// commitKey is the key of an entry that ends a transaction.
var commitKey = []byte("!badger!txn")

// soundLog returns how many bytes of a log are whole transactions, and whether the bytes after them
// are damaged. Otherwise they are unused space, or a commit that a crash has cut off, which was
// never acknowledged.
//
//	head | entry entry commit | entry commit | entry ent~~~~ 0000000
//	                                         └ end
//
// What comes after end tells what has happened:
//
//	only zeros                          unused space
//	a part of one commit                the process was killed, or the power cut, while it was written
//	one commit with a blank sector      the power was cut before its sync had ended
//	a part of one commit, and no zeros  damaged: a log has unused space until it is replayed, so the file was cut
//	one whole commit, but a wrong sum   damaged: it was written, and has changed since
//	several commits                     damaged: the first was synced before the second began, unless
//	                                    Durability is OS, and then acknowledged writes are lost as well
func soundLog(log []byte) (end int, damaged bool) {
	if len(log) < logHeadBytes {
		return 0, true
	}
	at := logHeadBytes
	end = at
	for {
		n, sound := logEntry(log[at:])
		if !sound {
			// A commit is synced before the next one begins, so a crash can only cut off the last one. After
			// a killed process an entry ends in the middle. After a power cut some sectors are blank.
			commits := countCommits(log[at:])
			whole := n > 0 && !blank(log[at+n-crc32.Size:at+n])
			short := !blank(log[max(end, len(log)-sector):])
			if n > 0 && tornInChecksum(log, at, n) {
				return end, short
			}
			return end, short || commits > 1 || (commits == 1 || whole) && !hasHole(log, at)
		}
		commits := log[at]&entryCommit != 0
		// Entries without the one that commits them do not count.
		if at += n; commits {
			end = at
		}
	}
}

// tornInChecksum reports whether the log ends at a sector boundary inside the checksum of the entry of n bytes at this offset,
// and has the correct bytes of the checksum up to there.
func tornInChecksum(log []byte, at, n int) bool {
	from := at + n - crc32.Size
	written := -from & (sector - 1)
	want := binary.BigEndian.AppendUint32(nil, crc32.Checksum(log[at:from], castagnoli))
	return written < crc32.Size && bytes.HasPrefix(log[from:], want[:written]) && blank(log[from+written:])
}

// logEntry returns the length of the first entry in log, 0 if it is longer than log, and whether it
// is sound.
//
//	flags (2) | lengths of key and value, expiry (varints) | key | value | CRC-32C (4)
func logEntry(log []byte) (n int, sound bool) {
	const fixed = 2 // flags
	if len(log) < fixed {
		return 0, false
	}
	at := fixed
	var numbers [3]uint64 // length of key, length of value, expiry
	for i := range numbers {
		v, size := binary.Uvarint(log[at:])
		if size <= 0 {
			return 0, false
		}
		numbers[i], at = v, at+size
	}
	key, value := numbers[0], numbers[1]
	if key == 0 || key > maxLogKeyBytes || value > uint64(len(log)) {
		return 0, false
	}
	n = at + int(key+value) + crc32.Size
	if n > len(log) {
		return 0, false
	}
	sum := binary.BigEndian.Uint32(log[n-crc32.Size:])
	return n, crc32.Checksum(log[:n-crc32.Size], castagnoli) == sum
}

// countCommits returns how many transactions end in log, sound or not. An end that is itself cut
// off does not count: key and timestamp are followed by the digits of a number and the checksum.
func countCommits(log []byte) (n int) {
	for {
		_, after, found := bytes.Cut(log, commitKey)
		if !found {
			return n
		}
		log = after
		sum := bytes.TrimLeft(after[min(8, len(after)):], "0123456789")
		if len(sum) >= crc32.Size && !blank(sum[:crc32.Size]) {
			n++
		}
	}
}

// hasHole reports whether a whole sector is blank between from and the last used byte of a log.
func hasHole(log []byte, from int) bool {
	// The unused rest of a log is blank, too, and is no hole.
	used := len(bytes.TrimRight(log, "\x00"))
	for at := from; ; {
		next := (at/sector + 1) * sector
		if next > used {
			return false
		}
		if blank(log[at:next]) {
			return true
		}
		at = next
	}
}

func blank(b []byte) bool { return !slices.ContainsFunc(b, func(c byte) bool { return c != 0 }) }

var errTableEnd = errors.New("the table footer is invalid")

// tableEnd is where the index of a table lies and what its checksum should be.
type tableEnd struct {
	index, length int64
	sum           []byte
}

// maxTableEnd is how many bytes parseTableEnd needs: length of the index, checksum, length of the
// checksum.
const maxTableEnd = 4 + (1 + binary.MaxVarintLen64) + 4

// parseTableEnd reads the last bytes of a table that is size bytes long.
//
//	blocks | index | length of index (4) | its checksum | length of checksum (4)
func parseTableEnd(last []byte, size int64) (e tableEnd, err error) {
	at := len(last) - 4
	if at < 0 {
		return e, errTableEnd
	}
	sum := int(binary.BigEndian.Uint32(last[at:]))
	if sum > at-4 {
		return e, errTableEnd
	}
	e.sum = last[at-sum : at]
	e.length = int64(binary.BigEndian.Uint32(last[at-sum-4:]))
	e.index = size - int64(len(last)-at) - int64(sum) - 4 - e.length
	if e.index <= 0 || e.length == 0 {
		return e, errTableEnd
	}
	return e, nil
}

// newestIn returns the highest timestamp in a table, according to its index. The index must have
// the checksum sum.
func newestIn(index, sum []byte) (uint64, error) {
	// Badger stores a protobuf message. Field 2 is the CRC. Field 1, the kind of checksum, is 0 and
	// left out.
	want := binary.AppendUvarint([]byte{2 << 3}, uint64(crc32.Checksum(index, castagnoli)))
	if !bytes.Equal(sum, want) {
		return 0, errors.New("the table index does not match its checksum")
	}
	return fb.GetRootAsTableIndex(index, 0).MaxVersion(), nil
}

// manifestHead begins every MANIFEST: a text, the version of the user's format, and that of
// Badger's.
var manifestHead = []byte{'B', 'd', 'g', 'r', 0, 0, 0, 8}

// soundManifest returns how many bytes of a MANIFEST can be read: the head and whole records, or 0.
func soundManifest(manifest []byte) int {
	if !bytes.HasPrefix(manifest, manifestHead) {
		return 0
	}
	at := len(manifestHead)
	// Each record is: length (4), CRC-32C (4), changes. A crash may cut off the last one.
	for len(manifest)-at >= 8 {
		length, sum := int64(binary.BigEndian.Uint32(manifest[at:])), binary.BigEndian.Uint32(manifest[at+4:])
		if int64(len(manifest)-at-8) < length || crc32.Checksum(manifest[at+8:at+8+int(length)], castagnoli) != sum {
			break
		}
		at += 8 + int(length)
	}
	return at
}

// newManifest returns a MANIFEST that names these tables, each with its level.
func newManifest(levels map[uint64]uint8) []byte {
	var changes []byte
	for id, level := range levels {
		// A protobuf message: field 1 is the table, 2 the change (0: created), 3 the level.
		change := binary.AppendUvarint([]byte{1 << 3}, id)
		if level > 0 {
			change = append(change, 3<<3, level)
		}
		changes = append(changes, 1<<3|2, byte(len(change)))
		changes = append(changes, change...)
	}
	b := slices.Clone(manifestHead)
	b = binary.BigEndian.AppendUint32(b, uint32(len(changes)))
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(changes, castagnoli))
	return append(b, changes...)
}
