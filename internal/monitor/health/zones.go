package health

import (
	"fmt"
	"slices"

	"cartwheel/internal/base/humanize"
)

// LocalWrites describes the buckets with one n_val whose properties let a single zone acknowledge a write.
type LocalWrites struct {
	NVal   int
	Zone   string // the zone with the fewest owners of a key
	Owners int    // the number of those owners
}

// checkLocalWrites adds a risk for each n_val at which a zone cannot form a majority without one of its owners.
func (rc *riskChecker) checkLocalWrites() {
	for _, l := range rc.LocalWrites {
		if l.Owners < 3 {
			rc.add(Warning, "local_quorum",
				fmt.Sprintf("buckets with n_val=%d use local_quorum, but zone %s has only %s of some keys, so a single failure there can block "+
					"local requests or lose their writes", l.NVal, l.Zone, humanize.Plural(l.Owners, "owner")),
				"give each zone three members and three replicas, as docs/operate/data-centres.md describes")
		}
	}
}

// isZoneDown reports whether a zone has several members, all of which are down.
func (e *evaluator) isZoneDown(zone string) bool {
	members := slices.DeleteFunc(slices.Clone(e.Members), func(m Member) bool { return m.Zone != zone })
	return zone != "" && len(members) > 1 && !slices.ContainsFunc(members, func(m Member) bool { return m.Alive })
}
