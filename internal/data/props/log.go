package props

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"slices"
)

// The log holds the changes since the whole document was last saved. Each line has the hexadecimal
// CRC-32C of a document of the changed buckets, a space, and that document. Merging is idempotent,
// so the saved document may already include some of these changes.

// minLogBytes is the log's size limit for a small document. For a larger document, the limit is the
// document's size. Saving the whole document whenever the log is full therefore only doubles the
// average cost of a change.
const minLogBytes = 64 << 10

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// logLine returns a log line with the state in s of the changed buckets. It sorts changed in place.
func logLine(s *Set, changed []bucketKey) []byte {
	slices.SortFunc(changed, bucketKey.compare)
	encoded := make([][]byte, len(changed))
	for i, k := range changed {
		encoded[i] = s.entry(k).encoded
	}
	document := encodeDocument(encoded)
	return fmt.Appendf(nil, "%08x %s\n", crc32.Checksum(document, castagnoli), document)
}

// decodeLog decodes and merges all lines of a log. It ignores a last line that is incomplete or
// contains zero bytes, because a crash interrupted that write and its change was never
// acknowledged. Any other corruption is an error.
func decodeLog(data []byte) (map[bucketKey]state, error) {
	all := make(map[bucketKey]state)
	for number := 1; len(data) > 0; number++ {
		line, rest, complete := bytes.Cut(data, []byte{'\n'})
		states, err := decodeLine(line)
		if len(rest) == 0 && (!complete || bytes.IndexByte(line, 0) >= 0) {
			return all, nil
		}
		if err != nil {
			return nil, fmt.Errorf("line %d of the log: %w", number, err)
		}
		for k, s := range states {
			all[k], _ = all[k].merge(s)
		}
		data = rest
	}
	return all, nil
}

// decodeLine verifies the checksum of one log line and decodes its document.
func decodeLine(line []byte) (map[bucketKey]state, error) {
	sum, document, _ := bytes.Cut(line, []byte{' '})
	want, err := hex.DecodeString(string(sum))
	if err != nil || len(want) != 4 || binary.BigEndian.Uint32(want) != crc32.Checksum(document, castagnoli) {
		return nil, fmt.Errorf("%w: checksum mismatch", ErrCorrupt)
	}
	return decodeDocument(document)
}
