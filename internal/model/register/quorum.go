package register

import "slices"

// Quorum says whose votes a step of the protocol needs: a majority of each placement. There are two placements during
// a membership change, and one otherwise. Force-removed owners count towards the size of a placement.
type Quorum struct {
	Current, Other []int // member indices; Other is nil outside a membership change
}

// IsMet reports whether the members for which voted returns true are a majority of each placement.
func (q Quorum) IsMet(voted func(member int) bool) bool {
	return isMajority(q.Current, voted) && (q.Other == nil || isMajority(q.Other, voted))
}

func isMajority(owners []int, voted func(int) bool) bool {
	votes := 0
	for _, m := range owners {
		if voted(m) {
			votes++
		}
	}
	return 2*votes > len(owners)
}

// Vote is what a read has found at one owner that is not recovering.
type Vote struct {
	Member int
	Replica
}

// Chosen returns the ballot that a read may return without a round, which requires a quorum of clean replicas with that
// same ballot. The highest ballot of a majority is not enough, because it may never be chosen.
func (q Quorum) Chosen(votes []Vote) (b Ballot, ok bool) {
	for _, candidate := range votes {
		agrees := func(member int) bool {
			return slices.ContainsFunc(votes, func(v Vote) bool { return v.Member == member && v.VotesFor(candidate.Ballot) })
		}
		if q.IsMet(agrees) {
			return candidate.Ballot, true
		}
	}
	return 0, false
}
