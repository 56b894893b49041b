package output

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Plural returns a count with its noun, such as "1 hint" or "2 hints".
func Plural[N int | int64 | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

func Partitions(n int) string { return Plural(n, "partition") }

func OrDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// ShortID returns the beginning of a long identifier.
func ShortID(id string) string {
	const enough = 8
	if len(id) <= enough {
		return id
	}
	return id[:enough]
}

// Printable escapes what would change the terminal's state: names come from other people.
func Printable(s string) string {
	if !strings.ContainsFunc(s, isUnprintable) && utf8.ValidString(s) {
		return s
	}
	quoted := strconv.Quote(s)
	return strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
}

func isUnprintable(r rune) bool { return !unicode.IsPrint(r) }

// ShellQuote quotes what a shell would cut or change.
func ShellQuote(s string) string {
	plainRune := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("-_./:,=@%+", r)
	}
	if s != "" && strings.TrimFunc(s, plainRune) == "" {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
