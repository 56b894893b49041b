package objects

import (
	"strings"

	"cartwheel/internal/data/props"
)

// consistency is a named preset of quorums, selected by the query parameter consistency. An
// explicit parameter such as r or w overrides its part of the preset.
type consistency uint8

const (
	consistencyUnset        consistency = iota
	consistencyDefault                  // the bucket's own quorums
	consistencyFast                     // one replica
	consistencySafe                     // a majority that includes at least one owner
	consistencyStrict                   // a majority of the owners, so a read sees every earlier strict write
	consistencyLinearizable             // no preset, but a guard: the bucket type must be consistent
	numConsistencies
)

var consistencyNames = [numConsistencies]string{consistencyDefault: "default", consistencyFast: "fast", consistencySafe: "safe", consistencyStrict: "strict",
	consistencyLinearizable: "linearizable"}

// consistencyNotes holds the text that each preset adds to the receipt.
var consistencyNotes = [numConsistencies]string{consistencyDefault: " consistency=default", consistencyFast: " consistency=fast",
	consistencySafe: " consistency=safe", consistencyStrict: " consistency=strict", consistencyLinearizable: " consistency=linearizable"}

// receiptNote returns the text that the preset adds to the receipt, with a leading space, or "" if
// c is unset.
func (c consistency) receiptNote() string { return consistencyNotes[c] }

// applyTo returns the bucket's properties with their quorums replaced by those of the preset.
func (c consistency) applyTo(b props.Properties) props.Properties {
	// A preset keeps the bucket's zones only if both r and w have them, because a majority of one zone need not overlap a
	// majority of the cluster.
	r, w := props.Majority, props.Majority
	if b.R.IsZoned() && b.W.IsZoned() {
		r, w = b.R, b.W
	}
	switch c {
	case consistencyFast:
		b.R, b.W, b.DW, b.RW = 1, 1, 1, 1
		b.PR, b.PW = 0, 0
	case consistencySafe:
		b.R, b.W, b.DW, b.RW = r, w, w, w
		b.PR, b.PW = 1, 1
	case consistencyStrict:
		b.R, b.W, b.DW, b.RW = r, w, w, w
		b.PR, b.PW = props.Majority, props.Majority
		b.SloppyQuorum = false
	default:
		return b
	}
	b.DWFollowsW = false // Each named consistency level sets dw.
	return b
}

// setConsistency parses the parameter consistency into c. It returns an error message, or "" if the
// value is valid.
func setConsistency(c *consistency, name, value string) string {
	for i := consistencyDefault; i < numConsistencies; i++ {
		if consistencyNames[i] == value {
			*c = i
			return ""
		}
	}
	problem := name + " query parameter must be one of the following words: 'fast', 'default', 'safe' or 'strict'"
	// Users of Cassandra write consistency=QUORUM or LOCAL_QUORUM.
	word := strings.Replace(strings.ToLower(value), "local_one", "one", 1)
	if q, ok := props.ParseQuorum(word); ok {
		problem += "\nTo set the quorum directly, use r=" + word + " for a read and w=" + word + " for a write."
		if q.IsZoned() {
			problem += " Add consistency=strict to count only owners, as Cassandra does."
		}
		if word == "quorum" {
			problem += " Both r=quorum and w=quorum are sloppy quorums, which count fallback nodes; the equivalent of Cassandra's QUORUM is consistency=strict."
		}
	}
	return problem
}
