package quorum

import (
	"math/bits"
	"time"
)

// Each fixed time in this package is what a node on the same network may need. A distant node also
// gets the round trips that the step takes. Otherwise a fallback node that has nothing would vote in
// place of a healthy owner. See docs/design/overload.md#distance.
//
// The round trip also follows each sign of life, because a large message travels in several flights.

const (
	// readRoundTrips covers a digest, the object and a repair, and the delay before a hedged read.
	readRoundTrips = 4

	// transferRoundTrips covers an object of 1 MiB on a quiet link, where TCP starts with 14 kB per
	// round trip and at best doubles that amount each time.
	transferRoundTrips = 12

	// forwardRoundTrips covers three transmissions of a write whose lease expires twice, a read
	// after each of the last two, and the replication.
	forwardRoundTrips = 8

	// minRankedDistance is the shortest round trip that affects the order of reads. Shorter ones
	// vary with the load of the machines.
	minRankedDistance = 4 * time.Millisecond
)

// flightsFor returns the further round trips that an object may need on a quiet link.
func flightsFor(bytes int64) time.Duration {
	const firstFlight = 14_000
	doublings := bits.Len64(uint64(bytes / firstFlight))
	return time.Duration(min(2*doublings, transferRoundTrips))
}

// distanceRank returns the best latency rank that a member can have at its distance. It keeps a
// distant member without recent reads from becoming the only source of a large object.
func (r *route) distanceRank(member int) int {
	roundTrip := r.view.RoundTripTo(member)
	if roundTrip < minRankedDistance {
		return 0
	}
	return rankOfLatency(roundTrip)
}

// farthestOwner returns the longest usual round trip to an owner that the request counts.
func (r *route) farthestOwner() time.Duration { return r.view.LongestRoundTrip(r.owners) }

// gracePeriod returns how long a read waits for replies after its quorum has gone out of reach.
func (g *getCore) gracePeriod() time.Duration {
	if g.partial { // The write uses the objects of the remaining owners, and not just their number.
		return failureGracePeriod + readRoundTrips*g.route.farthestOwner()
	}
	return failureGracePeriod + g.route.farthestOwner()
}

// allowForDistance extends the timeout of a read that has only a part of its write's time.
func (r *GetRequest) allowForDistance(rt *route) {
	if r.spareTime > 0 {
		r.Timeout += min(r.spareTime, (readRoundTrips+transferRoundTrips)*rt.farthestOwner())
		r.spareTime = 0
	}
}
