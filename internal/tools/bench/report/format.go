package report

import (
	"math"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/dustin/go-humanize"
)

// dash is printed in place of a missing value.
const dash = "–"

// isFinite reports whether v is neither NaN nor infinite.
func isFinite(v float64) bool { return !math.IsNaN(v) && !math.IsInf(v, 0) }

// threeDigits formats v with three significant digits and without an exponent. It keeps all digits
// before the decimal point.
func threeDigits(v float64) string {
	if v == 0 {
		return "0"
	}
	// Use the exponent of the rounded number, which may be larger than that of v: 0.9996 is printed
	// as 1.00.
	_, exponent, _ := strings.Cut(strconv.FormatFloat(v, 'e', 2, 64), "e")
	e, err := strconv.Atoi(exponent)
	if err != nil {
		return dash // v is NaN or infinite.
	}
	return strconv.FormatFloat(v, 'f', min(max(2-e, 0), 9), 64)
}

// trimmedDigits is like threeDigits, but omits trailing zeros after the decimal point.
func trimmedDigits(v float64) string {
	s := threeDigits(v)
	if strings.Contains(s, ".") {
		s = strings.TrimRight(strings.TrimRight(s, "0"), ".")
	}
	return s
}

// formatWithUnit formats v in the largest unit in which its value is at least 1, using number for
// the digits. The units must be in ascending order. A negative or non-finite v gives a dash.
func formatWithUnit(v float64, units []unit, number func(float64) string) string {
	if !isFinite(v) || v < 0 {
		return dash
	}
	u := units[0]
	for _, next := range units {
		// A value that rounds up to 1 of the next unit is written in that unit.
		if v >= next.size*0.9995 {
			u = next
		}
	}
	return number(v/u.size) + u.name
}

type unit struct {
	size float64
	name string
}

// formatMicros formats a time that is given in microseconds, with three digits and a suitable unit.
func formatMicros(v float64) string { return formatWithUnit(v, timeUnits(), threeDigits) }

// FormatDuration formats d as the tables do, with three digits and a suitable unit. It returns a
// dash unless d is positive.
func FormatDuration(d time.Duration) string {
	if d <= 0 {
		return dash
	}
	return formatMicros(float64(d) / float64(time.Microsecond))
}

// tickMicros is like formatMicros, but omits trailing zeros. It suits round times such as axis
// ticks.
func tickMicros(v float64) string { return formatWithUnit(v, timeUnits(), trimmedDigits) }

func timeUnits() []unit { return []unit{{1, " µs"}, {1e3, " ms"}, {1e6, " s"}} }

// formatCompact formats a number with a metric suffix, such as "27k".
func formatCompact(v float64) string {
	return formatWithUnit(v, []unit{{1, ""}, {1e3, "k"}, {1e6, "M"}, {1e9, "G"}}, trimmedDigits)
}

func formatBytes(v int64) string { return humanize.IBytes(uint64(v)) }

func formatSeconds(v float64) string { return formatWithUnit(v, []unit{{1, " s"}}, trimmedDigits) }

// formatCount formats an integer with commas as thousands separators.
func formatCount[T int | int64](v T) string { return humanize.Comma(int64(v)) }

// formatRate formats a rate without its unit. Rates of 100 or more are rounded to integers.
func formatRate(v float64) string {
	switch {
	case !isFinite(v) || v < 0 || v > math.MaxInt64:
		return dash
	case v < 100:
		return trimmedDigits(v)
	}
	return formatCount(int64(math.Round(v)))
}

// formatPercent formats a probability as a percentage with up to two decimals. Only exactly 1 is
// printed as 100%.
func formatPercent(p float64) string {
	if !isFinite(p) || p < 0 || p > 1 {
		return dash
	}
	const highest = 0.9999
	if p < 1 && p > highest {
		return ">99.99%"
	}
	s := strconv.FormatFloat(p*100, 'f', 2, 64)
	return strings.TrimRight(strings.TrimRight(s, "0"), ".") + "%"
}

// tickPercent formats a round fraction as a percentage for an axis tick.
func tickPercent(v float64) string {
	return strconv.FormatFloat(math.Round(v*1e6)/1e4, 'f', -1, 64) + "%"
}

// formatRatio formats hits/total as a percentage, as formatShare does. It returns a dash if total
// is not positive.
func formatRatio(hits, total int64) string {
	if total <= 0 {
		return dash
	}
	return formatShare(float64(hits)/float64(total), total)
}

// formatShare formats the fraction p as a percentage, with decimals only if the number of samples
// justifies them.
func formatShare(p float64, samples int64) string {
	const enoughForDecimals = 1000
	if samples >= enoughForDecimals {
		return formatPercent(p)
	}
	return wholePercent(p)
}

// wholePercent formats a fraction as a percentage without decimals. Only exactly 1 is printed as
// 100%, and only exactly 0 as 0%.
func wholePercent(p float64) string {
	const highest = 0.995
	switch {
	case !(p > 0 && p < 1):
		return formatPercent(p)
	case p >= highest:
		return ">99%"
	case p < 1-highest:
		return "<1%"
	}
	return strconv.FormatFloat(p*100, 'f', 0, 64) + "%"
}

// twoDigits formats a ratio of at least 1 with one decimal, or as an integer if it rounds to 10 or
// more.
func twoDigits(ratio float64) string {
	if ratio >= 9.95 {
		return formatCount(int64(math.Round(ratio)))
	}
	return strconv.FormatFloat(ratio, 'f', 1, 64)
}

// truncate escapes the unprintable characters of s, and shortens the result to at most n
// characters. A shortened result ends with an ellipsis.
func truncate(s string, n int) string {
	s = escapeUnprintable(s)
	if utf8.RuneCountInString(s) <= n {
		return s
	}
	return string([]rune(s)[:n-1]) + "…"
}

// escapeUnprintable escapes the characters that could break a line or change a terminal's state.
// Names in a run come from the cluster or the user, and cannot be trusted.
func escapeUnprintable(s string) string {
	var b strings.Builder
	for _, r := range s {
		if strconv.IsPrint(r) {
			b.WriteRune(r)
			continue
		}
		quoted := strconv.QuoteRune(r)
		b.WriteString(quoted[1 : len(quoted)-1])
	}
	return b.String()
}
