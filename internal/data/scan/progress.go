package scan

import (
	"errors"
	"maps"
	"slices"

	"cartwheel/ring"
)

// errRingChanged stops a run whose plan was made for an older ring.
var errRingChanged = errors.New("scan: the ring has changed")

// progress records how far a listing has advanced in each partition. It refers to no member, so the
// listing can resume from it under another ring.
type progress struct {
	positions []position // by partition
	remaining int        // number of names still wanted, or -1 for all

	replication ring.Replication // the cluster's N when the listing started
}

// A position is a listing's progress in one partition. All names below from have been visited.
type position struct {
	from string
	done bool
}

// newProgress returns the progress of a listing that has not started. limit is the maximum number
// of names, and 0 means no limit.
func newProgress(partitions, limit int) *progress {
	if limit == 0 {
		limit = -1
	}
	return &progress{positions: make([]position, partitions), remaining: limit}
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
