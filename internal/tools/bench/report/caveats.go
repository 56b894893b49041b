package report

import (
	"fmt"

	"cartwheel/internal/tools/bench/result"
)

// caveatsOf returns a sentence for each way in which the faults that c survived prove less than they
// seem to. The probes read only stored keys, and a fault stops only one choice of nodes.
func caveatsOf(c *result.Cell, cluster result.Cluster) (sentences []string) {
	tolerated := c.ToleratedFailures(cluster)
	if lacksOwnersForReads(c, cluster, cluster.Down) {
		sentences = append(sentences, describeMissingKeys(whileDownClause(cluster)))
	}

	mostLost := len(cluster.Down)
	for _, e := range c.Events {
		mostLost = max(mostLost, len(e.Nodes))
		if cutsOffZone(e, cluster) {
			continue
		}

		if lacksOwnersForReads(c, cluster, e.Nodes) {
			sentences = appendUnique(sentences, describeMissingKeys(duringClause(e)))
		}

		isSpreadOverZones := isZoned(*c) && mostInOneZone(e.Nodes, cluster) <= tolerated
		if isSpreadOverZones && len(e.Nodes) > tolerated {
			sentences = appendUnique(sentences, fmt.Sprintf(
				"The stopped nodes were in different zones; %s in one zone can stop these quorums.", pluralize(tolerated+1, "failure")))
		}
	}

	reliedOnFallbacks := c.Levels.Sloppy && mostLost > tolerated && len(cluster.Zones) < 2
	if c.Overlap && reliedOnFallbacks {
		sentences = append(sentences, "With more than "+pluralize(tolerated, "failed owner")+", reads can be stale.")
	}
	return sentences
}

func describeMissingKeys(when string) string {
	return "Reads of missing keys, such as a new cart, can fail with 503 " + when + ", because only owners can confirm that a key is missing."
}

// lacksOwnersForReads reports whether some keys may have fewer than R owners without the lost nodes.
func lacksOwnersForReads(c *result.Cell, cluster result.Cluster, lost []string) bool {
	if len(lost) == 0 {
		return false
	}

	onlyReads := *c
	onlyReads.Levels.W = c.Levels.R
	onlyReads.EffectiveW = c.EffectiveR
	if isZoned(onlyReads) {
		return mostInOneZone(lost, cluster) > onlyReads.ToleratedFailures(cluster)
	}
	return len(lost) > onlyReads.ToleratedFailures(cluster)
}

// mostInOneZone returns how many of the named nodes may share a zone. Only the zones of the nodes
// that received requests are known, so any other node counts for every zone.
func mostInOneZone(names []string, cluster result.Cluster) int {
	zones := map[string]string{}
	for _, n := range cluster.Nodes {
		zones[n.Name] = n.Zone
	}

	most := 0
	counts := map[string]int{}
	for _, name := range names {
		zone := zones[name]
		counts[zone]++
		if zone != "" {
			most = max(most, counts[zone])
		}
	}
	return most + counts[""]
}
