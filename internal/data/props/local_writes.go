package props

import "slices"

// HasLocalWrites reports whether the properties let a single zone acknowledge a write or a delete.
func (p Properties) HasLocalWrites() bool {
	isLocal := func(w Quorum) bool {
		levels := []Quorum{w, p.EffectiveDW(w)}
		return slices.Contains(levels, LocalMajority) && !slices.Contains(levels, EachMajority)
	}
	return !p.Consistent && (p.PerZone || isLocal(p.W) || isLocal(p.EffectiveRW()))
}

// LocalNVals returns the distinct n_vals of the types and buckets with local writes, in ascending order.
func (s *Set) LocalNVals() (nVals []int) {
	for _, p := range s.InUse() {
		if p.HasLocalWrites() && !slices.Contains(nVals, p.NVal) {
			nVals = append(nVals, p.NVal)
		}
	}
	slices.Sort(nVals)
	return nVals
}

// HasZonedQuorums reports whether a type or bucket uses local_quorum or each_quorum.
func (s *Set) HasZonedQuorums() bool {
	return slices.ContainsFunc(s.InUse(), func(p Properties) bool {
		return !p.Consistent && slices.ContainsFunc([]Quorum{p.R, p.W, p.DW, p.RW}, Quorum.IsZoned)
	})
}
