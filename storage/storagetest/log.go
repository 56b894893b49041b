package storagetest

import (
	"encoding/binary"
	"hash/crc32"
)

// A Badger v4 write-ahead log has a header, followed by entries of this form:
//
//	meta (1) | user meta (1) | key length, value length, expiry (uvarints) | key | value | CRC-32C (4)
//
// A transaction is a sequence of entries, of which the last has bitFinTxn set.
const (
	logHeaderBytes = 20
	entryHeadBytes = 22 // Badger's maximum size of an entry header
	bitFinTxn      = 1 << 7
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// scanLog returns the offset at which the log's last transaction starts, whether or not it is
// complete, and the offset at which the valid entries end.
func scanLog(log []byte) (lastTxn, end int) {
	at := min(logHeaderBytes, len(log))
	lastTxn = at
	finished := false // whether the previous entry ended a transaction
	for {
		n, meta := scanEntry(log[at:])
		if n == 0 {
			return lastTxn, at
		}
		if finished {
			lastTxn = at
		}
		finished = meta&bitFinTxn != 0
		at += n
	}
}

// scanEntry returns the length and the meta byte of the entry at the start of b. The length is 0 if
// there is no complete, valid entry.
func scanEntry(b []byte) (n int, meta byte) {
	if len(b) < 2 {
		return 0, 0
	}
	at := 2
	var lengths [3]uint64
	for i := range lengths {
		v, size := binary.Uvarint(b[at:])
		if size <= 0 {
			return 0, 0
		}
		lengths[i], at = v, at+size
	}
	key, value := lengths[0], lengths[1]
	if key == 0 || key > uint64(len(b)) || value > uint64(len(b)) || at+int(key+value)+4 > len(b) {
		return 0, 0
	}
	at += int(key + value)
	if crc32.Checksum(b[:at], castagnoli) != binary.BigEndian.Uint32(b[at:]) {
		return 0, 0
	}
	return at + 4, b[0]
}

// incompleteTransaction returns at most limit bytes of copies of the given valid entries. It leaves
// out the entries that end a transaction, because no crash appends an old commit to a log.
func incompleteTransaction(entries []byte, limit int) (copies []byte) {
	for len(entries) > 0 && len(copies) < limit {
		n, meta := scanEntry(entries)
		if meta&bitFinTxn == 0 {
			copies = append(copies, entries[:n]...)
		}
		entries = entries[n:]
	}
	return copies[:min(len(copies), limit)]
}
