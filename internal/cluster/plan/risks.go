package plan

import (
	"fmt"
	"slices"

	"cartwheel/internal/base/humanize"
	"cartwheel/ring"
)

// spreading is how the replicas will lie over the zones.
type spreading struct {
	names   []string       // of the zones that will have members
	zones   []int          // partitions with replicas in 1, 2, ... zones
	needing map[string]int // partitions that have no majority of their replicas without this zone
}

// spread counts zones by the next owners. members are in the order of the ring.
func spread(r *ring.Ring, members []Member) spreading {
	s := spreading{needing: map[string]int{}}
	for _, m := range members {
		if m.Weight > 0 && !slices.Contains(s.names, m.Zone) {
			s.names = append(s.names, m.Zone)
		}
	}
	slices.Sort(s.names)
	n := r.Also().EffectiveN(0)
	s.zones = make([]int, min(n, len(s.names)))
	for p := range uint16Range(r.Partitions()) {
		in := map[string]int{}
		for _, m := range r.Also().Owners(p, 0) {
			in[members[m].Zone]++
		}
		s.zones[len(in)-1]++
		for zone, replicas := range in {
			if n-replicas < n/2+1 {
				s.needing[zone]++
			}
		}
	}
	return s
}

// risks says what an operator should know before the change begins, the worst first.
func risks(r *ring.Ring, members []Member, next spreading) (list []string) {
	say := func(format string, args ...any) { list = append(list, fmt.Sprintf(format, args...)) }
	if n := r.Also().EffectiveN(0); n < r.N() {
		copies := "replicas"
		if n == 1 {
			copies = "replica"
		}
		say("each key will have only %d %s instead of %d, because the cluster will have too few members", n, copies, r.N())
	}
	idle := 0
	for _, m := range members {
		if m.Weight > 0 && m.After == 0 {
			idle++
		}
	}
	if idle > 0 {
		say("%d of the members will own no partitions, because the ring has too few partitions for these members and weights", idle)
	}
	if narrow := r.Partitions() - next.zones[len(next.zones)-1]; narrow > 0 {
		say("the replicas of %s will be spread over fewer zones than are available", partitions(narrow))
	}
	if len(next.names) > 1 {
		for _, zone := range next.names {
			if needing := next.needing[zone]; needing > 0 {
				say("if zone %q fails, %s will lose a majority of replicas", zone, partitions(needing))
			}
		}
	}
	return list
}

// overfull names the members whose disks have no room for what they get.
func overfull(members []Member) (list []string) {
	for _, m := range members {
		if m.room >= 0 && m.need > m.room {
			list = append(list, fmt.Sprintf("%s would receive %s but has only %s available (it needs %s, including space for compaction)",
				m.Name, size(m.BytesIn), size(m.room), size(m.need)))
		}
	}
	return list
}

// size returns bytes in MiB, with a digit more where there are few.
func size(bytes int64) string {
	if bytes < 10<<20 {
		return humanize.MiB(bytes, 1)
	}
	return humanize.MiB(bytes, 0)
}

// lastCopies warns of partitions that have only one owner left, because the others are force-removed.
// Package dataloss decides whether a removal can lose data.
func lastCopies(r *ring.Ring) []string {
	count := 0
	for p := range uint16Range(r.Partitions()) {
		owners := r.Preference(p)[:r.EffectiveN(0)]
		living := slices.DeleteFunc(slices.Clone(owners), func(i int) bool { return r.Members()[i].Dead })
		if len(living) == 1 && len(owners) > 1 {
			count++
		}
	}
	if count == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s will have only one replica until other members have copied the data", partitions(count))}
}

func partitions(n int) string {
	if n == 1 {
		return "1 partition"
	}
	return fmt.Sprintf("%d partitions", n)
}
