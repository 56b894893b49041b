package httpapi

import (
	"time"

	"cartwheel/internal/data/props"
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
	w := p.w.or(level(b.W))
	return quorum.Options{
		N:            b.NVal,
		R:            p.r.or(level(b.R)),
		PR:           p.pr.or(level(b.PR)),
		W:            w,
		PW:           p.pw.or(level(b.PW)),
		DW:           durableWrites(p, b, w),
		NodeConfirms: p.nodeConfirms.or(level(b.NodeConfirms)),
		NotFoundOK:   p.notFoundOK.or(b.NotFoundOK),
		BasicQuorum:  p.basicQuorum.or(b.BasicQuorum),
		RepairBefore: p.repairBefore.or(b.ReadRepairBefore),
		Sloppy:       p.sloppy.or(b.SloppyQuorum),
		Lossy:        b.Lossy(),
		Timeout:      min(p.timeout.or(timeout), maxTimeout),
	}
}

// foldDelete is fold for a delete, whose R and W are its rw unless r or w is given.
func foldDelete(p *params, b props.Properties, timeout, maxTimeout time.Duration) quorum.Options {
	o := fold(p, b, timeout, maxTimeout)
	if !p.r.set && !p.w.set {
		b = p.consistency.levels(b)
		rw := p.rw.or(level(b.RW))
		o.R, o.W, o.DW = rw, rw, durableWrites(p, b, rw)
	}
	return o
}

// durableWrites returns the DW of a write whose W is w. The node that receives the request resolves DW, so a
// coordinator of an earlier release applies the same value to a forwarded write.
func durableWrites(p *params, b props.Properties, w quorum.Level) quorum.Level {
	if p.dw.set {
		b.DW, b.DWFollowsW = propsQuorum(p.dw.value), false
	}
	return level(b.EffectiveDW(propsQuorum(w)))
}
