package sim

import (
	"cmp"
	"slices"
	"sync"

	"cartwheel/quorum"
	"cartwheel/ring"
)

// ringLog holds the rings of a history by version. In a replication history, they decide which quorums overlap. It is
// safe for concurrent use.
type ringLog struct {
	mu     sync.Mutex
	rings  map[uint64]*ring.Ring
	newest uint64
}

func (l *ringLog) record(r *ring.Ring) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.rings == nil {
		l.rings = map[uint64]*ring.Ring{}
	}
	l.rings[r.Version()], l.newest = r, max(l.newest, r.Version())
}

// at returns nil for a version that was not recorded.
func (l *ringLog) at(version uint64) *ring.Ring {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.rings[version]
}

func (l *ringLog) latest() *ring.Ring {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.rings[l.newest]
}

// observeRings records the rings of the running nodes, and returns the latest ring so far.
func (c *Cluster) observeRings() *ring.Ring {
	for i := range c.machines {
		if r := c.ringOf(i); r != nil {
			c.rings.record(r)
		}
	}
	return c.rings.latest()
}

// placement describes the owners that serve the reads of one key under one ring.
type placement struct {
	perZone bool
	owners  []string       // sorted UUIDs
	inZone  map[string]int // the number of owners
}

func placementOf(r *ring.Ring, w *write) placement {
	p := placement{perZone: r.Replication().PerZone, inZone: map[string]int{}}
	for _, i := range r.ReadOwners(r.Partition(w.key.Name()), w.asked.nVal) {
		m := r.Members()[i]
		if r.Stage() == ring.StageSwitching {
			m.Zone = cmp.Or(m.Next.Zone, m.Zone)
		}
		p.owners = append(p.owners, m.UUID)
		p.inZone[m.Zone]++
	}
	slices.Sort(p.owners)
	return p
}

// ownerShare says that a request has reached count of the size owners in a zone, or in the cluster if zone is "".
type ownerShare struct {
	zone        string
	count, size int
}

func (a ownerShare) overlaps(b ownerShare) bool {
	return (a.zone == b.zone || a.zone == "" || b.zone == "") && a.count+b.count > max(a.size, b.size)
}

// sharesOf returns what a strict request with the quorum q needs in the placement. A receipt counts the first share.
func (p placement) sharesOf(q *zoneQuorum) []ownerShare {
	level := q.level
	if level.IsZoned() {
		level = quorum.LevelQuorum
	}
	share := func(zone string, size int) ownerShare { return ownerShare{zone, resolveQuorum(level, size), size} }
	shares := []ownerShare{share("", len(p.owners))}
	switch {
	case q.level == quorum.LevelEachQuorum:
		for zone, size := range p.inZone {
			shares = append(shares, share(zone, size))
		}
	case p.inZone[q.zone] == 0: // A write must outlive its zone, so it counts the whole placement.
	case q.level == quorum.LevelLocalQuorum, p.perZone && q.level != quorum.LevelAll:
		shares[0] = share(q.zone, p.inZone[q.zone])
	}
	return shares
}

// reachedBy is like sharesOf for a request that may be sloppy, and that is known to have reached the given number of owners.
func (p placement) reachedBy(q *zoneQuorum, owners int) []ownerShare {
	shares := p.sharesOf(q)
	if !q.isStrict {
		shares[0].count, shares = 0, shares[:1]
	}
	shares[0].count = max(shares[0].count, owners)
	return shares
}

// wasCopied reports whether every owner under the given ring must have copied w. That is so if an owner had w before a
// change began that has since given the key other owners or another scope.
func (l *ringLog) wasCopied(w *write, version uint64) bool {
	before := l.at(w.receipt.Ring)
	isOwnChange := before.Stage() == ring.StageCopying
	// A sloppy write may have reached only owners that its own change then drops.
	if !w.asked.isStrict && (w.receipt.Primaries == 0 || isOwnChange) {
		return false
	}
	for v := before.Version() + 1; v <= version; v++ {
		after := l.at(v)
		if after == nil {
			continue
		}
		if a, b := placementOf(before, w), placementOf(after, w); !isOwnChange && (a.perZone != b.perZone || !slices.Equal(a.owners, b.owners)) {
			return true
		}
		before, isOwnChange = after, isOwnChange && after.Stage() == ring.StageCopying
	}
	return false
}

// mustSee reports whether r must have reached an owner with the earlier write w. Unless w was copied, the placement of
// r is one in which w needed its quorum, with that placement's N and scope.
func (l *ringLog) mustSee(w *write, r *read) bool {
	if r.asked == nil {
		return false
	}
	p, confirmed := placementOf(l.at(r.receipt.Ring), w), 0
	if w.receipt.Ring == r.receipt.Ring {
		confirmed = w.receipt.Primaries
	}
	written, read := p.reachedBy(w.asked, confirmed), p.reachedBy(r.asked, r.receipt.Primaries)
	return slices.ContainsFunc(written, func(s ownerShare) bool { return slices.ContainsFunc(read, s.overlaps) }) ||
		read[0].count > 0 && l.wasCopied(w, r.receipt.Ring)
}

// isInScopeOf reports whether w had a write quorum that the query must find, whichever ring the query has used.
func (l *ringLog) isInScopeOf(page *rangeRead, w *write) bool {
	for v := page.firstRing; v <= page.lastRing; v++ {
		r := l.at(v)
		if r == nil {
			continue
		}
		p := placementOf(r, w)
		isFound := func(s ownerShare) bool {
			if p.perZone && page.zone != "" {
				if p.inZone[w.asked.zone] == 0 && !w.asked.isStrict {
					return false // A retiring zone that is cut off counts its own hints for the owners in other zones.
				}
				return s.overlaps(ownerShare{page.zone, (p.inZone[page.zone] + 1) / 2, p.inZone[page.zone]}) && 2*s.count > s.size
			}
			return 2*s.count > s.size
		}
		// A hint is not copied, so a sloppy write counts only if its quorum was large enough when it was written.
		own := placementOf(l.at(w.receipt.Ring), w).sharesOf(w.asked)[0]
		if !(slices.ContainsFunc(p.sharesOf(w.asked), isFound) && 2*own.count > own.size) && !l.wasCopied(w, v) {
			return false
		}
	}
	return true
}
