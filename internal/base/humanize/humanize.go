// Package humanize formats sizes and counts for messages and logs.
package humanize

import (
	"fmt"

	"github.com/dustin/go-humanize"
)

// Bytes formats a size in a binary unit, such as "512 MiB" or "1.5 GiB". A negative size counts as 0.
func Bytes(n int64) string { return humanize.IBytes(uint64(max(n, 0))) }

// Plural returns a count with its noun, such as "1 hint" or "2 hints".
func Plural[N int | int64 | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
