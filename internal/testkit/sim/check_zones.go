package sim

import (
	"slices"
	"time"

	"cartwheel/quorum"
)

// zoneQuorum is the quorum that a request of a zone history has asked for. The checker derives its rules from
// this value and ignores receipts, because a coordinator that miscounts would also write a wrong receipt.
type zoneQuorum struct {
	level    quorum.Level // LevelLocalQuorum, LevelEachQuorum or LevelQuorum
	zone     string       // the zone of the node that received the request, or "" if that is uncertain
	isStrict bool         // fallback nodes do not count

	// These fields are set only in a replication history, which uses all levels and has the rules in check_replication.go.
	rings *ringLog
	nVal  int
}

// zoneQuorumOf returns the quorum of a request through the given machine, or nil unless the request is in a
// replication history or uses the six replicas of a zone history. Such requests have equal levels for reads and writes.
func (c *Cluster) zoneQuorumOf(o quorum.Options, via int) *zoneQuorum {
	p, isStrict := c.plan, !o.Sloppy || o.PR == quorum.LevelQuorum
	if p.isReplicationHistory() {
		c.observeRings()
		q := &zoneQuorum{level: o.R, isStrict: isStrict, rings: &c.rings, nVal: o.N}
		if p.zones > 0 {
			q.zone = p.zoneOf(via)
		}
		return q
	}
	if !p.isZoneHistory() || o.N != p.nval {
		return nil
	}
	return &zoneQuorum{level: o.R, zone: p.fixedZoneOf(via), isStrict: isStrict}
}

// overlaps reports whether the two quorums must have an owner in common. other may be nil.
func (q *zoneQuorum) overlaps(other *zoneQuorum) bool {
	switch {
	case other == nil || !q.isStrict || !other.isStrict:
		return false
	case q.level == quorum.LevelEachQuorum || other.level == quorum.LevelEachQuorum:
		return true
	case q.level != other.level:
		return false
	}
	return q.level == quorum.LevelQuorum || q.zone != "" && q.zone == other.zone
}

// zoneReadMayMiss is readMayMiss for a write with a zoneQuorum. A node that notices its data loss must recover
// from all other owners before it serves reads. Such a loss therefore excuses only a write in flight, which may
// reach its second owner after that recovery.
func (h *History) zoneReadMayMiss(w *write, readEnd time.Time) bool {
	return slices.ContainsFunc(h.losses, func(l loss) bool {
		return w.isExposedTo(l) && readEnd.After(l.at) && (!l.noticed || w.acked.After(l.at))
	})
}

// ZoneStats holds the statistics of zone histories.
type ZoneStats struct {
	Histories     int
	WithPowerCuts int // histories
	WithReaping   int // histories in which a record was reaped
	Local, Each   int // pairs of a local read and a write with local_quorum or each_quorum that the read had to see
}

func (s *ZoneStats) add(t ZoneStats) {
	s.Histories += t.Histories
	s.WithPowerCuts += t.WithPowerCuts
	s.WithReaping += t.WithReaping
	s.Local += t.Local
	s.Each += t.Each
}

// zoneStats returns the statistics of a zone history whose clients have stopped.
func (c *Cluster) zoneStats(h *History) ZoneStats {
	s := ZoneStats{Histories: 1, WithPowerCuts: int(min(c.powerCuts.Load(), 1)), WithReaping: int(min(c.totalStats().Reaped, 1))}
	required := map[quorum.Level]int{}
	for _, r := range h.reads {
		if r.asked == nil || r.asked.level != quorum.LevelLocalQuorum {
			continue
		}
		for _, w := range h.writes {
			if w.key == r.key && w.asked != nil && w.mustBeVisibleTo(&r) && !h.readMayMiss(w, r.end) {
				required[w.asked.level]++
			}
		}
	}
	s.Local, s.Each = required[quorum.LevelLocalQuorum], required[quorum.LevelEachQuorum]
	return s
}
