package recordfile

import (
	"cmp"
	"errors"
	"regexp"
	"strings"
)

// These are the values of [Options.Decimal].
const (
	DecimalPoint = "point"
	DecimalComma = "comma"
)

var (
	// These patterns match a number whose digits may be in groups. They capture the integer part, the fraction and the exponent.
	pointNumber = regexp.MustCompile(`^([+-]?(?:\d*|[1-9]\d{0,2}(?:[,'’\p{Zs}]\d{3})+))(?:\.(\d*))?([eE][+-]?\d+)?$`)
	commaNumber = regexp.MustCompile(`^([+-]?(?:\d*|[1-9]\d{0,2}(?:[.'’\p{Zs}]\d{3})+))(?:,(\d*))?([eE][+-]?\d+)?$`)

	errNoNumber    = errors.New("is not a number; correct the cell, or leave the column out of --numbers to store it as text")
	errLeadingZero = errors.New("has a leading zero, which a number would lose; leave the column out of --numbers " +
		"if it holds codes such as postal codes, or else remove the zero")
	errDecimalMark = errors.New("has a number whose decimal separator is unclear or unexpected; " +
		"use --decimal point if the file has numbers like 1,234.5, or --decimal comma if it has numbers like 1.234,5")
)

// jsonNumber rewrites a decimal number such as +.50 in the syntax of JSON. It works on the text, so no digit is lost.
func jsonNumber(text string) (number string, ok bool) {
	sign, rest := cutSign(text)
	exponent := ""
	if i := strings.IndexAny(rest, "eE"); i >= 0 {
		rest, exponent = rest[:i], rest[i:]
		if _, digits := cutSign(exponent[1:]); !isDigits(digits) {
			return "", false
		}
	}
	whole, fraction, _ := strings.Cut(rest, ".")
	if !isDigits(whole + fraction) {
		return "", false
	}
	if fraction != "" {
		fraction = "." + fraction
	}
	return sign + cmp.Or(strings.TrimLeft(whole, "0"), "0") + fraction + exponent, true
}

// cutSign splits a number into its sign, which is "-" or empty, and the rest.
func cutSign(text string) (sign, rest string) {
	if rest, negative := strings.CutPrefix(text, "-"); negative {
		return "-", rest
	}
	return "", strings.TrimPrefix(text, "+")
}

func isDigits(text string) bool { return text != "" && strings.Trim(text, "0123456789") == "" }

// parseNumberCell returns the JSON for a cell of a numeric column, which is null if the cell has no value. decimal is
// [Options.Decimal], and sep separates the table's columns. The text of an error continues the name of the column.
func parseNumberCell(cell, decimal string, sep byte) (string, error) {
	cell = strings.Replace(strings.TrimSpace(cell), "\u2212", "-", 1)
	switch strings.ToUpper(cell) {
	case "", "NA", "N/A", "#N/A", "NAN", "NULL", `\N`:
		return "null", nil
	}
	plain := cell
	switch {
	case decimal == DecimalComma:
		plain = removeGrouping(cell, commaNumber)
	case decimal == DecimalPoint:
		plain = removeGrouping(cell, pointNumber)
	case sep == ';' && strings.Contains(cell, ".") && commaNumber.MatchString(cell):
		// Spreadsheets use semicolons in countries where 1.234 is more than a thousand.
		return "", errDecimalMark
	}
	number, ok := jsonNumber(plain)
	switch _, digits := cutSign(cell); {
	case !ok && strings.ContainsAny(cell, "0123456789") && (pointNumber.MatchString(cell) || commaNumber.MatchString(cell)):
		return "", errDecimalMark
	case !ok:
		return "", errNoNumber
	case len(digits) > 1 && digits[0] == '0' && isDigits(digits[1:2]):
		return "", errLeadingZero
	}
	return number, nil
}

// removeGrouping returns a number with a decimal point and without separators between its digits, or "" if the number does
// not match the pattern.
func removeGrouping(number string, pattern *regexp.Regexp) string {
	parts := pattern.FindStringSubmatch(number)
	if parts == nil {
		return ""
	}
	groups := strings.FieldsFunc(parts[1], func(r rune) bool { return !strings.ContainsRune("+-0123456789", r) })
	return strings.Join(groups, "") + "." + parts[2] + parts[3]
}
