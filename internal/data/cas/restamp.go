package cas

import (
	"slices"
	"time"

	"cartwheel/ring"
)

// A first attempt may get a later stamp until maxRestampDelay after its arrival, plus the round
// trips that its refusal usually takes: one to the proposer, and two for Paxos. A longer limit
// would give the client's retry more time to overtake the attempt, which is then applied twice.
const (
	maxRestampDelay   = 250 * time.Millisecond
	restampRoundTrips = 3
)

// restampLimit returns how long after its arrival a first attempt may still get a later stamp.
func (s *Service) restampLimit(key ring.Key) time.Duration {
	rt, err := s.routeFor(key)
	if err != nil {
		return maxRestampDelay // A key without a route has no owners to wait for.
	}

	return maxRestampDelay + restampRoundTrips*rt.refusalRoundTrip()
}

// refusalRoundTrip returns the usual round trip to the preferred proposer or to the nearest
// majority, whichever is longer. It returns 0 if the owners cannot form a majority.
func (rt *route) refusalRoundTrip() time.Duration {
	byPreference := rt.ownersByHealth(func(int) int { return 0 })
	byDistance := rt.ownersByHealth(func(member int) int { return int(rt.view.RoundTripTo(member)) })

	for i := range byDistance {
		nearest := byDistance[:i+1]
		isNearest := func(member int) bool { return slices.Contains(nearest, member) }
		if rt.quorum.IsMet(isNearest) {
			toProposer := rt.view.RoundTripTo(byPreference[0])
			return max(toProposer, rt.view.LongestRoundTrip(nearest))
		}
	}

	return 0
}
