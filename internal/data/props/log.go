package props

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"slices"
)

// The log has the changes since the whole document was saved. Each change is a line: the CRC-32C of
// a document of the changed buckets, hexadecimal, a space, and that document. Merging a line twice
// does no harm, so the saved document may have some of the changes already.

// minLogBytes is how long the log may become beside a small document. Beside a larger one it may
// become as long as the document. So saving the whole document now and then only doubles the
// average cost of a change.
const minLogBytes = 64 << 10

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// logLine returns the line for a change of these buckets.
func logLine(s *Set, changed []bucketKey) []byte {
	slices.SortFunc(changed, bucketKey.compare)
	encoded := make([][]byte, len(changed))
	for i, k := range changed {
		encoded[i] = s.buckets[k].encoded
	}
	document := encodeDocument(encoded)
	return fmt.Appendf(nil, "%08x %s\n", crc32.Checksum(document, castagnoli), document)
}

// decodeLog returns all that a log has. The last line may lack its end or have blank parts: the process or
// the machine stopped while it was written, and its change was not acknowledged. Any other damage
// is an error.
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

func decodeLine(line []byte) (map[bucketKey]state, error) {
	sum, document, _ := bytes.Cut(line, []byte{' '})
	want, err := hex.DecodeString(string(sum))
	if err != nil || len(want) != 4 || binary.BigEndian.Uint32(want) != crc32.Checksum(document, castagnoli) {
		return nil, fmt.Errorf("%w: checksum mismatch", ErrDamaged)
	}
	return decodeDocument(document)
}
