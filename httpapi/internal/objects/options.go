package objects

import (
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
)

// toLevel converts a quorum of package props to a level of package quorum. The symbolic values of both types are equal.
func toLevel(q props.Quorum) quorum.Level { return quorum.Level(q) }

// fromLevel is the inverse of toLevel.
func fromLevel(l quorum.Level) props.Quorum { return props.Quorum(l) }

// resolveOptions computes the coordinator's options. An explicit parameter takes precedence over
// the consistency preset, and the preset over the bucket's properties. timeout is the default, and
// maxTimeout is the limit. Quorums above n_val are left for the coordinator to reject, because only
// the coordinator knows which quorums the request uses.
func resolveOptions(p *params, b props.Properties, timeout, maxTimeout time.Duration) quorum.Options {
	preferLocal := p.keepsZoneOf(b)
	b = p.consistency.applyTo(b)
	w := p.w.Or(toLevel(b.W))
	o := quorum.Options{
		N:            b.NVal,
		R:            p.r.Or(toLevel(b.R)),
		PR:           p.pr.Or(toLevel(b.PR)),
		W:            w,
		PW:           p.pw.Or(toLevel(b.PW)),
		DW:           durableWrites(p, b, w),
		NodeConfirms: p.nodeConfirms.Or(toLevel(b.NodeConfirms)),
		NotFoundOK:   p.notFoundOK.Or(b.NotFoundOK),
		BasicQuorum:  p.basicQuorum.Or(b.BasicQuorum),
		RepairBefore: p.repairBefore.Or(b.ReadRepairBefore),
		Sloppy:       p.sloppy.Or(b.SloppyQuorum),
		Lossy:        b.Lossy(),
		DataType:     b.DataType,
		WantedBytes:  int64(b.MaxValueBytes),
		Timeout:      min(p.timeout.Or(timeout), maxTimeout),
		PreferLocal:  preferLocal,
	}
	alignWriteScope(&o, p.w.Or(p.dw.Value))
	return o
}

// resolveDeleteOptions is like resolveOptions, but sets both R and W from rw unless the request has
// r or w. Unless rw is set explicitly, the delete also needs the bucket's r and w. See docs/design/quorums.md#deletes.
func resolveDeleteOptions(p *params, b props.Properties, timeout, maxTimeout time.Duration) quorum.Options {
	o := resolveOptions(p, b, timeout, maxTimeout)
	if !p.r.Set && !p.w.Set {
		b = p.consistency.applyTo(b)
		rw := p.rw.Or(toLevel(b.EffectiveRW()))
		o.R, o.W, o.DW = rw, rw, durableWrites(p, b, rw)

		if !p.rw.Set && b.RW == props.Majority {
			o.R = o.R.AtLeast(aboveMajority(b.R), b.Replicas())
			o.W = o.W.AtLeast(aboveMajority(b.W), b.Replicas())
		}
		alignWriteScope(&o, p.rw.Or(p.dw.Value))
	}
	return o
}

// aboveMajority returns the level of a bucket's quorum, or 0 if a majority of the owners always satisfies that quorum.
func aboveMajority(q props.Quorum) quorum.Level {
	if q > 2 || q == props.All || q == props.EachMajority {
		return toLevel(q)
	}
	return 0
}

// neededByDrop is like aboveMajority for a drop, which counts all zones even if q counts only one.
func neededByDrop(b props.Properties, q props.Quorum) quorum.Level {
	if b.RW != props.Majority {
		q = b.RW
	}

	exceedsZoneMajority := b.PerZone && int(q) > b.Replicas()/2+1
	if exceedsZoneMajority {
		return quorum.LevelAll
	}
	return aboveMajority(q)
}

// durableWrites returns the DW of a write whose W is w.
func durableWrites(p *params, b props.Properties, w quorum.Level) quorum.Level {
	if p.dw.Set {
		b.DW, b.DWFollowsW = fromLevel(p.dw.Value), false
	}
	return toLevel(b.EffectiveDW(fromLevel(w)))
}

// ParseOptions returns the quorum options of a read or write that has this raw query, in a bucket
// with these properties. timeout is the default for a query without one, and maxTimeout is the limit.
func ParseOptions(query string, bucket props.Properties, timeout, maxTimeout time.Duration) (quorum.Options, *web.Error) {
	p, problems := parseParams(query)
	if problems != nil {
		return quorum.Options{}, web.BadRequest(web.BadParameter, web.JoinProblems(problems))
	}
	if bucket.Consistent { // Every request needs a majority of the owners, whatever its parameters are.
		if p.hasZonedLevel() {
			return quorum.Options{}, zonesInConsistentTypeError()
		}
		p = params{consistency: consistencyQuorum, notFoundOK: web.Optional[bool]{Value: true, Set: true}}
	}
	return resolveOptions(&p, bucket, timeout, maxTimeout), nil
}

// StrictDeleteOptions returns the quorum options of a delete with consistency=quorum, in a bucket with
// these properties. If the bucket has local writes, the delete needs every zone, because it must find the values of all zones.
// The delete also needs as many owners as the bucket's other deletes.
func StrictDeleteOptions(bucket props.Properties, timeout time.Duration) quorum.Options {
	p := params{consistency: consistencyQuorum}
	if bucket.HasLocalWrites() || bucket.W.IsZoned() || bucket.DW.IsZoned() {
		p.rw = web.Optional[quorum.Level]{Value: quorum.LevelEachQuorum, Set: true}
	}

	o := resolveDeleteOptions(&p, bucket, timeout, timeout)
	o.R = o.R.AtLeast(neededByDrop(bucket, bucket.R), bucket.Replicas())
	o.W = o.W.AtLeast(neededByDrop(bucket, bucket.W), bucket.Replicas())
	return o
}
