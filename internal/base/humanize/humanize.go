// Package humanize formats sizes and counts for messages and logs.
package humanize

import "fmt"

const (
	mib = 1 << 20
	gib = 1 << 30
)

// Bytes formats a size below 1 GiB in whole mebibytes, rounded down, and a larger size in
// gibibytes with one decimal: "512 MiB" or "1.5 GiB".
func Bytes(n int64) string {
	if n < gib {
		return fmt.Sprintf("%d MiB", n/mib)
	}
	return fmt.Sprintf("%.1f GiB", float64(n)/gib)
}

// MiB formats n bytes in mebibytes, rounded to the given number of decimals. Use it where the
// reader compares several sizes, so that they all have the same unit.
func MiB(n int64, decimals int) string {
	return fmt.Sprintf("%.*f MiB", decimals, float64(n)/mib)
}

// Plural returns a count with its noun, such as "1 hint" or "2 hints".
func Plural[N int | int64 | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
