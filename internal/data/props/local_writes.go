package props

import (
	"maps"
	"slices"
)

// HasLocalWrites reports whether the properties let a single zone acknowledge a write or a delete.
func (p Properties) HasLocalWrites() bool { return p.writeRule().isLocal(p.PerZone) }

func (p Properties) writeRule() writeRule {
	isLocal := func(w Quorum) bool {
		levels := []Quorum{w, p.EffectiveDW(w)}
		return slices.Contains(levels, LocalMajority) && !slices.Contains(levels, EachMajority)
	}
	return writeRule{nVal: p.NVal, isConsistent: p.Consistent, hasLocalQuorum: isLocal(p.W) || isLocal(p.EffectiveRW())}
}

func (r writeRule) isLocal(isPerZone bool) bool {
	return !r.isConsistent && (isPerZone || r.hasLocalQuorum)
}

// LocalNVals returns the distinct n_vals of the types and buckets with local writes, in ascending order.
func (s *Set) LocalNVals() (nVals []int) {
	rules := append(slices.Collect(maps.Keys(s.writeRules)), s.defaults.writeRule())
	for _, rule := range rules {
		if rule.isLocal(s.replication.PerZone) {
			nVals = append(nVals, rule.nVal)
		}
	}
	slices.Sort(nVals)
	return slices.Compact(nVals)
}

// HasZonedQuorums reports whether a type or bucket uses local_quorum or each_quorum.
func (s *Set) HasZonedQuorums() bool { return s.zoned > 0 }

func (p Properties) hasZonedQuorums() bool {
	return !p.Consistent && slices.ContainsFunc([]Quorum{p.R, p.W, p.DW, p.RW}, Quorum.IsZoned)
}
