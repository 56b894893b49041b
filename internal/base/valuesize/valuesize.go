// Package valuesize holds the sizes at which the handling of a value changes, the time that a value may need between two
// nodes, and the queue in which large values take turns.
package valuesize

import "time"

const (
	// DefaultLimit limits a data type, and a value in a bucket without the property max_value_bytes.
	DefaultLimit = 1 << 20
	// MaxLimit is the highest max_value_bytes. Two such siblings fit into an object of 16 MiB, which every release can
	// replicate, repair and restore.
	MaxLimit = 8_000_000
	// MaxSmall is the size of the largest small value. Queues count larger values apart, so that those cannot crowd out
	// the small ones.
	MaxSmall = 64 << 10

	// minBytesPerSecond is the lowest rate that time limits allow for one transfer. It is about a fifth of 20 Mbit/s,
	// because several transfers share a link.
	minBytesPerSecond = 500_000
)

// IsLarge reports whether a value, an object or a message of n bytes is large.
func IsLarge(n int64) bool { return n > MaxSmall }

// TransferTime returns the time that a time limit must add for n bytes between two nodes. It is zero for a small value.
func TransferTime(n int64) time.Duration {
	if !IsLarge(n) {
		return 0
	}
	return time.Duration(n) * (time.Second / minBytesPerSecond)
}
