package paxos

import (
	"cmp"
	"math/rand/v2"
)

// Ballot is a proposal number. The zero Ballot is lower than all others.
type Ballot struct {
	Round uint64 `json:"round"`
	// By is random, so that no two proposals share a ballot, even if one node makes them before and
	// after a restart.
	By uint64 `json:"by"`
}

// Next returns a new, unique ballot that is higher than b.
func (b Ballot) Next() Ballot { return Ballot{b.Round + 1, rand.Uint64()} }

// Compare returns -1, 0 or +1 as b is lower than, equal to or higher than c.
func (b Ballot) Compare(c Ballot) int {
	return cmp.Or(cmp.Compare(b.Round, c.Round), cmp.Compare(b.By, c.By))
}

// Acceptor is one node's state for one decision: its promise, and the last proposal that it
// accepted. The zero value has promised and accepted nothing.
type Acceptor struct {
	Promised Ballot `json:"promised"` // lower ballots are rejected
	Accepted Ballot `json:"accepted"` // the ballot of Value; zero if no value was accepted
	Value    []byte `json:"value,omitempty"`
}

// Prepare handles phase 1. It promises to reject all ballots lower than b and returns true, unless
// the acceptor has already promised a higher ballot. The caller must send the accepted ballot and
// value back to the proposer with the promise.
func (a *Acceptor) Prepare(b Ballot) bool {
	if b.Compare(a.Promised) < 0 {
		return false
	}
	a.Promised = b
	return true
}

// Accept handles phase 2. It accepts the value and returns true, unless the acceptor has promised a
// ballot higher than b.
func (a *Acceptor) Accept(b Ballot, value []byte) bool {
	if b.Compare(a.Promised) < 0 {
		return false
	}
	a.Promised, a.Accepted, a.Value = b, b, value
	return true
}

// Majority returns the quorum size of both phases for the given number of acceptors.
func Majority(acceptors int) int { return acceptors/2 + 1 }

// Choose returns the value that a proposer must send in phase 2, given the states of the majority
// that promised its ballot. That is the accepted value with the highest ballot, because it may
// already be decided. If no acceptor has accepted a value, it is want.
func Choose(want []byte, promised []Acceptor) []byte {
	latest := Ballot{}
	for _, a := range promised {
		if a.Accepted.Compare(latest) > 0 {
			latest, want = a.Accepted, a.Value
		}
	}
	return want
}
