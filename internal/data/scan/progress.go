package scan

import (
	"cmp"
	"maps"
	"slices"

	"cartwheel/ring"
)

// progress records how far a read has advanced in each partition. It refers to no member, so the
// read can resume from it under another ring.
type progress struct {
	positions []position // by partition
	remaining int        // number of names still wanted, or -1 for all

	replication    ring.Replication // the cluster's N when the read started
	reservedBytes  int              // what Query.Reserve has granted
	hintsPerStream int              // the limit in the latest window of hints, or 0 for none
}

// A position is a read's progress in one partition. All names below from have been visited.
type position struct {
	from string
	done bool
}

// newProgress returns the progress of a read that has not started.
func newProgress(r *ring.Ring, s *selection) *progress {
	p := &progress{positions: make([]position, r.Partitions()), remaining: cmp.Or(s.Limit, -1), replication: r.Replication()}
	for i := range p.positions {
		isOtherPartition := s.partition != nil && int(*s.partition) != i
		p.positions[i].done = isOtherPartition || !s.Part.Has(i)
	}
	return p
}

// unfinished returns the partitions that are not done, in ascending order.
func (p *progress) unfinished() []uint16 {
	partitions := make([]uint16, 0, len(p.positions))
	for i, pos := range p.positions {
		if !pos.done {
			partitions = append(partitions, uint16(i))
		}
	}
	return partitions
}

// lowestPosition returns the lowest bound at which any of the partitions continues. There must be at least one.
func (p *progress) lowestPosition(partitions []uint16) string {
	lowest := p.positions[partitions[0]].from
	for _, q := range partitions {
		lowest = min(lowest, p.positions[q].from)
	}
	return lowest
}

// recordPage advances the positions past a sequential page that was requested for the given
// partitions.
func (p *progress) recordPage(partitions []uint16, resp *response) {
	p.markDone(partitions[:resp.finished])
	if resp.finished < len(partitions) {
		p.positions[partitions[resp.finished]].from = resp.from
	}
}

func (p *progress) markDone(partitions []uint16) {
	for _, q := range partitions {
		p.positions[q].done = true
	}
}

// advanceTo records that all names below bound have been visited in the given partitions.
func (p *progress) advanceTo(partitions []uint16, bound string) {
	for _, q := range partitions {
		p.positions[q].from = max(p.positions[q].from, bound)
	}
}

// groupByPosition groups partitions by the bound at which they continue, and returns the sorted
// bounds. There are few distinct bounds: one for each sequential stream, and one for all merged
// partitions.
func (p *progress) groupByPosition(partitions []uint16) (bounds []string, partitionsAt map[string][]uint16) {
	partitionsAt = make(map[string][]uint16)
	for _, q := range partitions {
		from := p.positions[q].from
		partitionsAt[from] = append(partitionsAt[from], q)
	}
	return slices.Sorted(maps.Keys(partitionsAt)), partitionsAt
}
