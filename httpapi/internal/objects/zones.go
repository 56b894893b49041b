package objects

import (
	"cmp"

	"cartwheel/internal/data/keyops"
	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
)

// zonesInConsistentTypeError is an error and not a warning, because the client relies on not waiting for another zone.
func zonesInConsistentTypeError() *web.Error {
	return web.BadRequest(web.BadParameter, "local_quorum and each_quorum are not available in a consistent bucket type, "+
		"whose requests always need a majority of all owners; remove the parameter, or use an ordinary bucket type")
}

// hasZonedLevel reports whether the request itself names local_quorum or each_quorum.
func (p *params) hasZonedLevel() bool {
	return p.r.Value.IsZoned() || p.w.Value.IsZoned() || p.dw.Value.IsZoned() || p.rw.Value.IsZoned()
}

// spansZones reports whether a level is a word that asks for replicas in more than one zone.
func spansZones(l quorum.Level) bool { return l < 0 && l != quorum.LevelLocalQuorum }

// checkWriteScope returns an error message if the request asks for a write that is both local and not local.
func (p *params) checkWriteScope() string {
	w, dw := p.w.Or(p.rw.Value), p.dw.Value
	if w == quorum.LevelLocalQuorum && spansZones(dw) || dw == quorum.LevelLocalQuorum && spansZones(w) {
		return "dw=" + dw.String() + " cannot be combined with the write quorum " + w.String() +
			", because a write with local_quorum counts only the local zone; omit dw"
	}
	return ""
}

// alignWriteScope lets the request's own level decide whether a write is local, if the other one of W and DW comes from the
// bucket or a preset. own is the request's w, rw or dw.
func alignWriteScope(o *quorum.Options, own quorum.Level) {
	for _, l := range [...]*quorum.Level{&o.W, &o.DW} {
		if own == quorum.LevelLocalQuorum && *l == quorum.LevelEachQuorum || spansZones(own) && *l == quorum.LevelLocalQuorum {
			*l = own
		}
	}
}

// keepsZoneOf reports whether the request has the preset for one replica in a bucket with local quorums, and no level that
// asks for more. That replica should then be in the local zone.
func (p *params) keepsZoneOf(b props.Properties) bool {
	return p.consistency == consistencyEventual && b.R == props.LocalMajority && b.W == props.LocalMajority &&
		b.NodeConfirms == 0 && !cmp.Or(p.r.Set, p.w.Set, p.rw.Set, p.dw.Set, p.pr.Set, p.pw.Set, p.nodeConfirms.Set)
}

// wantedByLocalWrite returns the level that the read before a local write wants. A bucket with local
// writes can make its reads fresh by reading every zone, and that must include the reads of its writes.
func (q *Request) wantedByLocalWrite() quorum.Level {
	p := &q.params
	b := p.consistency.applyTo(q.Bucket)

	hasChosenRW := q.Action == keyops.Delete && (p.rw.Set || q.Bucket.RW != props.Majority)
	readsEveryZone := b.R == props.EachMajority || b.R == props.All
	if !readsEveryZone || p.r.Set || hasChosenRW || !q.Bucket.HasLocalWrites() {
		return 0
	}
	return toLevel(b.R)
}

// checkRouting refuses a request whose quorums may count this node's zone, if a routing table has sent it here. The client
// may be in another zone, where its later reads would miss the write.
func (q *Request) checkRouting() *web.Error {
	if len(q.header[web.RoutedHeader]) == 0 || q.Kind != keyops.OrdinaryType {
		return nil
	}
	q.LoadBucket()
	current := q.group.cfg.Node.Ring()
	if next, _ := current.NextReplication(); current.Replication().PerZone || next.PerZone || q.Bucket.HasLocalWrites() || q.Bucket.R == props.LocalMajority {
		return q.c.Misrouted()
	}
	return nil
}
