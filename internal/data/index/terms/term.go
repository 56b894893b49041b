// Package terms defines the terms of secondary indexes: how they are declared, how they are extracted from values, and
// how they are ordered. It is pure.
//
// Index entries on disk depend on all three. A change that gives a stored value other terms or another encoding must
// therefore also change [RulesVersion], so that every node rebuilds its indexes.
package terms

import (
	"crypto/sha256"
	"encoding/binary"
	"strconv"
	"strings"
)

// RulesVersion is part of the id of every index.
const RulesVersion = 1

// JoinedRulesVersion is also part of the id of an index with several pointers. Entries without it have unescaped separators.
const JoinedRulesVersion = 2

// Kind is the type of a field's terms, which the field's suffix names.
type Kind uint8

const (
	Binary  Kind = iota + 1 // _bin: bytes
	Integer                 // _int: integers of any size
	Number                  // _num: decimal numbers of any size and precision
)

// KindOf returns the kind of a lower-case field. ok is false unless the field is a name followed by a known suffix.
func KindOf(field string) (kind Kind, ok bool) {
	if len(field) <= len("_bin") {
		return 0, false
	}
	switch field[len(field)-len("_bin"):] {
	case "_bin":
		return Binary, true
	case "_int":
		return Integer, true
	case "_num":
		return Number, true
	}
	return 0, false
}

// Term is a value under which a key is indexed. Terms of one kind are equal if and only if they are equal as Go values.
type Term struct {
	text  string // for a number other than zero, only the significant digits
	order string // terms sort as these bytes do

	// A number is 0.TEXT times ten to the power of point. It is written out only when it is
	// shown, because the five bytes of 1e999 become a thousand.
	point                int32
	isScaled, isNegative bool
}

// String returns the term as queries show it. A number is a plain decimal without superfluous zeros.
func (t Term) String() string {
	if !t.isScaled {
		return t.text
	}
	return formatNumber(t.isNegative, t.text, int(t.point))
}

func (t Term) hasFraction() bool { return t.isScaled && int(t.point) < len(t.text) }

// Compare orders two terms of the same kind: numbers by value, and all others bytewise.
func (t Term) Compare(o Term) int { return strings.Compare(t.order, o.order) }

// Parse converts the text of a query or of an index header to a term. An Integer is an optional sign and digits. A Number
// may also have a fraction and an exponent.
func Parse(kind Kind, text string) (t Term, ok bool) {
	switch {
	case kind == Binary:
		return Term{text: text, order: text}, true
	case kind == Integer && strings.ContainsAny(text, ".eE"):
		return Term{}, false
	}
	return parseNumber(text)
}

var zero = Term{text: "0", order: "\x02"}

// maxExponent limits the exponent that a number may be written with, because its term has all the digits.
const maxExponent = 999

// parseNumber parses a decimal number exactly.
func parseNumber(text string) (t Term, ok bool) {
	rest, negative := strings.CutPrefix(text, "-")
	if !negative {
		rest = strings.TrimPrefix(rest, "+")
	}
	exponent := 0
	if i := strings.IndexAny(rest, "eE"); i >= 0 {
		var err error
		if exponent, err = strconv.Atoi(rest[i+1:]); err != nil || exponent > maxExponent || exponent < -maxExponent {
			return Term{}, false
		}
		rest = rest[:i]
	}
	whole, fraction, hasPoint := strings.Cut(rest, ".")
	if !isDigits(whole) || hasPoint && !isDigits(fraction) {
		return Term{}, false
	}
	// The number is 0.DIGITS times ten to the power of point.
	digits := strings.TrimLeft(whole+fraction, "0")
	point := len(digits) - len(fraction) + exponent
	if digits = strings.TrimRight(digits, "0"); digits == "" {
		return zero, true
	}
	order := orderOfNumber(negative, digits, point)
	return Term{text: digits, order: order, point: int32(point), isScaled: true, isNegative: negative}, true
}

func isDigits(s string) bool {
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			return false
		}
	}
	return s != ""
}

func formatNumber(negative bool, digits string, point int) string {
	sign := ""
	if negative {
		sign = "-"
	}
	switch {
	case point <= 0:
		return sign + "0." + strings.Repeat("0", -point) + digits
	case point < len(digits):
		return sign + digits[:point] + "." + digits[point:]
	}
	return sign + digits + strings.Repeat("0", point-len(digits))
}

// pointBias keeps the usual magnitudes free of zero bytes, which would have to be escaped.
const pointBias = 0x80808080

