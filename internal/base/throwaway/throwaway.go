// Package throwaway names the buckets of benchmarks, so that nodes can recognize them.
//
// A benchmark cannot reset the n_val of its buckets while they have tombstones. With N=1, the loss of any disk would
// then count as a loss of data.
package throwaway

import (
	"encoding/hex"
	"regexp"
)

var pattern = regexp.MustCompile(`-throwaway-[0-9a-f]{8}-`)

// Prefix returns the start of the names of a benchmark's buckets. A hyphen must follow it.
func Prefix(prefix string, random [4]byte) string {
	return prefix + "-throwaway-" + hex.EncodeToString(random[:])
}

// IsBucket reports whether a bucket belongs to a benchmark.
func IsBucket(name string) bool { return pattern.MatchString(name) }
