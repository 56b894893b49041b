package result

// ToleratedFailures returns how many of a key's owners may fail, in the worst choice, while the other
// owners still form both quorums. Fallback nodes do not count, because they lack the stored data.
// If R+W>N, reads also stay fresh with that many failed owners.
func (c *Cell) ToleratedFailures(cluster Cluster) int {
	l := c.Levels
	spareOwners := func(level string, quorum int) int {
		switch {
		case l.PerZone && c.Consistency == "linearizable": // The majority is that of all zones together.
			return c.Replicas(cluster) - quorum
		case l.PerZone && quorum > l.N: // Every zone supplies an equal part of the quorum.
			return l.N - quorum/len(cluster.Zones)
		case !l.PerZone && IsZoneQuorum(level):
			return (cluster.FewestOwnersInZone(l.N) - 1) / 2
		}
		return l.N - quorum
	}
	return min(spareOwners(l.R, c.EffectiveR), spareOwners(l.W, c.EffectiveW))
}

// Replicas returns the number of replicas of a key in all zones together.
func (c *Cell) Replicas(cluster Cluster) int {
	if c.Levels.PerZone {
		return c.Levels.N * len(cluster.Zones)
	}
	return c.Levels.N
}

// FewestOwnersInZone returns the fewest of a key's n owners that any zone may have. The ring gives each
// zone one owner, and a zone also gets the owners for which the other zones have no members.
func (c Cluster) FewestOwnersInZone(n int) int {
	smallestZone := c.Members
	for _, size := range c.Zones {
		smallestZone = min(smallestZone, size)
	}
	return max(1, n-(c.Members-smallestZone))
}