// orderOfNumber returns bytes that sort like a number other than zero: its sign, its magnitude and its digits. All bytes
// of a negative number are inverted, and a final 0xff makes -0.12 sort before -0.1.
func orderOfNumber(negative bool, digits string, point int) string {
	b := append(make([]byte, 0, len(digits)+6), 3)
	b = append(binary.BigEndian.AppendUint32(b, uint32(int64(point)+pointBias)), digits...)
	if negative {
		for i := range b {
			b[i] = ^b[i]
		}
		b[0] = 1
		b = append(b, 0xff)
	}
	return string(b)
}

// numberOfOrder returns the number that sorts as the given bytes do.
func numberOfOrder(order string) Term {
	if order == zero.order {
		return zero
	}

	b := []byte(order[1:])
	isNegative := order[0] < zero.order[0]
	if isNegative {
		b = b[:len(b)-1]
		for i := range b {
			b[i] = ^b[i]
		}
	}

	point := int32(binary.BigEndian.Uint32(b) - pointBias)
	return Term{text: string(b[4:]), order: order, point: point, isScaled: true, isNegative: isNegative}
}

// An encoded term sorts like the term, and marks its own end, so that a key can follow it:
//
//	the bytes of the term, with 0x00 as 0x00 0xff, then 0x00 0x01
//	the first 512 bytes of a longer term, likewise, then 0x00 0x02 and a hash of the whole term (8 bytes)
//
// Long terms with the same first 512 bytes are therefore in no particular order among themselves.
const (
	maxEncodedBytes = 512
	hashBytes       = 8

	endOfTerm      = 1
	endOfLongTerm  = 2
	afterLongTerms = 3
	escapedZero    = 0xff
)

// IsLong reports whether an index entry has only the start of the term.
func (t Term) IsLong() bool { return len(t.order) > maxEncodedBytes }

// appendStart appends the escaped first bytes of the term, followed by a zero byte and mark.
func (t Term) appendStart(b []byte, mark byte) []byte {
	start := t.order[:min(len(t.order), maxEncodedBytes)]
	b = append(b, strings.ReplaceAll(start, "\x00", "\x00\xff")...)
	return append(b, 0, mark)
}

func (t Term) encodeStart(mark byte) string { return string(t.appendStart(nil, mark)) }

// AppendEncoded appends the form of the term in an index entry.
func (t Term) AppendEncoded(b []byte) []byte {
	if !t.IsLong() {
		return t.appendStart(b, endOfTerm)
	}
	sum := sha256.Sum256([]byte(t.order))
	return append(t.appendStart(b, endOfLongTerm), sum[:hashBytes]...)
}

// Encode returns the form of the term in an index entry.
func (t Term) Encode() string { return string(t.AppendEncoded(make([]byte, 0, 64))) }

// Decode is the inverse of [Term.Encode] for a term of the given kind. ok is false if the term is long.
func Decode(kind Kind, encoded string) (t Term, ok bool) {
	escaped, _, isCut := strings.Cut(encoded, "\x00\x01")
	// The hash of a long term may contain the end of a short one.
	if !isCut || strings.Contains(escaped, "\x00\x02") {
		return Term{}, false
	}

	order := strings.ReplaceAll(escaped, "\x00\xff", "\x00")
	if kind == Binary {
		return Term{text: order, order: order}, true
	}
	return numberOfOrder(order), true
}

// Bounds returns a range of encoded terms, with any key appended, that contains all terms from low to high. from belongs
// to the range and to does not. The range can also contain long terms that are outside the limits.
func Bounds(low, high Term) (from, to string) {
	from, to = low.encodeStart(endOfTerm), high.encodeStart(endOfLongTerm)
	if high.IsLong() {
		to = high.encodeStart(afterLongTerms)
	}
	return from, to
}

// Split divides an encoded term that is followed by a key. ok is false if s does not start with an encoded term.
func Split(s string) (encoded, key string, ok bool) {
	for i := 0; ; {
		at := strings.IndexByte(s[i:], 0)
		if i += at + 2; at < 0 || i > len(s) {
			return "", "", false
		}
		switch mark := s[i-1]; {
		case mark == endOfTerm:
			return s[:i], s[i:], true
		case mark == endOfLongTerm && i+hashBytes <= len(s):
			return s[:i+hashBytes], s[i+hashBytes:], true
		case mark != escapedZero:
			return "", "", false
		}
	}
}
