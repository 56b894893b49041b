package listing

import (
	"errors"
	"maps"
	"slices"
)

// errRingChanged ends a run whose members may no longer be those to ask.
var errRingChanged = errors.New("listing: the ring has changed")

// A progress says how far a list has come. It names no member, so the list goes on from it under another ring.
type progress struct {
	at   []place // by partition
	left int     // how many more names are wanted; -1 is all
}

// A place is where a list is in a partition: the visitor has had all names below from.
type place struct {
	from string
	done bool
}

func newProgress(partitions, limit int) *progress {
	if limit == 0 {
		limit = -1
	}
	return &progress{make([]place, partitions), limit}
}

// took notes a page of partitions that are read in turn.
func (p *progress) took(partitions []uint16, a *answer) {
	p.finish(partitions[:a.finished])
	if a.finished < len(partitions) {
		p.at[partitions[a.finished]].from = a.from
	}
}

func (p *progress) finish(partitions []uint16) {
	for _, q := range partitions {
		p.at[q].done = true
	}
}

// reach notes that the visitor has had all names of these partitions below a bound.
func (p *progress) reach(partitions []uint16, bound string) {
	for _, q := range partitions {
		p.at[q].from = max(p.at[q].from, bound)
	}
}

// byPlace groups partitions by where they go on. There are few such places: one for each stream that read partitions in
// turn, and one for all that were merged.
func (p *progress) byPlace(partitions []uint16) (places []string, at map[string][]uint16) {
	at = make(map[string][]uint16)
	for _, q := range partitions {
		from := p.at[q].from
		at[from] = append(at[from], q)
	}
	return slices.Sorted(maps.Keys(at)), at
}
