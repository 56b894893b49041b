package report

import (
	"slices"

	"cartwheel/internal/tools/bench/result"
)

// zonesNote explains the column R+W>N in a run with zone quorums.
const zonesNote = `With quorums that count by zone, R+W>N says whether every read quorum intersects every write quorum. ` +
	`"in zone" means that this holds only if the read and the write go to the same zone.`

func isZoned(c result.Cell) bool { return c.Levels.IsZoned() || c.Levels.PerZone }

// overlapText returns the entry of a configuration in the column R+W>N.
func overlapText(c *result.Cell) string {
	switch {
	case c.Overlap:
		return "yes"
	case c.OverlapInZone:
		return "in zone"
	}
	return "no"
}

// staleColumns returns the names and the entries of the columns for a count of stale reads, which may be nil. All counts
// of a run have the same columns.
func staleColumns(s *result.StaleReads) (names, entries []string) {
	if s == nil || s.SameZone == nil {
		return []string{"stale reads"}, []string{staleText(s)}
	}
	return []string{"stale, same zone", "stale, other zone"}, []string{staleText(s.SameZone), staleText(s.OtherZone)}
}

// hadStaleReadsInZone is like hadStaleReads for the reads in the zone of the write.
func hadStaleReadsInZone(c *result.Cell) bool {
	return c.Staleness != nil && c.Staleness.SameZoneStale > 0 || slices.ContainsFunc(c.Events, func(e result.Event) bool {
		return e.Availability != nil && e.Availability.StaleReads.SameZone != nil && e.Availability.StaleReads.SameZone.Stale > 0
	})
}

// localQuorumFindings names each ranked configuration with local quorums whose reads missed writes of their own zone.
func localQuorumFindings(ranked []*result.Cell) (list []result.Finding) {
	for _, c := range ranked {
		switch {
		case !c.OverlapInZone:
		case hadStaleReadsInZone(c) && c.Levels.Sloppy:
			list = append(list, newFinding("%s had stale reads even within a zone, which can happen when fallback nodes replace owners. "+
				"Strict quorums (--quorum strict) prevent that.", cellName(c)))
		case hadStaleReadsInZone(c):
			list = append(list, newFinding("%s had stale reads within a zone, which must not happen; please report this.", cellName(c)))
		}
	}
	return list
}
