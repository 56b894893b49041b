package e2e

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
)

// Records generates test data for a bucket. Each value is derived from the record's number and from
// Version, so a test can verify a value without storing it.
type Records struct {
	Bucket  string
	Version uint64
}

// ValueBytes is the size of a generated value.
const ValueBytes = 1024

// Key returns the key of record i.
func (r Records) Key(i int) string { return fmt.Sprintf("record-%06d", i) }

// Path returns the URL path of record i.
func (r Records) Path(i int) string { return "/buckets/" + r.Bucket + "/keys/" + r.Key(i) }

// Value appends the value of record i to dst. The value is a pseudorandom string of letters,
// digits, '-' and '_'.
func (r Records) Value(dst []byte, i int) []byte {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	const perWord = 10 // Each character uses 6 bits of a random 64-bit word.
	source := rand.NewPCG(uint64(i), r.Version)
	for left := ValueBytes; left > 0; {
		word := source.Uint64()
		for range min(left, perWord) {
			dst = append(dst, alphabet[word&63])
			word >>= 6
			left--
		}
	}
	return dst
}

// WriteLines writes the records first to end-1 in the JSON Lines format that "cartwheel load"
// reads.
func (r Records) WriteLines(w io.Writer, first, end int) error {
	b := bufio.NewWriter(w)
	var value []byte
	for i := first; i < end; i++ {
		value = r.Value(value[:0], i)
		fmt.Fprintf(b, `{"key":%q,"value":"%s"}`+"\n", r.Key(i), value)
	}
	if err := b.Flush(); err != nil {
		return fmt.Errorf("write records: %w", err)
	}
	return nil
}
