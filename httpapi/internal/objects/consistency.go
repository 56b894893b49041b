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
	consistencyEventual                 // one replica
	consistencySession                  // the bucket's own quorums, within a session
	consistencyQuorum                   // a majority of the owners, so a read sees every earlier write of this level
	consistencyLinearizable             // no preset, but a guard: the bucket type must be consistent
	numConsistencies
)

var consistencyNames = [numConsistencies]string{
	consistencyEventual: "eventual", consistencySession: "session", consistencyQuorum: "quorum", consistencyLinearizable: "linearizable",
}

// consistencyNotes holds the text that each preset adds to the receipt.
var consistencyNotes = func() (notes [numConsistencies]string) {
	for c := consistencyEventual; c < numConsistencies; c++ {
		notes[c] = " consistency=" + consistencyNames[c]
	}
	return notes
}()

// receiptNote returns the text that the preset adds to the receipt, with a leading space, or "" if
// c is unset.
func (c consistency) receiptNote() string { return consistencyNotes[c] }

// setsQuorums reports whether the preset replaces the quorums of the bucket.
func (c consistency) setsQuorums() bool { return c == consistencyEventual || c == consistencyQuorum }

// applyTo returns the bucket's properties with their quorums replaced by those of the preset.
func (c consistency) applyTo(b props.Properties) props.Properties {
	// A preset keeps local_quorum only if both r and w count zones, because a majority of one zone need not overlap a
	// majority of the cluster.
	r, w := props.Majority, props.Majority
	if b.R.IsZoned() && b.W.IsZoned() {
		r, w = b.R, b.W
	}
	switch c {
	case consistencyEventual:
		b.R, b.W, b.DW, b.RW = 1, 1, 1, 1
		b.PR, b.PW = 0, 0
	case consistencyQuorum:
		b.R, b.W, b.DW, b.RW = keepEachZone(b.R, r), keepEachZone(b.W, w), keepEachZone(b.DW, w), keepEachZone(b.EffectiveRW(), w)
		b.PR, b.PW = props.Majority, props.Majority
		b.SloppyQuorum = false
	default:
		return b
	}
	b.DWFollowsW = false // Each named consistency level sets dw.
	return b
}

// keepEachZone returns the preset's majority, unless the bucket's own quorum asks for a majority in every zone.
func keepEachZone(own, preset props.Quorum) props.Quorum {
	if own == props.EachMajority {
		return own
	}
	return preset
}

// setConsistency parses the parameter consistency into c. It returns an error message, or "" if the
// value is valid.
func setConsistency(c *consistency, name, value string) string {
	for i := consistencyEventual; i < numConsistencies; i++ {
		if consistencyNames[i] == value {
			*c = i
			return ""
		}
	}
	problem := name + " query parameter must be one of the following words: 'eventual', 'session', 'quorum' or 'linearizable'"
	// Users of Cassandra write consistency=ONE or LOCAL_QUORUM.
	word := strings.Replace(strings.ToLower(value), "local_one", "one", 1)
	if q, ok := props.ParseQuorum(word); ok && word != "quorum" && len(word) < 80 {
		problem += "\nTo set the quorum directly, use r=" + word + " for a read and w=" + word + " for a write."
		if q.IsZoned() {
			problem += " Add consistency=quorum to count only owners, as Cassandra does."
		}
	}
	return problem
}
