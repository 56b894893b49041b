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
	for p := range r.Partitions() {
		in := map[string]int{}
		for _, m := range r.Also().Owners(uint16(p), 0) {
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
	if n := r.Also().EffectiveN(0); n < r.Also().Replication().N && !r.Also().Replication().PerZone {
		noun := "replicas"
		if n == 1 {
			noun = "replica"
		}
		warn("each key will have only %d %s instead of %d, because the cluster will have too few members", n, noun, r.Also().Replication().N)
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
			if count := next.dependent[zone]; count > 0 && r.Also().Replication().PerZone {
				warn("while zone %q is unreachable, linearizable keys will be unavailable", zone)
			} else if count > 0 {
				warn("if zone %q fails, %s will lose a majority of replicas", zone, humanize.Plural(count, "partition"))
			}
		}
	}
	return list
}

// describeFullDisks returns one message for each member that lacks the disk space for its new
// partitions.
func describeFullDisks(members []Member) (list []string) {
	for _, m := range members {
		if m.available >= 0 && m.required > m.available {
			list = append(list, fmt.Sprintf("%s would receive %s but has only %s available (it needs %s, including space for compaction)",
				m.Name, humanize.Bytes(m.BytesIn), humanize.Bytes(m.available), humanize.Bytes(m.required)))
		}
	}
	return list
}

// describeSingleReplicas returns a warning if some partitions have only one owner left, because
// their other owners are force-removed. Package dataloss decides whether a removal can lose data.
func describeSingleReplicas(r *ring.Ring) []string {
	count := 0
	for p := range r.Partitions() {
		owners := r.ReadOwners(uint16(p), 0)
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
