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
	// spoolRoom is about how many bytes of keys are in memory, each with keyCost beside its name.
	spoolRoom = 16 << 20
	keyCost   = 48
	// endRank is above the rank of every key.
	endRank = 1 << 62
)

// spool keeps a list of keys in a temporary file, and gives each key back once, in the order of their hashes. So Riak's
// list does not wait for the copy, and an import has a place at which it can go on.
type spool struct {
	file *os.File
	out  *bufio.Writer
	keys int64
	cost uint64 // of all keys, if they were in memory
}

// ranked is a key with its place in the order of a spool.
type ranked struct {
	rank uint64
	key  string
}

// newSpool returns an empty spool. The caller closes its file.
func newSpool() (*spool, error) {
	f, err := os.CreateTemp("", "cartwheel-import-")
	if err != nil {
		return nil, fmt.Errorf("create a temporary file for the list of keys: %w; set TMPDIR to a writable directory", err)
	}
	if err := os.Remove(f.Name()); err != nil { // so it goes with the process
		return nil, errors.Join(err, f.Close())
	}
	return &spool{file: f, out: bufio.NewWriter(f)}, nil
}

func (s *spool) add(key string) error {
	sum := sha256.Sum256([]byte(key))
	s.keys++
	s.cost += uint64(len(key)) + keyCost
	_, err := s.out.Write(append(binary.BigEndian.AppendUint32(sum[:8], uint32(len(key))), key...))
	return err
}

// next returns the keys from a rank on, about room bytes of them, and the rank at which the rest begins. It reads the
// whole file.
func (s *spool) next(from, room uint64) (keys []ranked, end uint64, err error) {
	if err := s.out.Flush(); err != nil {
		return nil, 0, err
	}
	end = min(from+endRank/(s.cost/room+1)+1, endRank)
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
			keys = append(keys, ranked{rank, string(key)})
		}
	}
	slices.SortFunc(keys, func(a, b ranked) int { return cmp.Or(cmp.Compare(a.rank, b.rank), strings.Compare(a.key, b.key)) })
	return slices.Compact(keys), end, nil
}
