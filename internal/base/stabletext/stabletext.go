// Package stabletext classifies and quotes characters in the same way with every release of Go.
//
// unicode.IsPrint and the verb %q follow the version of Unicode that Go was released with, which is
// 15 in Go 1.26 and 17 in Go 1.27. Use this package instead wherever two binaries must agree.
package stabletext

import (
	"fmt"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/rangetable"
)

// assigned holds the characters that all releases of Cartwheel know. The version must not change.
var assigned = rangetable.Assigned("15.0.0")

// IsPrint is unicode.IsPrint for Unicode 15.
func IsPrint(r rune) bool { return unicode.IsPrint(r) && unicode.Is(assigned, r) }

// Format formats the input of a hash like fmt.Sprintf. It escapes the characters that are newer than
// Unicode 15, as %q and %#v do in Go 1.26. Use one of those verbs for all text that may not be ASCII.
func Format(format string, args ...any) []byte {
	text := fmt.Sprintf(format, args...)
	escaped := make([]byte, 0, len(text))
	for _, r := range text {
		switch {
		case r < utf8.RuneSelf || IsPrint(r):
			escaped = utf8.AppendRune(escaped, r)
		case r <= 0xffff:
			escaped = fmt.Appendf(escaped, `\u%04x`, r)
		default:
			escaped = fmt.Appendf(escaped, `\U%08x`, r)
		}
	}
	return escaped
}
