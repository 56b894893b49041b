package objects

import (
	"strings"
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
)

// params are the query parameters of an object request. Unset means "as the bucket says".
type params struct {
	r, pr, w, dw, pw, rw, nodeConfirms web.Optional[quorum.Level]
	basicQuorum, notFoundOK            web.Optional[bool]
	repairBefore, sloppy               web.Optional[bool]
	timeout                            web.Optional[time.Duration]
	vtag                               web.Optional[string]
	returnBody                         bool
	consistency                        consistency
	resolve                            web.Optional[props.Resolve]
}

// parameter is a known query parameter: apply checks the value and keeps it, or returns one
// sentence about what is wrong with it.
type parameter struct {
	name  string
	apply func(p *params, name, value string) (problem string)
}

// parameters are checked on every object request, used there or not, and complained about
// in this order. exchange.checkQuery reads format, and warns about all others.
var parameters = [...]parameter{
	{"timeout", func(p *params, _, v string) string { return web.SetTimeout(&p.timeout, v) }},
	{"r", func(p *params, n, v string) string { return setLevel(&p.r, n, v) }},
	{"w", func(p *params, n, v string) string { return setLevel(&p.w, n, v) }},
	{"dw", func(p *params, n, v string) string { return setLevel(&p.dw, n, v) }},
	{"rw", func(p *params, n, v string) string { return setLevel(&p.rw, n, v) }},
	{"pr", func(p *params, n, v string) string { return setLevel(&p.pr, n, v) }},
	{"pw", func(p *params, n, v string) string { return setLevel(&p.pw, n, v) }},
	{"node_confirms", func(p *params, n, v string) string { return setLevel(&p.nodeConfirms, n, v) }},
	{"basic_quorum", func(p *params, n, v string) string { return web.SetBool(&p.basicQuorum, n, v) }},
	{"notfound_ok", func(p *params, n, v string) string { return web.SetBool(&p.notFoundOK, n, v) }},
	{"asis", func(_ *params, n, v string) string { return refuseAsis(n, v) }},
	{"sloppy_quorum", func(p *params, n, v string) string { return web.SetBool(&p.sloppy, n, v) }},
	{"sync_on_write", func(_ *params, n, v string) string { return checkSync(n, v) }},
	{"read_repair", func(p *params, n, v string) string { return setRepair(&p.repairBefore, n, v) }},
	{"returnbody", func(p *params, _, v string) string { p.returnBody = web.IsTrue(v); return "" }},
	{"vtag", func(p *params, _, v string) string { p.vtag = web.Optional[string]{v, true}; return "" }},
	{"consistency", func(p *params, n, v string) string { return setConsistency(&p.consistency, n, v) }},
	{"resolve", func(p *params, n, v string) string { return setResolve(&p.resolve, n, v) }},
}

var objectParamNames = func() (names [len(parameters)]string) {
	for i, p := range parameters {
		names[i] = p.name
	}
	return names
}()

// parsedQuery is a good query with its parameters. It outlives its request, as the next one mostly has the same.
type parsedQuery struct {
	raw    string
	params params
}

// queryCacheOf returns the parsed query that the pooled Context has kept from its previous request.
func queryCacheOf(c *web.Context) *parsedQuery {
	q, ok := c.Cache.(*parsedQuery)
	if !ok {
		q = new(parsedQuery)
		c.Cache = q
	}
	return q
}

// maxKeptQuery bounds what a parsedQuery holds.
const maxKeptQuery = 128

// parse is parseParams.
func (q *parsedQuery) parse(raw string) (params, []string) {
	switch {
	case raw == "":
		return params{}, nil
	case raw == q.raw:
		return q.params, nil
	}
	raw = strings.Clone(raw) // it would keep the whole head of its request
	p, problems := parseParams(raw)
	if problems == nil && len(raw) <= maxKeptQuery {
		*q = parsedQuery{raw: raw, params: p}
	}
	return p, problems
}

// parseParams reads a raw query. problems has one sentence for each malformed parameter, in
// a fixed order; it is nil if the query is good.
func parseParams(raw string) (p params, problems []string) {
	var values [len(parameters)]web.Optional[string]
	if !web.QueryValues(raw, objectParamNames[:], values[:]) {
		return p, []string{web.MalformedQuery}
	}
	for i, v := range values {
		if !v.Set {
			continue
		}
		if problem := parameters[i].apply(&p, parameters[i].name, v.Value); problem != "" {
			problems = append(problems, parameters[i].explain(problem, v.Value))
		}
	}
	return p, problems
}

// explain adds a line to the problem with a value if the same value is valid in lower case.
func (param parameter) explain(problem, value string) string {
	lower := strings.ToLower(value)
	if lower == value || param.apply(new(params), param.name, lower) != "" {
		return problem
	}
	return problem + "\nThe value must be in lower case: " + param.name + "=" + lower + "."
}

func setLevel(o *web.Optional[quorum.Level], name, value string) string {
	if value == "default" {
		return ""
	}
	q, ok := props.ParseQuorum(value)
	if !ok {
		return name + " query parameter must be an integer or one of the following words: 'one', 'quorum' or 'all'"
	}
	*o = web.Optional[quorum.Level]{level(q), true}
	return ""
}

func setRepair(o *web.Optional[bool], name, value string) string {
	switch value {
	case "before", "after":
		*o = web.Optional[bool]{value == "before", true}
	case "default":
	default:
		return name + " query parameter must be 'before' or 'after'"
	}
	return ""
}

// refuseAsis lets only the harmless values pass. To store under the clock that the client
// gives, without a new dot, would give two values one dot.
func refuseAsis(name, value string) string {
	var asis web.Optional[bool]
	if problem := web.SetBool(&asis, name, value); problem != "" {
		return problem
	}
	if asis.Value {
		return "asis=true is not supported, because every write must be assigned a new version"
	}
	return ""
}

// checkSync accepts the words of sync_on_write. Whether an acknowledged write is on disk is
// the node's durability setting; the receipt shows it.
func checkSync(name, value string) string {
	for _, word := range [...]string{"default", "backend", "one", "all"} {
		if strings.EqualFold(value, word) {
			return ""
		}
	}
	return name + " query parameter must be one of the following words: [default,backend,one,all]"
}

// warnUnusedByWrite warns about parameters that only some writes use. readsFirst says whether this write reads the
// object before storing it.
func warnUnusedByWrite(c *web.Context, p *params, readsFirst bool) {
	if p.resolve.Set && !p.returnBody {
		c.Warn(`"resolve" has no effect on a write without returnbody=true.`)
	}
	if readsFirst {
		return
	}
	if p.r.Set {
		c.Warn(`"r" has no effect on an unconditional write; the write quorum is w.`)
	}
	if p.pr.Set {
		c.Warn(`"pr" has no effect on an unconditional write; the equivalent for writes is pw.`)
	}
	if p.notFoundOK.Set {
		c.Warn(`"notfound_ok" has no effect on an unconditional write.`)
	}
	if p.basicQuorum.Set {
		c.Warn(`"basic_quorum" has no effect on an unconditional write.`)
	}
	if p.repairBefore.Set {
		c.Warn(`"read_repair" has no effect on an unconditional write.`)
	}
}
