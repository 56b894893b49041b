package memlimit

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	"cartwheel/internal/base/humanize"
)

var amountRegexp = regexp.MustCompile(`^(\d*\.?\d+)[\s\p{Zs}]*(?:([kmgt])(ib|i|b)?|(%)|b?)$`)

// Parse parses an amount of memory such as 512MiB, 2G, 1.5 GB or 25%, and returns it in bytes. A
// percentage refers to available. MB and GB are powers of 1000. M and G are powers of 1024, as in
// Docker and systemd.
func Parse(text string, available int64) (int64, error) {
	parts := amountRegexp.FindStringSubmatch(strings.ToLower(strings.TrimSpace(text)))
	if parts == nil {
		return 0, errors.New("use an amount such as 512MiB, 1.5GB or 25%")
	}
	if parts[4] == "" {
		return ParseSize(text, MinTotal)
	}
	switch n, _ := strconv.ParseFloat(parts[1], 64); { // A number that is out of range becomes infinite.
	case n == 0 || n > 100:
		return 0, errors.New("use a percentage above 0% and up to 100%")
	case available == 0:
		return 0, errors.New("cannot determine how much memory this machine has; use an amount such as 512MiB")
	default:
		// Raise a small result instead of failing, so that one configuration file suits machines of
		// any size.
		return max(MinTotal, int64(float64(available)*n/100)), nil
	}
}

// ParseSize is like Parse for any size of at least minBytes, but does not accept a percentage.
func ParseSize(text string, minBytes int64) (int64, error) {
	parts := amountRegexp.FindStringSubmatch(strings.ToLower(strings.TrimSpace(text)))
	if parts == nil || parts[4] != "" {
		return 0, errors.New("use an amount such as 512MiB or 1.5GB")
	}
	base := 1024.0
	if parts[3] == "b" {
		base = 1000
	}
	n, err := strconv.ParseFloat(parts[1], 64)
	n *= math.Pow(base, float64(strings.Index(" kmgt", parts[2])))
	if err != nil || n < float64(minBytes) || n > 1<<50 {
		return 0, fmt.Errorf("use an amount between %s and 1024 TiB, including the unit", humanize.Bytes(minBytes))
	}
	return int64(n), nil
}
