package objects

import (
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
)

// level turns a quorum as properties and parameters spell it into the coordinator's.
func level(q props.Quorum) quorum.Level {
	switch q {
	case props.Majority:
		return quorum.LevelQuorum
	case props.All:
		return quorum.LevelAll
	}
	return quorum.Level(q)
}

// propsQuorum is the inverse of level.
func propsQuorum(l quorum.Level) props.Quorum {
	switch l {
	case quorum.LevelQuorum:
		return props.Majority
	case quorum.LevelAll:
		return props.All
	}
	return props.Quorum(l)
}

// fold resolves what a request asks for against its bucket's properties: a parameter that is
// not given is what the named consistency says, if there is one, else the bucket's; a timeout
// that is not given is the API's. Levels beyond n_val are the coordinator's to refuse, since it
// knows which of them the request uses.
func fold(p *params, b props.Properties, timeout, maxTimeout time.Duration) quorum.Options {
	b = p.consistency.levels(b)
	w := p.w.Or(level(b.W))
	return quorum.Options{
		N:            b.NVal,
		R:            p.r.Or(level(b.R)),
		PR:           p.pr.Or(level(b.PR)),
		W:            w,
		PW:           p.pw.Or(level(b.PW)),
		DW:           durableWrites(p, b, w),
		NodeConfirms: p.nodeConfirms.Or(level(b.NodeConfirms)),
		NotFoundOK:   p.notFoundOK.Or(b.NotFoundOK),
		BasicQuorum:  p.basicQuorum.Or(b.BasicQuorum),
		RepairBefore: p.repairBefore.Or(b.ReadRepairBefore),
		Sloppy:       p.sloppy.Or(b.SloppyQuorum),
		Lossy:        b.Lossy(),
		Timeout:      min(p.timeout.Or(timeout), maxTimeout),
	}
}

// foldDelete is fold for a delete, whose R and W are its rw unless r or w is given.
func foldDelete(p *params, b props.Properties, timeout, maxTimeout time.Duration) quorum.Options {
	o := fold(p, b, timeout, maxTimeout)
	if !p.r.Set && !p.w.Set {
		b = p.consistency.levels(b)
		rw := p.rw.Or(level(b.RW))
		o.R, o.W, o.DW = rw, rw, durableWrites(p, b, rw)
	}
	return o
}

// durableWrites returns the DW of a write whose W is w. The node that receives the request resolves DW, so a
// coordinator of an earlier release applies the same value to a forwarded write.
func durableWrites(p *params, b props.Properties, w quorum.Level) quorum.Level {
	if p.dw.Set {
		b.DW, b.DWFollowsW = propsQuorum(p.dw.Value), false
	}
	return level(b.EffectiveDW(propsQuorum(w)))
}

// ParseOptions returns the quorum options of a read or write that has this raw query, in a bucket
// with these properties. timeout is the default for a query without one, and maxTimeout is the limit.
func ParseOptions(query string, bucket props.Properties, timeout, maxTimeout time.Duration) (quorum.Options, *web.Error) {
	p, problems := parseParams(query)
	if problems != nil {
		return quorum.Options{}, web.BadRequest(web.BadParameter, web.JoinProblems(problems))
	}
	return fold(&p, bucket, timeout, maxTimeout), nil
}

// StrictDeleteOptions returns the quorum options of a delete with consistency=strict, in a bucket with
// these properties.
func StrictDeleteOptions(bucket props.Properties, timeout time.Duration) quorum.Options {
	return foldDelete(&params{consistency: strict}, bucket, timeout, timeout)
}
