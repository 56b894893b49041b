package report

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"cartwheel/internal/tools/bench/result"
)

// defaultFor returns the configuration of a bucket without properties, against which c is judged.
// The result has the faults of c, but no measurements of its own.
func defaultFor(c *result.Cell, cluster result.Cluster) *result.Cell {
	n := min(cluster.N, cluster.Members)
	perZone := c.Levels.PerZone
	switch {
	case perZone: // All buckets have the same N.
		n = c.Levels.N
	case cluster.Local: // Zones raise the N of a temporary cluster, even if --n asks for less.
		n = min(n, max(c.Levels.N, defaultN))
	}

	majority := n/2 + 1
	quorum := strconv.Itoa(majority)
	isLocal := perZone && len(cluster.Zones) > 1
	return &result.Cell{
		Name:          result.NameOfN(n, perZone) + " R=" + quorum + " W=" + quorum,
		Levels:        result.Levels{N: n, R: quorum, W: quorum, Sloppy: true, PerZone: perZone},
		EffectiveR:    majority,
		EffectiveW:    majority,
		Overlap:       !isLocal,
		OverlapInZone: isLocal,
		Events:        c.Events,
	}
}

// isAsSafeAsDefault reports whether a configuration gives up nothing that the default has.
func isAsSafeAsDefault(c *result.Cell, cluster result.Cluster) bool {
	standard := defaultFor(c, cluster)
	if standard.Levels.N == 1 { // A second copy is worth more than the overlap of a single copy.
		return true
	}

	isAsFresh := freshnessOf(c) <= freshnessOf(standard)
	isAsTolerant := c.ToleratedFailures(cluster) >= standard.ToleratedFailures(cluster)
	isAsDurable := c.Levels.N >= standard.Levels.N && c.EffectiveW > 1
	return isAsFresh && isAsTolerant && isAsDurable
}

// losesToDefault reports whether changing nothing is better advice than c, which is the best
// configuration that a run has measured.
func (s side) losesToDefault(c *result.Cell, run *result.Run) bool {
	cluster := run.Cluster
	isSafe := func(other *result.Cell) bool { return isAsSafeAsDefault(other, cluster) }
	if slices.ContainsFunc(cellsOf(run), isSafe) {
		return false // The order of safety has already compared c with such a configuration.
	}

	// As in contendersOn, only local quorums can replace safer quorums that a fault stops.
	stopsDefault := !s.keepsQuorums(defaultFor(c, cluster), cluster)
	return !stopsDefault || !isSafeWithinZone(c, cluster)
}

// recommendDefault advises the default, and offers ch.belowDefault with its price.
func recommendDefault(run *result.Run, ch choice) *result.Recommendation {
	c := ch.belowDefault
	cluster := run.Cluster
	standard := defaultFor(c, cluster)

	flags := "--r quorum --w quorum"
	if c.Levels.N != standard.Levels.N {
		flags = fmt.Sprintf("--n %d %s", standard.Levels.N, flags)
	}

	reasons := []string{
		"A bucket with the default properties needs no change.",
		"This run did not measure the default; to see its latency, use " + flags + ".",
	}
	if needsDownNodes(standard, cluster) {
		reasons = append(reasons, "The default quorums cannot be met "+whileDownClause(cluster)+".")
	}
	if e := ch.side.fatalFault(standard, cluster); e != nil {
		reasons = append(reasons, "With the default, some requests would lack a quorum "+ch.side.duringClause(*e)+".")
	}

	offer := []string{cellName(c) + " is the best of the measured configurations, but is less safe than the default.", describeMedians(c)}
	offer = append(offer, priceOf(c, standard, cluster)...)

	return &result.Recommendation{
		Summary:      "Keep the default, " + standard.Name + ". Every measured configuration is less safe.",
		Reason:       strings.Join(reasons, " "),
		Command:      curlCommand(standard.Levels, cluster, run.Load.DataType),
		BestMeasured: &result.Alternative{Name: c.Name, Reason: strings.Join(offer, " ")},
		BothSides:    describeBothSides(ch.forBothSides, cluster),
	}
}
