package guard

import (
	"encoding/binary"
	"hash/crc32"
	"sort"

	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"cartwheel/storage/internal/codec"
)

// filterChunkBytes is how much of a bloom filter one checksum covers.
const filterChunkBytes = 256

// indexSums has checksums for the small parts of a table's index. The file has only one checksum for
// the whole index, which would be too slow for each read. The zero value trusts nothing.
type indexSums struct {
	index     *fb.TableIndex
	entrySums []uint32 // one for the entry of each block

	filter     []byte // the bits of the bloom filter
	probes     uint8
	filterSums []uint32
}

// newIndexSums computes the checksums of an index that table.OpenTable has just verified.
//
//	blocks | index | index length (4) | index checksum | checksum length (4)
func newIndexSums(t *table.Table) (s indexSums) {
	checksumBytes := int(binary.BigEndian.Uint32(t.Data[len(t.Data)-4:]))
	end := len(t.Data) - 4 - checksumBytes - 4
	s.index = fb.GetRootAsTableIndex(t.Data[end-t.IndexSize():end], 0)

	s.entrySums = make([]uint32, s.index.OffsetsLength())
	for block := range s.entrySums {
		_, s.entrySums[block] = s.readEntry(block)
	}

	// The last byte of a filter is its number of probes.
	if filter := s.index.BloomFilterBytes(); len(filter) > 1 {
		s.filter = filter[:len(filter)-1]
		s.probes = filter[len(filter)-1]
	}
	s.filterSums = make([]uint32, (len(s.filter)+filterChunkBytes-1)/filterChunkBytes)
	for chunk := range s.filterSums {
		s.filterSums[chunk] = s.sumOfChunk(chunk)
	}
	return s
}

// readEntry returns the first key of a block, and a checksum of that key and of the block's position.
// It panics on some corruption.
func (s *indexSums) readEntry(block int) (firstKey []byte, sum uint32) {
	var entry fb.BlockOffset
	if !s.index.Offsets(&entry, block) {
		panic("the index of a table has no blocks")
	}

	firstKey = entry.KeyBytes()
	return firstKey, crc32.Update(entry.Offset(), codec.Castagnoli, firstKey) + entry.Len()
}

// firstKey returns the first key of a block, and whether the block's entry is intact.
func (s *indexSums) firstKey(block int) (key []byte, isIntact bool) {
	key, sum := s.readEntry(block)
	return key, sum == s.entrySums[block]
}

// blockAfter repeats Badger's binary search for the first block that starts after key. The intact index
// is sorted, so the result is right if the entries of that block and of the previous block are intact.
func (s *indexSums) blockAfter(key []byte) (block int, isIntact bool) {
	block = sort.Search(len(s.entrySums), func(i int) bool {
		first, _ := s.readEntry(i)
		return y.CompareKeys(first, key) > 0
	})

	for i := max(block-1, 0); i <= block && i < len(s.entrySums); i++ {
		if _, isIntact := s.firstKey(i); !isIntact {
			return 0, false
		}
	}
	return block, true
}

func (s *indexSums) sumOfChunk(chunk int) uint32 {
	start := chunk * filterChunkBytes
	end := min(start+filterChunkBytes, len(s.filter))
	return crc32.Checksum(s.filter[start:end], codec.Castagnoli)
}

// rulesOut reports whether an intact part of the bloom filter shows that the table lacks the key with this
// hash. It probes the same bits as y.Filter.
func (s *indexSums) rulesOut(hash uint32) bool {
	step := hash>>17 | hash<<15
	for i := range uint32(s.probes) {
		bit := (hash + i*step) % uint32(8*len(s.filter))
		chunk := int(bit / 8 / filterChunkBytes)

		isClear := s.filter[bit/8]>>(bit%8)&1 == 0
		if isClear && s.sumOfChunk(chunk) == s.filterSums[chunk] {
			return true
		}
	}
	return false
}
