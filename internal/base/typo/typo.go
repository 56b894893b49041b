// Package typo recognises misspelled names, for "did you mean" suggestions.
package typo

import "strings"

// Closest returns the name in known that name is most likely a misspelling of, or "" if none is
// similar. It ignores letter case and separators, and allows one edit in known names of more than
// three letters. Of several names that are one edit away, it returns the first in sort order.
func Closest(name string, known []string) (closest string) {
	name = Normalize(name)
	for _, candidate := range known {
		normalized := Normalize(candidate)
		if normalized == name {
			return candidate
		}
		// A short name with one letter changed may be another word.
		if len(normalized) > 3 && WithinEdits(name, normalized, 1) && (closest == "" || candidate < closest) {
			closest = candidate
		}
	}
	return closest
}

// Normalize returns name in lower case and without separators, so that allow_mult, allow-mult and
// allowMult have the same result.
func Normalize(name string) string {
	return strings.ToLower(strings.Map(func(c rune) rune {
		if strings.ContainsRune("_-. ", c) {
			return -1
		}
		return c
	}, name))
}

// WithinEdits reports whether at most limit edits turn a into b. An edit inserts, deletes or
// replaces one byte, or swaps two adjacent bytes.
//
// The time is linear in the length of the shorter string, so the strings may come from a client.
// It is exponential in limit, which should be 1 or 2.
func WithinEdits(a, b string, limit int) bool {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	if a == "" || b == "" {
		return len(a)+len(b) <= limit
	}
	if limit <= 0 {
		return false
	}
	swapped := len(a) > 1 && len(b) > 1 && a[0] == b[1] && a[1] == b[0]
	return swapped && WithinEdits(a[2:], b[2:], limit-1) ||
		WithinEdits(a[1:], b[1:], limit-1) ||
		WithinEdits(a[1:], b, limit-1) ||
		WithinEdits(a, b[1:], limit-1)
}
