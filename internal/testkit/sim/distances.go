package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	maxRoundTrip = 500 * time.Millisecond // the greatest distance that Cartwheel supports
	siteCount    = 3

	// roundTripsPerTimeout is what docs/concepts/consistency.md tells users to allow for.
	roundTripsPerTimeout = 10

	// distanceLearningTime is enough for the nodes to notice that an idle link has become slower.
	distanceLearningTime = 15 * time.Second
)

// distances places the machines at sites. Unlike zones, sites do not affect where replicas are stored.
type distances struct {
	sites      []int // by machine
	roundTrips [siteCount][siteCount]time.Duration
}

// drawDistances spreads the machines evenly over two or three sites.
func drawDistances(rng *rand.Rand, machines int) *distances {
	d := &distances{}
	usedSites := 2 + rng.IntN(siteCount-1)
	for _, position := range rng.Perm(machines) {
		d.sites = append(d.sites, position%usedSites)
	}

	for a := range usedSites {
		for b := range a {
			// A third of the links get the greatest distance, at which a fixed time is most likely too short.
			drawn := time.Duration(rng.Int64N(int64(maxRoundTrip * 3 / 2)))
			d.roundTrips[a][b] = min(drawn, maxRoundTrip).Round(time.Millisecond)
			d.roundTrips[b][a] = d.roundTrips[a][b]
		}
	}
	return d
}

// oneWayDelay returns half of the round trip between two machines.
func (d *distances) oneWayDelay(from, to int) time.Duration {
	return d.roundTrips[d.sites[from]][d.sites[to]] / 2
}

func (d *distances) String() string {
	return fmt.Sprintf("machines at the sites %v with the round trips %v", d.sites, d.roundTrips)
}

// setDistances makes all links healthy, with the given distances or with none if d is nil. It
// returns when the nodes have had time to measure the links.
func (c *Cluster) setDistances(d *distances) {
	c.distances.Store(d)
	for _, m := range c.machines {
		c.setLinks(m.host, healthyLink)
	}
	time.Sleep(distanceLearningTime)
}

// travelTime returns what a client adds to a short timeout because of the distances.
func (c *Cluster) travelTime() time.Duration {
	d := c.distances.Load()
	if d == nil {
		return 0
	}

	var longest time.Duration
	for _, fromSite := range d.roundTrips {
		longest = max(longest, slices.Max(fromSite[:]))
	}
	return roundTripsPerTimeout * longest
}

// streamBytes returns the window of the simulated connections, or 0 for memnet's default. TCP widens
// the window of a long link. The default would limit such a link to a few hundred kilobytes a second.
func (p plan) streamBytes() int {
	if p.freshness != nil && p.freshness.staysDistant {
		return 4 << 20
	}
	return 0
}
