package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"cartwheel/internal/base/humanize"
	"cartwheel/ring"
)

// safeZoneOwners is the smallest number of owners whose majority survives the loss of one of them.
const safeZoneOwners = 3

// checkZones adds the effects of a change on local quorums to the plan, whose members must be in ring order. remaining names
// the zones that will have members.
func (f *Plan) checkZones(r *ring.Ring, remaining []string, localNVals []int) {
	before, after := r.Replication(), r.Also().Replication()
	switch {
	case before.PerZone && !after.PerZone:
		f.Blockers = append(f.Blockers, fmt.Sprintf("%v would be a total for all zones instead of %v, and requests would no longer "+
			"be local; use --n-per-zone to keep counting per zone", after, before))
		return
	case after.PerZone && !before.PerZone:
		f.Risks = append(f.Risks, "every quorum except each_quorum and all will count only the zone that receives the request, so a read "+
			"can miss a recent write from another zone; linearizable keys will need a majority of the replicas in all zones together",
			"the existing cursors of change feeds will still need every zone; start their consumers again with since=all to make them local")
	}
	for _, zone := range remaining {
		size := 0
		for _, m := range f.Members {
			if m.Weight > 0 && m.Zone == zone {
				size++
			}
		}
		if after.PerZone {
			f.checkZoneSize(r, zone, size)
			continue
		}
		for _, n := range localNVals {
			f.checkZoneShare(r, zone, size, len(remaining), n)
		}
	}
}

// addFinding adds a text to the blockers or to the risks.
func (f *Plan) addFinding(blocks bool, text string) {
	if blocks {
		f.Blockers = append(f.Blockers, text)
	} else {
		f.Risks = append(f.Risks, text)
	}
}

// checkZoneSize reports a zone that will have too few members for its N replicas. That blocks the change, unless the zone already
// lacks those members.
func (f *Plan) checkZoneSize(r *ring.Ring, zone string, size int) {
	after := r.Also().Replication()
	if size >= after.N {
		return
	}
	live := countLiveIn(r, r.Candidates(0), zone)
	f.addFinding(live == 0 || size < live || after != r.Replication(),
		fmt.Sprintf("zone %q would have only %s for %v, so its requests would rely on fewer replicas; check the spelling of each "+
			"node's --zone, and add or retire all members of a zone in one change", zone, humanize.Plural(size, "member"), after))
}

// checkDroppedJoiners blocks a force-removal that leads from current to next if it takes a joining member from a zone that
// then has too few members for its N replicas.
func (f *Plan) checkDroppedJoiners(current, next ring.Document) {
	n := next.FinalReplication()
	if !n.PerZone || current.Stage == ring.StageSwitching { // In that stage, the zone already serves.
		return
	}
	_, joinersBefore := countNextOwners(current)
	sizes, joiners := countNextOwners(next)
	for _, zone := range slices.Sorted(maps.Keys(sizes)) {
		if joiners[zone] < joinersBefore[zone] && sizes[zone] < n.N {
			f.Blockers = append(f.Blockers, fmt.Sprintf("zone %q would have only %s for %v; replace the joining node, or cancel the change",
				zone, humanize.Plural(sizes[zone], "member"), n))
		}
	}
}

// countNextOwners returns how many live members each zone has after the change in progress, and how many of them are joining.
func countNextOwners(d ring.Document) (sizes, joiners map[string]int) {
	sizes, joiners = map[string]int{}, map[string]int{}
	for _, m := range d.Members {
		switch {
		case m.Dead:
		case m.Status == ring.StatusJoining:
			sizes[m.Zone]++
			joiners[m.Zone]++
		case m.Status == ring.StatusMember:
			sizes[cmp.Or(m.Next.Zone, m.Zone)]++
		}
	}
	return sizes, joiners
}

// checkZoneShare reports a zone that will have fewer owners of some partition at the n_val n, which has local writes. That blocks
// the change if it leaves a local quorum unable to survive the loss of an owner.
func (f *Plan) checkZoneShare(r *ring.Ring, zone string, size, zones, n int) {
	partitions, fewest := 0, size
	for p := range r.Partitions() {
		after := len(slices.DeleteFunc(slices.Clone(r.Also().Owners(uint16(p), n)), func(m int) bool { return f.Members[m].Zone != zone }))
		if after < countLiveIn(r, r.ReadOwners(uint16(p), n), zone) {
			partitions, fewest = partitions+1, min(fewest, after)
		}
	}
	if zone == "" || partitions == 0 {
		return
	}
	reason := "n_val is a total that the ring divides among " + humanize.Plural(zones, "zone") + " (--n-per-zone gives each zone its own replicas)"
	if fewest == size {
		reason = "the zone will have only " + humanize.Plural(fewest, "member")
	}
	// A change within the existing zones only shuffles their shares, and a cluster must be able to grow and to replace its members.
	isNewZone := func(m Member) bool { return m.Weight > 0 && !hasMemberIn(r, m.Zone) }
	isSystematic := fewest == size || r.Replication() != r.Also().Replication() || slices.ContainsFunc(f.Members, isNewZone)
	f.addFinding(fewest < safeZoneOwners && isSystematic,
		fmt.Sprintf("in buckets with local writes and n_val %d, zone %q will have fewer owners of %s (as few as %d), "+
			"because %s; local_quorum counts only those owners", r.Count(n), zone, humanize.Plural(partitions, "partition"), fewest, reason))
}

// hasMemberIn reports whether the zone exists before the change.
func hasMemberIn(r *ring.Ring, zone string) bool {
	return slices.ContainsFunc(r.Candidates(0), func(m int) bool { return r.Members()[m].Zone == zone })
}

// countLiveIn returns how many of the members are in the zone before the change, and are not force-removed.
func countLiveIn(r *ring.Ring, members []int, zone string) (count int) {
	for _, i := range members {
		if m := r.Members()[i]; m.Zone == zone && !m.Dead {
			count++
		}
	}
	return count
}
