package salvage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"

	"github.com/dgraph-io/badger/v4/fb"
)

// This file parses Badger's file formats far enough to find corruption before Badger reads the
// files. Some corruption would make Badger exit the process, and some would make it delete valid
// files. All functions in this file are pure.

const (
	// logHeaderBytes is the length of a write-ahead log's header. The header has an encryption key
	// id, which is always 0 here, and 12 random bytes.
	logHeaderBytes = 20
	// entryCommit is set in the first byte of the last entry of a transaction.
	entryCommit = 1 << 7
	// maxLogKeyBytes is the longest key that Badger accepts.
	maxLogKeyBytes = 1 << 16
	// sectorBytes is the smallest unit that a disk writes atomically.
	sectorBytes = 512
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// commitKey is the key of the entry that commits a transaction.
var commitKey = []byte("!badger!txn")

// validLogLength returns the length of the prefix of a write-ahead log that consists of complete
// transactions, and whether the remaining bytes are corrupt. If they are not corrupt, they are
// unused space, or a commit that a crash interrupted and that was never acknowledged.
//
//	header | entry entry commit | entry commit | entry ent~~~~ 0000000
//	                                           └ end
//
// The bytes after end show what has happened:
//
//	only zeros                         unused space
//	part of one commit                 the process was killed or lost power during the write
//	one commit with a zero sector      power was lost before the sync finished
//	part of one commit, and no zeros   corrupt: the file was truncated, because a log
//	                                   has unused space until it is replayed
//	one full commit, wrong checksum    corrupt: the commit has changed since it was written
//	several commits                    corrupt: the first was synced before the second began,
//	                                   or Durability is OS and acknowledged writes are lost
func validLogLength(log []byte) (end int, corrupt bool) {
	if len(log) < logHeaderBytes {
		return 0, true
	}
	at := logHeaderBytes
	end = at
	for {
		n, sound := parseLogEntry(log[at:])
		if !sound {
			// Each commit is synced before the next one starts, so a crash can tear only the last
			// commit. A killed process leaves an incomplete entry, and a power failure leaves some
			// sectors zero.
			commits := countCommits(log[at:])
			whole := n > 0 && !isAllZero(log[at+n-crc32.Size:at+n])
			short := !isAllZero(log[max(end, len(log)-sectorBytes):])
			if n > 0 && tornInChecksum(log, at, n) {
				return end, short
			}
			return end, short || commits > 1 || (commits == 1 || whole) && !hasHole(log, at)
		}
		commits := log[at]&entryCommit != 0
		// Entries count only once their commit entry follows.
		if at += n; commits {
			end = at
		}
	}
}

// tornInChecksum reports whether the n-byte entry at offset at was torn at a sector boundary inside
// its checksum. In that case the checksum is correct up to the boundary, and the rest of the log is
// zero.
func tornInChecksum(log []byte, at, n int) bool {
	from := at + n - crc32.Size
	written := -from & (sectorBytes - 1)
	want := binary.BigEndian.AppendUint32(nil, crc32.Checksum(log[at:from], castagnoli))
	return written < crc32.Size && bytes.HasPrefix(log[from:], want[:written]) && isAllZero(log[from+written:])
}

// parseLogEntry returns the length of the first entry in log, and whether its checksum is correct.
// The length is 0 if the entry is malformed or extends beyond log.
//
//	flags (2) | key length, value length, expiry (varints) | key | value | CRC-32C (4)
func parseLogEntry(log []byte) (n int, sound bool) {
	const fixed = 2 // flags
	if len(log) < fixed {
		return 0, false
	}
	at := fixed
	var numbers [3]uint64 // key length, value length, expiry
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

// countCommits returns the number of commit entries in log, whether or not their checksums are
// correct. A torn commit entry does not count. In a complete one, the key and timestamp are
// followed by a decimal number and a checksum.
func countCommits(log []byte) (n int) {
	for {
		_, after, found := bytes.Cut(log, commitKey)
		if !found {
			return n
		}
		log = after
		sum := bytes.TrimLeft(after[min(8, len(after)):], "0123456789")
		if len(sum) >= crc32.Size && !isAllZero(sum[:crc32.Size]) {
			n++
		}
	}
}

// hasHole reports whether log has a sector of only zeros between the offset from and its last
// nonzero byte. For the sector that contains from, only the bytes starting at from are checked.
func hasHole(log []byte, from int) bool {
	// The unused end of a log is also zero, but is not a hole.
	used := len(bytes.TrimRight(log, "\x00"))
	for at := from; ; {
		next := (at/sectorBytes + 1) * sectorBytes
		if next > used {
			return false
		}
		if isAllZero(log[at:next]) {
			return true
		}
		at = next
	}
}

func isAllZero(b []byte) bool { return !slices.ContainsFunc(b, func(c byte) bool { return c != 0 }) }

var errTableFooter = errors.New("the table footer is invalid")

// TableFooter gives the position, length and expected checksum of a table's index.
type TableFooter struct {
	Index, Length int64
	Sum           []byte
}

// MaxTableFooterBytes is how many bytes ParseTableFooter needs: the index length, the checksum and
// the checksum length.
const MaxTableFooterBytes = 4 + (1 + binary.MaxVarintLen64) + 4

// ParseTableFooter parses the footer from last, which holds the final bytes of a table file of the
// given size.
//
//	blocks | index | index length (4) | index checksum | checksum length (4)
func ParseTableFooter(last []byte, size int64) (e TableFooter, err error) {
	at := len(last) - 4
	if at < 0 {
		return e, errTableFooter
	}
	sum := int(binary.BigEndian.Uint32(last[at:]))
	if sum > at-4 {
		return e, errTableFooter
	}
	e.Sum = last[at-sum : at]
	e.Length = int64(binary.BigEndian.Uint32(last[at-sum-4:]))
	e.Index = size - int64(len(last)-at) - int64(sum) - 4 - e.Length
	if e.Index <= 0 || e.Length == 0 {
		return e, errTableFooter
	}
	return e, nil
}

// ParseTableIndex returns a view of the index of a table. It returns an error if the index does not match the checksum sum.
func ParseTableIndex(index, sum []byte) (*fb.TableIndex, error) {
	// Badger stores the checksum as a protobuf message. Field 2 is the CRC. Field 1, the algorithm,
	// is 0 and therefore omitted.
	want := binary.AppendUvarint([]byte{2 << 3}, uint64(crc32.Checksum(index, castagnoli)))
	if !bytes.Equal(sum, want) {
		return nil, errors.New("the table index does not match its checksum")
	}
	return fb.GetRootAsTableIndex(index, 0), nil
}

// manifestHeader starts every MANIFEST. It has a magic string, the application's format version and
// Badger's format version.
var manifestHeader = []byte{'B', 'd', 'g', 'r', 0, 0, 0, 8}

// validManifestLength returns the length of the valid prefix of a MANIFEST, which consists of the
// header and complete records. It returns 0 if the header is invalid.
func validManifestLength(manifest []byte) int {
	if !bytes.HasPrefix(manifest, manifestHeader) {
		return 0
	}
	at := len(manifestHeader)
	// Each record has a length (4 bytes), a CRC-32C (4 bytes) and the changes. A crash may tear the
	// last record.
	for len(manifest)-at >= 8 {
		length, sum := int64(binary.BigEndian.Uint32(manifest[at:])), binary.BigEndian.Uint32(manifest[at+4:])
		if int64(len(manifest)-at-8) < length || crc32.Checksum(manifest[at+8:at+8+int(length)], castagnoli) != sum {
			break
		}
		at += 8 + int(length)
	}
	return at
}

// NewManifest encodes a MANIFEST from a map of table ids to levels.
func NewManifest(levels map[uint64]uint8) []byte {
	var changes []byte
	for id, level := range levels {
		// Each change is a protobuf message. Field 1 is the table id, field 2 the operation (0
		// means create), and field 3 the level.
		change := binary.AppendUvarint([]byte{1 << 3}, id)
		if level > 0 {
			change = append(change, 3<<3, level)
		}
		changes = append(changes, 1<<3|2, byte(len(change)))
		changes = append(changes, change...)
	}
	b := slices.Clone(manifestHeader)
	b = binary.BigEndian.AppendUint32(b, uint32(len(changes)))
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(changes, castagnoli))
	return append(b, changes...)
}

// IsValidBlock reports whether a table block matches its checksum, which is encoded as described in
// ParseTableIndex.
//
//	entries | checksum | checksum length (4)
func IsValidBlock(b []byte) bool {
	end := int64(len(b)) - 4
	sum := end - int64(binary.BigEndian.Uint32(b[end:]))
	if sum <= 0 {
		return false
	}
	crc := crc32.Checksum(b[:sum], castagnoli)
	// Protobuf omits a field whose value is 0.
	return crc == 0 && sum == end || bytes.Equal(b[sum:end], binary.AppendUvarint([]byte{2 << 3}, uint64(crc)))
}
