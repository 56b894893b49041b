package props

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Earlier versions kept a "ttl" like any unknown property, without effect. Such a note must not begin to end values with an
// upgrade. So each change of ttlName also writes ttlInForce, which is never shown, and only that one counts.
const (
	ttlName    = "ttl"
	ttlInForce = "cartwheel:ttl"
	// ttlEver says that all members had the ttl while the bucket was empty. It holds until the ttl changes.
	ttlEver = "cartwheel:ttl-ever"
)

// isHidden reports whether a register goes with ttlName: clients neither see nor set it, and it counts only with the same
// stamp.
func isHidden(name string) bool { return name == ttlInForce || name == ttlEver }

// withoutEcho returns c without a ttl that only repeats the one in s. Programs send back the properties that they have
// read, or set theirs at every start. That must neither put an old note in force nor end ttlEver.
func (c Change) withoutEcho(s *Set) Change {
	ttl := c.values[ttlName]
	if ttl == nil || !bytes.Equal(ttl, s.JSON(c.key.typ, c.key.bucket)[ttlName]) {
		return c
	}
	now, asked := s.Bucket(c.key.typ, c.key.bucket), Properties{}
	if asked.setValue(ttlInForce, ttl); now.TTLEver || now.TTL != asked.TTL {
		c.values = maps.Clone(c.values)
		delete(c.values, ttlName)
		delete(c.values, ttlInForce)
	}
	return c
}

// TTLEver returns the delta that sets [Properties].TTLEver, if c has given a bucket of s the ttl that it has; else nil. The
// caller merges it once all members have that ttl, and the bucket is still empty. The delta has the stamp of the ttl, so it
// is void after any later change of that.
func (c Change) TTLEver(s *Set) (delta []byte) { return TTLEver(s, []Change{c}) }

// TTLEver is [Change.TTLEver] for several changes, with one delta for all of them.
func TTLEver(s *Set, changes []Change) (delta []byte) {
	var encoded [][]byte
	for _, c := range slices.SortedFunc(slices.Values(changes), Change.compare) {
		if bucket := c.encodeTTLEver(s); bucket != nil {
			encoded = append(encoded, bucket)
		}
	}
	if encoded == nil {
		return nil
	}
	return encodeDocument(encoded)
}

func (c Change) encodeTTLEver(s *Set) []byte {
	e := s.buckets[c.key]
	if c.key.bucket == "" || c.outlived || e == nil || e.parsed.TTLEver || e.parsed.TTL == 0 || c.values[ttlName] == nil {
		return nil
	}
	ttl := e.props[ttlInForce]
	if !bytes.Equal(ttl.value, c.values[ttlName]) {
		return nil
	}
	ever := state{props: map[string]register{ttlEver: {ttl.stamp, json.RawMessage("true")}}}
	return encodeBucket(c.key, ever)
}

// HasTTL reports whether a ttl is in force for any bucket or type.
func (s *Set) HasTTL() bool {
	for _, e := range s.buckets {
		if e.parsed.TTL > 0 {
			return true
		}
	}
	return false
}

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
	return mustMarshal(v), ""
}
