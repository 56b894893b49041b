package plan

import (
	"fmt"
	"slices"

	"cartwheel/internal/base/humanize"
	"cartwheel/ring"
)

// zoneSpread describes how the replicas will be distributed over the zones.
type zoneSpread struct {
	names     []string       // the zones that will have members, sorted
	zones     []int          // zones[i] partitions will have replicas in i+1 zones
	dependent map[string]int // by zone, the partitions that lose their majority if the zone fails
}

// computeZoneSpread returns the distribution over zones after the change. The members must be in
// ring order.
func computeZoneSpread(r *ring.Ring, members []Member) zoneSpread {
	s := zoneSpread{dependent: map[string]int{}}
	for _, m := range members {
		if m.Weight > 0 && !slices.Contains(s.names, m.Zone) {
			s.names = append(s.names, m.Zone)
		}
	}
	slices.Sort(s.names)
	n := r.Also().EffectiveN(0)
	s.zones = make([]int, min(n, len(s.names)))
	for p := range allPartitions(r.Partitions()) {
		in := map[string]int{}
		for _, m := range r.Also().Owners(p, 0) {
			in[members[m].Zone]++
		}
		s.zones[len(in)-1]++
		for zone, replicas := range in {
			if n-replicas < n/2+1 {
				s.dependent[zone]++
			}
		}
	}
	return s
}

// describeRisks returns warnings about the ring after the change, with the most serious warning
// first.
func describeRisks(r *ring.Ring, members []Member, next zoneSpread) (list []string) {
	warn := func(format string, args ...any) { list = append(list, fmt.Sprintf(format, args...)) }
	if n := r.Also().EffectiveN(0); n < r.N() {
		noun := "replicas"
		if n == 1 {
			noun = "replica"
		}
		warn("each key will have only %d %s instead of %d, because the cluster will have too few members", n, noun, r.N())
	}
	idle := 0
	for _, m := range members {
		if m.Weight > 0 && m.After == 0 {
			idle++
		}
	}
	if idle > 0 {
		warn("%d of the members will own no partitions, because the ring has too few partitions for these members and weights", idle)
	}
	if narrow := r.Partitions() - next.zones[len(next.zones)-1]; narrow > 0 {
		warn("the replicas of %s will be spread over fewer zones than are available", humanize.Plural(narrow, "partition"))
	}
	if len(next.names) > 1 {
		for _, zone := range next.names {
			if count := next.dependent[zone]; count > 0 {
				warn("if zone %q fails, %s will lose a majority of replicas", zone, humanize.Plural(count, "partition"))
			}
		}
	}
	return list
}

// describeShrinkingZones returns a warning for each remaining zone that will have fewer owners of some partition, for each
// n_val with local writes. The members must be in ring order.
func describeShrinkingZones(r *ring.Ring, members []Member, remaining []string, localNVals []int) (list []string) {
	sizes := map[string]int{}
	for _, m := range members {
		if m.Weight > 0 {
			sizes[m.Zone]++
		}
	}
	for _, n := range localNVals {
		for _, zone := range remaining {
			partitions, fewest := countShrinkingPartitions(r, members, zone, n)
			if zone == "" || partitions == 0 {
				continue
			}
			reason := "n_val is a total that the ring divides among " + humanize.Plural(len(remaining), "zone")
			if fewest == sizes[zone] {
				reason = "the zone will have only " + humanize.Plural(fewest, "member")
			}
			list = append(list, fmt.Sprintf("in buckets with local writes and n_val %d, zone %q will have fewer owners of %s (as few as %d), "+
				"because %s; local_quorum counts only those owners", n, zone, humanize.Plural(partitions, "partition"), fewest, reason))
		}
	}
	return list
}

// countShrinkingPartitions returns how many partitions lose owners in a zone at the n_val n, and the fewest owners that one of
// those partitions keeps there.
func countShrinkingPartitions(r *ring.Ring, members []Member, zone string, n int) (partitions, fewest int) {
	fewest = n
	for p := range allPartitions(r.Partitions()) {
		before, after := 0, 0
		for _, m := range r.ReadOwners(p, n) {
			if r.Members()[m].Zone == zone {
				before++
			}
		}
		for _, m := range r.Also().Owners(p, n) {
			if members[m].Zone == zone {
				after++
			}
		}
		if after < before {
			partitions, fewest = partitions+1, min(fewest, after)
		}
	}
	return partitions, fewest
}

// describeFullDisks returns one message for each member that lacks the disk space for its new
// partitions.
func describeFullDisks(members []Member) (list []string) {
	for _, m := range members {
		if m.available >= 0 && m.required > m.available {
			list = append(list, fmt.Sprintf("%s would receive %s but has only %s available (it needs %s, including space for compaction)",
				m.Name, formatMiB(m.BytesIn), formatMiB(m.available), formatMiB(m.required)))
		}
	}
	return list
}

// formatMiB formats a size in MiB, with one decimal place below 10 MiB.
func formatMiB(bytes int64) string {
	if bytes < 10<<20 {
		return humanize.MiB(bytes, 1)
	}
	return humanize.MiB(bytes, 0)
}

// describeSingleReplicas returns a warning if some partitions have only one owner left, because
// their other owners are force-removed. Package dataloss decides whether a removal can lose data.
func describeSingleReplicas(r *ring.Ring) []string {
	count := 0
	for p := range allPartitions(r.Partitions()) {
		owners := r.ReadOwners(p, 0)
		living := slices.DeleteFunc(slices.Clone(owners), func(i int) bool { return r.Members()[i].Dead })
		if len(living) == 1 && len(owners) > 1 {
			count++
		}
	}
	if count == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s will have only one replica until other members have copied the data", humanize.Plural(count, "partition"))}
}
