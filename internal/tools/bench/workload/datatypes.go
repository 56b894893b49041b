package workload

import (
	"encoding/binary"
	"encoding/hex"
)

// These are the data types that workloads use, as the bucket property datatype names them.
const (
	Counter = "counter"
	Set     = "set"
)

const (
	// ElementBytes is the size of each element of a set.
	ElementBytes = 16
	// MaxElements keeps a set below the size limit of a value.
	MaxElements = 40_000
)

// DataType returns the data type on which the kind operates, or "" for plain objects.
func (k Kind) DataType() string {
	switch k {
	case Increment, GetCounter:
		return Counter
	case SetAdd, GetSet:
		return Set
	}
	return ""
}

// DataType returns the data type of the workload's keys, or "" if they are plain objects. No
// workload mixes data types.
func (w Workload) DataType() string {
	for k, share := range w.shares {
		if share > 0 {
			return Kind(k).DataType()
		}
	}
	return ""
}

// AppendElement appends the i-th element of a set to dst. The elements are distinct strings of
// ElementBytes hexadecimal digits, which look random.
func AppendElement(dst []byte, i int) []byte {
	var raw [ElementBytes / 2]byte
	// Multiplication by an odd number is a permutation.
	binary.BigEndian.PutUint64(raw[:], uint64(i+1)*0x9e3779b97f4a7c15)
	return hex.AppendEncode(dst, raw[:])
}
