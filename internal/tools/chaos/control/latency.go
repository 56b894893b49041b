package control

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

const (
	// MaxDelay is the longest round-trip time that one delay or slow operation may add.
	MaxDelay = 10 * time.Second
	// NoPreset is the name with which users select a network without base latency.
	NoPreset = "none"
	// Sites is the number of sites to which the nodes are assigned in turn.
	Sites = 3
	// NoSite is the site of a node that shares its site with no other node.
	NoSite = 0

	sitePairs = Sites * (Sites - 1) / 2
)

// Link is the latency that is added between two nodes. Half of it applies in each direction.
type Link struct {
	From        string  `json:"from"` // the node with the lower number
	To          string  `json:"to"`
	RoundTripMS float64 `json:"round_trip_ms"`
	JitterMS    float64 `json:"jitter_ms"` // a round trip takes up to this much less or more
}

// SlowNode is the latency that is added to every link of a node.
type SlowNode struct {
	Node        string  `json:"node"`
	RoundTripMS float64 `json:"round_trip_ms"`
	JitterMS    float64 `json:"jitter_ms"`
}

// Milliseconds converts a duration to the unit of [Link] and [SlowNode].
func Milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// Duration is the inverse of [Milliseconds].
func Duration(ms float64) time.Duration {
	return time.Duration(math.Round(ms * float64(time.Millisecond)))
}

// Presets returns the names of the latency presets, from the fastest to the slowest. It does not include [NoPreset].
func Presets() []string { return []string{"lan", "zones", "regions"} }

// ParsePreset returns the canonical name of a preset, given in any letter case. For [NoPreset] and for the empty string
// it returns the empty string. The error lists the presets.
func ParsePreset(name string) (string, error) {
	if name == "" || strings.EqualFold(name, NoPreset) {
		return "", nil
	}
	for _, preset := range Presets() {
		if strings.EqualFold(name, preset) {
			return preset, nil
		}
	}
	return "", fmt.Errorf("unknown latency preset %q; use %s or %s", name, strings.Join(Presets(), ", "), NoPreset)
}

// ParseLatency is like [ParsePreset] for a cluster with the given number of zones. The text may
// also be one round-trip time, such as "10ms", or the three times between the sites 1 and 2, 1 and
// 3, and 2 and 3, such as "20ms,60ms,70ms". Those times then serve as the preset.
func ParseLatency(text string, zones int) (string, error) {
	if strings.IndexAny(text, "-.0123456789") != 0 {
		return ParsePreset(text)
	}

	times := strings.Split(text, ",")
	if len(times) != 1 && len(times) != sitePairs {
		return "", fmt.Errorf("%.60q has %d round-trip times; use one, such as 10ms, or three for three sites, such as 20ms,60ms,70ms",
			text, len(times))
	}
	if len(times) == sitePairs && zones != 0 && zones != Sites {
		return "", fmt.Errorf("three round-trip times describe three sites, but the cluster has %d zones; use one time, such as 60ms", zones)
	}

	for i, field := range times {
		roundTrip, err := parseDuration("round-trip time", strings.TrimSpace(field))
		if err != nil {
			return "", err
		}
		times[i] = roundTrip.String()
	}
	return strings.Join(times, ","), nil
}

// IsSingleRoundTrip reports whether a result of [ParseLatency] is one round-trip time. Nodes without
// a zone then have [NoSite], so that the time applies to all of their links.
func IsSingleRoundTrip(preset string) bool {
	_, err := time.ParseDuration(preset)
	return err == nil
}

// Site returns the site, from 1 to 3, of the node with the given number: n1 and n4 are in site 1, n2 and n5 in site 2.
func Site(node int) int { return (node-1)%Sites + 1 }

// PresetRoundTrip returns the round-trip time that a preset adds between two nodes in the given sites. It returns 0
// unless preset is a result of [ParseLatency].
func PresetRoundTrip(preset string, siteA, siteB int) time.Duration {
	const lan = 300 * time.Microsecond
	switch preset {
	case "lan":
		return lan
	case "zones":
		if siteA == siteB {
			return lan
		}
		return 1500 * time.Microsecond
	case "regions":
		switch [2]int{min(siteA, siteB), max(siteA, siteB)} {
		case [2]int{1, 2}:
			return 20 * time.Millisecond
		case [2]int{1, 3}:
			return 60 * time.Millisecond
		case [2]int{2, 3}:
			return 70 * time.Millisecond
		}
		return time.Millisecond
	}

	if siteA == siteB && siteA != NoSite {
		return 0
	}
	if times := strings.Split(preset, ","); len(times) == sitePairs {
		preset = times[siteA+siteB-3] // The pairs 1-2, 1-3 and 2-3 have the sums 3, 4 and 5.
	}
	if roundTrip, err := time.ParseDuration(preset); err == nil {
		return roundTrip
	}
	return 0
}

// ParseDelay parses and checks the Delay and Jitter fields of a [Request]. An empty jitter means none.
func ParseDelay(delayText, jitterText string) (delay, jitter time.Duration, err error) {
	if delay, err = parseDuration("delay", delayText); err != nil || jitterText == "" {
		return delay, 0, err
	}
	if jitter, err = parseDuration("jitter", jitterText); err != nil {
		return 0, 0, err
	}
	if jitter > delay {
		return 0, 0, fmt.Errorf("the jitter %s is larger than the delay %s; a round trip takes the delay plus or minus "+
			"the jitter, so the jitter can be at most the delay", jitterText, delayText)
	}
	return delay, jitter, nil
}

// parseDuration parses a duration from 0 to MaxDelay. what names the value in errors, such as
// "delay" or "jitter".
func parseDuration(what, text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	switch {
	case text == "":
		return 0, fmt.Errorf("the %s is missing; use a duration such as 20ms", what)
	case d < 0 || err != nil && strings.HasPrefix(text, "-"):
		return 0, fmt.Errorf("the %s %q is negative; use a duration from 0 to %v, such as 20ms", what, text, MaxDelay)
	case err != nil && isNumber(text):
		return 0, fmt.Errorf("the %s %q has no unit; write %sms for milliseconds", what, text, text)
	case err != nil:
		return 0, fmt.Errorf("the %s %q is not a valid duration; use a number with a unit, such as 500us, 20ms or 1.5s, up to %v",
			what, text, MaxDelay)
	case d > MaxDelay:
		return 0, fmt.Errorf("the %s %s is too large; the limit is %v", what, text, MaxDelay)
	}
	return d, nil
}

// isNumber reports whether text is a plain decimal number.
func isNumber(text string) bool {
	_, err := strconv.ParseFloat(text, 64)
	return err == nil && strings.Trim(text, "0123456789.") == ""
}
