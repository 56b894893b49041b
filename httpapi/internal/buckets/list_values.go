package buckets

import (
	"cmp"
	"context"

	"cartwheel/httpapi/internal/objects"
	"cartwheel/httpapi/internal/render"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/server/web"
)

// A page with values ends at these limits, unless it is streamed.
const (
	MaxObjectsPerPage  = 1000
	MaxObjectPageBytes = 8 << 20
)

// setValues parses the parameter values of a list of keys, and returns an error message or "". It must be called after
// setForm and setLimit.
func (l *listRequest) setValues(v web.Optional[string]) string {
	if !v.Set || l.query.Bucket == "" {
		return ""
	}
	var values web.Optional[bool]
	if problem := web.SetBool(&values, "values", v.Value); problem != "" {
		return problem
	}
	switch l.values = values.Value; {
	case l.values && l.form == listCount:
		return "values query parameter cannot be used with keys=count"
	case l.values && l.form == listWhole && (l.limit == 0 || l.limit > MaxObjectsPerPage):
		l.limit, l.query.Limit, l.query.Sorted = MaxObjectsPerPage, MaxObjectsPerPage+1, true
	}
	return ""
}

// member returns the name of the JSON member that holds the elements of the list.
func (l *listRequest) member() string {
	if l.values {
		return "objects"
	}
	return l.noun
}

// visitObjects calls visit for each object on the page, in order. It skips the keys that have been deleted or have expired
// since they were listed. Each object counts against the caller's rate limit, as a line of a batch does.
func (g *Group) visitObjects(ctx context.Context, c *web.Context, p *page, visit objects.RowVisitor) error {
	l := p.req
	visitExisting := func(key string, result *render.Result) error {
		if c.Charge(1); !result.Exists() {
			return nil
		}
		if err := CheckNames(l.escaped, key); err != nil {
			return err
		}
		if l.escaped {
			result.Key = web.EncodeSegment(key)
		}
		return visit(key, result)
	}

	return g.cfg.Lister.Rows(ctx, l.query, func(rows []scan.Row) error {
		rows = rows[:p.take(len(rows), func(i int) string { return rows[i].Key })]
		err := l.renderer.RenderRows(ctx, g.cfg.Lister, l.query, rows, visitExisting)
		return cmp.Or(err, p.errIfFull())
	})
}

// appendObject appends the JSON object of a result. See render.Encoder.AppendMembers for spill.
func (l *listRequest) appendObject(b []byte, result *render.Result, spill func([]byte) []byte) []byte {
	return append(l.renderer.AppendMembers(append(b, '{'), result, spill), '}')
}
