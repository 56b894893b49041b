package props

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"
)

// Earlier versions kept a "ttl" like any unknown property, without effect. Such a note must not begin to end values with an
// upgrade. So each change of ttlName also writes ttlInForce, which is never shown, and only that one counts.
const (
	ttlName    = "ttl"
	ttlInForce = "cartwheel:ttl"
)

// maxTTL keeps sums of times far from an overflow.
const maxTTL = 100 * 365 * day

const day = 24 * time.Hour

// ParseTTL reads how long a value lives: whole seconds ("90"), whole days ("7d"), or a duration ("30m", "1h30m", "500ms").
// The result is 0, or between a millisecond and 100 years.
func ParseTTL(s string) (ttl time.Duration, ok bool) {
	unit := time.Second
	number, days := strings.CutSuffix(s, "d")
	if days {
		unit = day
	}
	if n, err := strconv.ParseUint(number, 10, 63); err == nil {
		return time.Duration(n) * unit, n <= uint64(maxTTL/unit)
	}
	ttl, err := time.ParseDuration(s)
	return ttl, err == nil && (ttl == 0 || ttl >= time.Millisecond && ttl <= maxTTL)
}

// normalizeTTL keeps a number or a string as it was given, so that its client reads back what it has set.
func normalizeTTL(v any) (stored json.RawMessage, problem string) {
	text, _ := v.(string)
	if n, isNumber := v.(json.Number); isNumber {
		text = n.String()
	}
	if text == "default" {
		return nil, ""
	}
	if _, ok := ParseTTL(text); !ok {
		return nil, notTTL
	}
	return marshal(v), ""
}
