package check

import (
	"net/http"
	"slices"
	"time"
)

// The workload quorums consists of trials. In a trial, one client writes a key that no other client
// uses, replaces or deletes the value, and reads the key at once. The read has only one right result.
//
// A wrong result is allowed if an owner has failed. A fallback node in a receipt, or a warning, is
// the sign of such a failure. However, a node that mistakes a healthy owner for a failed one gives
// the same signs. Only repetition tells the two apart: a real failure either ends, or also stops
// the requests that need all owners.

const (
	// A trial is repeated at most maxRepeats times, and is a violation once most repeats are stale.
	maxRepeats      = 13
	decisiveRepeats = maxRepeats/2 + 1

	// repeatPause makes the decisive repeats outlast the time in which nodes notice that a member is
	// back, or that a link has become slower.
	repeatPause = 2500 * time.Millisecond
)

// trial holds three consecutive operations of one client on one key, all of which have succeeded.
type trial struct{ first, second, read *Op }

// isFresh reports whether each operation has seen the write before it.
func (t trial) isFresh() bool {
	if t.second.Delete {
		return !t.deleteFoundNothing() && len(t.read.Values) == 0
	}

	isOtherValue := func(v ObservedValue) bool { return v.ID != t.second.ID }
	return len(t.read.Values) > 0 && !slices.ContainsFunc(t.read.Values, isOtherValue)
}

func (t trial) deleteFoundNothing() bool { return t.second.Status == http.StatusNotFound }

// isExempt reports whether a response shows that the quorums may have had no owner in common.
//
// Too few replicas in a receipt exempt nothing, because that is a fault that the trial looks for.
// The read before a write has no receipt, but needs none. Either all owners have the first value, or
// the key is new, and only R owners can then report it as missing.
func (t trial) isExempt() bool {
	ring := parseVotes(t.read.Receipt).ring

	return slices.ContainsFunc([]*Op{t.first, t.second, t.read}, func(op *Op) bool {
		v := parseVotes(op.Receipt)
		return v.fallbacks > 0 || v.ring != ring || op.Warning != ""
	})
}
