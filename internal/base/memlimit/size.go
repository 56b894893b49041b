package memlimit

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
)

var amount = regexp.MustCompile(`^(\d*\.?\d+)[\s\p{Zs}]*(?:([kmgt])(ib|i|b)?|(%)|b?)$`)

// Parse reads an amount such as 512MiB, 2G, 1.5 GB or 25%, which is a share of whole. MB and GB are powers of 1000. M and G are
// powers of 1024, as Docker and systemd have them.
func Parse(text string, whole int64) (int64, error) {
	parts := amount.FindStringSubmatch(strings.ToLower(strings.TrimSpace(text)))
	if parts == nil {
		return 0, errors.New("use an amount such as 512MiB, 1.5GB or 25%")
	}
	n, err := strconv.ParseFloat(parts[1], 64)
	switch prefix, share := parts[2], parts[4] != ""; {
	case share && (n == 0 || n > 100):
		return 0, errors.New("use a percentage above 0% and up to 100%")
	case share && whole == 0:
		return 0, errors.New("cannot determine how much memory this machine has; use an amount such as 512MiB")
	case share:
		return max(Least, int64(float64(whole)*n/100)), nil // one file of settings fits machines of any size
	case parts[3] == "b":
		n *= math.Pow(1000, float64(strings.Index(" kmgt", prefix)))
	default:
		n *= math.Pow(1024, float64(strings.Index(" kmgt", prefix)))
	}
	if err != nil || n < Least || n > 1<<50 {
		return 0, fmt.Errorf("use an amount between %s and 1024 TiB, including the unit", Format(Least))
	}
	return int64(n), nil
}

// Format returns an amount for people.
func Format(bytes int64) string {
	if bytes < gib {
		return fmt.Sprintf("%d MiB", bytes/mib)
	}
	return fmt.Sprintf("%.1f GiB", float64(bytes)/gib)
}
