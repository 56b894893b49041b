package workload

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	"cartwheel/internal/base/valuesize"
)

const (
	// MaxValueBytes is the size of the largest value that nodes accept.
	MaxValueBytes = valuesize.MaxLimit
	// blockBytes is the range of offsets at which values start in the random block. The block fits
	// into the L2 cache of common CPUs, so copying a value causes no cache misses.
	blockBytes = 1 << 20
)

// Sizes is an inclusive range of value sizes in bytes, with 0 <= Min <= Max <= [MaxValueBytes].
type Sizes struct{ Min, Max int }

// ParseSizes parses a fixed size such as "1024", or a range such as "100-4096" in which every size
// is equally likely.
func ParseSizes(text string) (Sizes, error) {
	low, high, isRange := strings.Cut(text, "-")
	if !isRange {
		high = low
	}
	lo, errLow := strconv.ParseUint(low, 10, 31)
	hi, errHigh := strconv.ParseUint(high, 10, 31)
	s := Sizes{int(lo), int(hi)}
	if errLow != nil || errHigh != nil || s.Min > s.Max || s.Max > MaxValueBytes {
		return Sizes{}, fmt.Errorf("value size %q: write bytes as 1024, or a range as 100-4096, up to %d", text, MaxValueBytes)
	}
	return s, nil
}

// ExceedsDefaultLimit reports whether the values need a bucket with the property max_value_bytes.
func (s Sizes) ExceedsDefaultLimit() bool { return s.Max > valuesize.DefaultLimit }

// These limits replace higher defaults if the values exceed the default limit. The keys then hold at most 512 MB.
const (
	LargeValueKeys    = 64
	LargeValueClients = 8
)

// Values returns a generator of values with these sizes. Creating it takes a few milliseconds, and
// one megabyte plus s.Max bytes of memory.
func (s Sizes) Values(seed uint64) *Values {
	r := Rand(seed, -1)
	block := make([]byte, (blockBytes+s.Max+7)/8*8)
	for i := 0; i < len(block); i += 8 {
		binary.LittleEndian.PutUint64(block[i:], r.Uint64())
	}
	return &Values{s, block}
}

// Values generates values as slices of one block of random bytes. It is safe for concurrent use.
type Values struct {
	sizes Sizes
	block []byte
}

// Next returns a value of random size. The value shares memory with other values, so the caller
// must not modify it.
func (v *Values) Next(r *rand.Rand) []byte {
	size := v.sizes.Min
	if v.sizes.Max > size {
		size += r.IntN(v.sizes.Max - size + 1)
	}
	at := r.IntN(blockBytes)
	return v.block[at : at+size : at+size]
}
