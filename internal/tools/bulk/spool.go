package bulk

import (
	"bufio"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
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
)

// keySpool stores a key list in a temporary file, and returns the keys without duplicates in the
// order of their ranks. A key's rank is derived from its hash. Spooling lets Riak finish its list
// without waiting for the copying, and the stable order lets an import resume from a checkpoint.
type keySpool struct {
	file        *os.File
	out         *bufio.Writer
	keys        int64
	memoryBytes uint64 // memory that all keys together would take
}

// rankedKey is a key with its rank in a keySpool.
type rankedKey struct {
	rank uint64
	key  string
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
	return &keySpool{file: f, out: bufio.NewWriter(f)}, nil
}

// add appends a key and its rank (the first 8 bytes of its SHA-256 hash) to the spool's file, and
// updates the spool's totals.
func (s *keySpool) add(key string) error {
	sum := sha256.Sum256([]byte(key))
	s.keys++
	s.memoryBytes += uint64(len(key)) + keyOverhead
	_, err := s.out.Write(append(binary.BigEndian.AppendUint32(sum[:8], uint32(len(key))), key...))
	return err
}

// readRange returns about maxBytes of keys with ranks starting at from, sorted and without
// duplicates, and the rank at which the next range starts. Each call scans the whole file.
func (s *keySpool) readRange(from, maxBytes uint64) (keys []rankedKey, end uint64, err error) {
	if err := s.out.Flush(); err != nil {
		return nil, 0, err
	}
	end = min(from+endRank/(s.memoryBytes/maxBytes+1)+1, endRank)
	in := bufio.NewReaderSize(io.NewSectionReader(s.file, 0, math.MaxInt64), 64<<10)
	var head [12]byte
	var key []byte
	for range s.keys {
		if _, err := io.ReadFull(in, head[:]); err != nil {
			return nil, 0, err
		}
		rank, n := binary.BigEndian.Uint64(head[:])%endRank, int(binary.BigEndian.Uint32(head[8:]))
		key = slices.Grow(key[:0], n)[:n]
		if _, err := io.ReadFull(in, key); err != nil {
			return nil, 0, err
		}
		if from <= rank && rank < end {
			keys = append(keys, rankedKey{rank, string(key)})
		}
	}
	slices.SortFunc(keys, func(a, b rankedKey) int { return cmp.Or(cmp.Compare(a.rank, b.rank), strings.Compare(a.key, b.key)) })
	return slices.Compact(keys), end, nil
}
