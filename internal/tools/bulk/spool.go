package bulk

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

const (
	// maxKeyMemory is the approximate number of bytes of keys that an import holds in memory. Each
	// key counts as its length plus keyOverhead.
	maxKeyMemory = 16 << 20
	keyOverhead  = 48
	// endRank is greater than the rank of any key.
	endRank = 1 << 62
	// A spool groups its keys into shards by rank, so that reading a range does not scan the whole file.
	spoolShards   = 1024
	ranksPerShard = endRank / spoolShards
	// spoolBlockBytes is the size at which the buffer of a shard is written to the file.
	spoolBlockBytes = 4 << 10
	// spoolHeadBytes is the size of the rank, the list number and the length that precede each key.
	spoolHeadBytes = 16
)

// keySpool stores key lists in a temporary file, and returns the keys without duplicates in the
// order of their ranks. A key's rank is derived from its hash. Spooling lets Riak finish its list
// without waiting for the copying, and the stable order lets an import resume from a checkpoint.
type keySpool struct {
	file        *os.File
	fileBytes   int64
	shards      [spoolShards]spoolShard
	labels      []listSet // by list number; keys are added to the last list
	memoryBytes uint64    // memory that all keys together would take
}

type spoolShard struct {
	blocks []spoolBlock
	buffer []byte
}

type spoolBlock struct{ offset, size int64 }

// rankedKey is a key with its rank in a keySpool.
type rankedKey struct {
	rank  uint64
	key   string
	lists listSet
}

// newKeySpool returns an empty spool. The caller must close its file.
func newKeySpool() (*keySpool, error) {
	f, err := os.CreateTemp("", "cartwheel-import-")
	if err != nil {
		return nil, fmt.Errorf("create a temporary file for the list of keys: %w; set TMPDIR to a writable directory", err)
	}
	if err := os.Remove(f.Name()); err != nil { // unlink now, so that the file disappears when the process exits
		return nil, errors.Join(err, f.Close())
	}
	return &keySpool{file: f, labels: []listSet{inPartialList}}, nil
}

// startList begins a new list, whose keys get the label in rankedKey.lists.
func (s *keySpool) startList(label listSet) { s.labels = append(s.labels, label) }

// relabelList changes the label of the current list.
func (s *keySpool) relabelList(label listSet) { s.labels[len(s.labels)-1] = label }

// add adds a key to the current list. The key's rank comes from the first 8 bytes of its SHA-256 hash.
func (s *keySpool) add(key string) error {
	sum := sha256.Sum256([]byte(key))
	rank := binary.BigEndian.Uint64(sum[:]) % endRank
	s.memoryBytes += uint64(len(key)) + keyOverhead

	shard := &s.shards[rank/ranksPerShard]
	shard.buffer = binary.BigEndian.AppendUint64(shard.buffer, rank)
	shard.buffer = binary.BigEndian.AppendUint32(shard.buffer, uint32(len(s.labels)-1))
	shard.buffer = binary.BigEndian.AppendUint32(shard.buffer, uint32(len(key)))
	shard.buffer = append(shard.buffer, key...)
	if len(shard.buffer) < spoolBlockBytes {
		return nil
	}

	n, err := s.file.Write(shard.buffer)
	shard.blocks = append(shard.blocks, spoolBlock{s.fileBytes, int64(n)})
	shard.buffer = nil
	s.fileBytes += int64(n)
	return err
}

// readRange returns about maxBytes of keys with ranks starting at from, sorted and without
// duplicates, and the rank at which the next range starts.
func (s *keySpool) readRange(from, maxBytes uint64) (keys []rankedKey, end uint64, err error) {
	end = min(from+endRank/(s.memoryBytes/maxBytes+1)+1, endRank)
	collect := func(records []byte) {
		for len(records) > 0 {
			rank := binary.BigEndian.Uint64(records)
			label := s.labels[binary.BigEndian.Uint32(records[8:])]
			size := spoolHeadBytes + binary.BigEndian.Uint32(records[12:])
			if from <= rank && rank < end {
				keys = append(keys, rankedKey{rank, string(records[spoolHeadBytes:size]), label})
			}
			records = records[size:]
		}
	}

	var records []byte
	for _, shard := range s.shards[from/ranksPerShard : (end-1)/ranksPerShard+1] {
		for _, block := range shard.blocks {
			records = slices.Grow(records[:0], int(block.size))[:block.size]
			if _, err := s.file.ReadAt(records, block.offset); err != nil {
				return nil, 0, err
			}
			collect(records)
		}
		collect(shard.buffer)
	}
	return mergeDuplicates(keys), end, nil
}

// mergeDuplicates sorts keys in place, and leaves one entry per key, with all the lists that contain the key.
func mergeDuplicates(keys []rankedKey) []rankedKey {
	slices.SortFunc(keys, func(a, b rankedKey) int { return cmp.Or(cmp.Compare(a.rank, b.rank), strings.Compare(a.key, b.key)) })
	merged := keys[:0]
	for _, k := range keys {
		if last := len(merged) - 1; last >= 0 && merged[last].key == k.key {
			merged[last].lists |= k.lists
		} else {
			merged = append(merged, k)
		}
	}
	return merged
}

// eachStep calls visit with up to keysPerStep keys at a time, in the order of their ranks.
func (s *keySpool) eachStep(visit func([]rankedKey) error) error {
	for from := uint64(0); from < endRank; {
		keys, end, err := s.readRange(from, maxKeyMemory)
		if err != nil {
			return fmt.Errorf("sort the list of keys: %w", err)
		}
		for step := range slices.Chunk(keys, keysPerStep) {
			if err := visit(step); err != nil {
				return err
			}
		}
		from = end
	}
	return nil
}

// eachKey calls visit for each key, in the order of their ranks.
func (s *keySpool) eachKey(visit func(string) error) error {
	return s.eachStep(func(keys []rankedKey) error {
		for _, k := range keys {
			if err := visit(k.key); err != nil {
				return err
			}
		}
		return nil
	})
}

// digest returns a hash of the keys.
func (s *keySpool) digest() (uint64, error) {
	hash := sha256.New()
	err := s.eachKey(func(key string) error {
		_, err := fmt.Fprintf(hash, "%d %s", len(key), key)
		return err
	})
	return binary.BigEndian.Uint64(hash.Sum(nil)), err
}
