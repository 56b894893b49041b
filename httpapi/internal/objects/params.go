package objects

import (
	"strings"
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
)

// params holds the query parameters of an object request. An unset parameter defaults to the
// bucket's property.
type params struct {
	r, pr, w, dw, pw, rw, nodeConfirms web.Optional[quorum.Level]
	basicQuorum, notFoundOK            web.Optional[bool]
	repairBefore, sloppy, inlineJSON   web.Optional[bool]
	timeout                            web.Optional[time.Duration]
	vtag, ttl, includeContext          web.Optional[string]
	returnBody, includeSketch          bool
	omitContext                        bool // include_context=false
	consistency                        consistency
	resolve                            web.Optional[props.Resolve]
}

// parameter describes one query parameter. apply parses the value into p, and returns an error
// message, or "" if the value is valid.
type parameter struct {
	name  string
	apply func(p *params, name, value string) (problem string)
}

// parameters lists the parameters that are validated on every object request, even if the request
// does not use them. Errors are reported in this order. A new parameter must also be added to the
// query rules in group.go. The router handles "format".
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
	{"asis", func(_ *params, n, v string) string { return checkAsis(n, v) }},
	{"sloppy_quorum", func(p *params, n, v string) string { return web.SetBool(&p.sloppy, n, v) }},
	{"sync_on_write", func(_ *params, n, v string) string { return checkSync(n, v) }},
	{"read_repair", func(p *params, n, v string) string { return setRepair(&p.repairBefore, n, v) }},
	{"returnbody", func(p *params, _, v string) string { p.returnBody = web.IsTrue(v); return "" }},
	{"include_sketch", func(p *params, _, v string) string { p.includeSketch = web.IsTrue(v); return "" }},
	{"inline_json", func(p *params, _, v string) string {
		p.inlineJSON.Value, p.inlineJSON.Set = web.IsTrue(v), true
		return ""
	}},
	{"vtag", func(p *params, _, v string) string { p.vtag = web.Optional[string]{Value: v, Set: true}; return "" }},
	{"ttl", func(p *params, _, v string) string { p.ttl = web.Optional[string]{Value: v, Set: true}; return "" }},
	{"include_context", func(p *params, _, v string) string {
		p.includeContext = web.Optional[string]{Value: v, Set: true}
		return ""
	}},
	{"consistency", func(p *params, n, v string) string { return setConsistency(&p.consistency, n, v) }},
	{"resolve", func(p *params, n, v string) string { return SetResolve(&p.resolve, n, v) }},
}

var objectParamNames = func() (names [len(parameters)]string) {
	for i, p := range parameters {
		names[i] = p.name
	}
	return names
}()

// queryCache holds the most recent valid query and its parameters, because the next request usually
// has the same query.
type queryCache struct {
	raw    string
	params params
}

// maxCachedQueryBytes is the length of the longest query that is cached.
const maxCachedQueryBytes = 128

// parse returns the result of parseParams, from the cache if possible.
func (q *queryCache) parse(raw string) (params, []string) {
	switch {
	case raw == "":
		return params{}, nil
	case raw == q.raw:
		return q.params, nil
	}
	raw = strings.Clone(raw) // Without the clone, the cache would keep the request's whole header alive.
	p, problems := parseParams(raw)
	if problems == nil && len(raw) <= maxCachedQueryBytes {
		*q = queryCache{raw: raw, params: p}
	}
	return p, problems
}

// parseParams parses the raw query of an object request. problems has one message for each invalid
// parameter, in a fixed order, and is nil if the query is valid.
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
			problems = append(problems, parameters[i].withCaseHint(problem, v.Value))
		}
	}
	if problem := p.checkWriteScope(); problem != "" {
		problems = append(problems, problem)
	}
	return p, problems
}

// withCaseHint appends a hint to the error message if the value would be valid in lower case.
func (param parameter) withCaseHint(problem, value string) string {
	lower := strings.ToLower(value)
	if lower == value || param.apply(new(params), param.name, lower) != "" {
		return problem
	}
	return problem + "\nThe value must be in lower case: " + param.name + "=" + lower + "."
}

// setLevel parses a quorum parameter such as r or w into o. The value "default" leaves o unset.
// setLevel returns an error message, or "" if the value is valid.
func setLevel(o *web.Optional[quorum.Level], name, value string) string {
	if value == "default" {
		return ""
	}
	if strings.EqualFold(value, "local_one") {
		return "there is no level local_one; use consistency=eventual, which stays in the zone if N counts per zone or the bucket has local quorums"
	}
	q, ok := props.ParseQuorum(value)
	if !ok {
		return name + " query parameter must be an integer or one of the following words: 'one', 'quorum' or 'all'"
	}
	if q.IsZoned() && (name == "pr" || name == "pw" || name == "node_confirms") {
		return "only r, w, dw and rw accept " + value + "; combine such a parameter with " + name + "=quorum, or with consistency=quorum"
	}
	*o = web.Optional[quorum.Level]{Value: toLevel(q), Set: true}
	return ""
}

// setRepair parses read_repair, and sets o to true for "before". It returns an error message, or ""
// if the value is valid.
func setRepair(o *web.Optional[bool], name, value string) string {
	switch value {
	case "before", "after":
		*o = web.Optional[bool]{Value: value == "before", Set: true}
	case "default":
	default:
		return name + " query parameter must be 'before' or 'after'"
	}
	return ""
}

// checkAsis returns an error message unless Riak's parameter asis is false. Storing a value under
// the client's clock without a new dot would give two values the same dot.
func checkAsis(name, value string) string {
	var asis web.Optional[bool]
	if problem := web.SetBool(&asis, name, value); problem != "" {
		return problem
	}
	if asis.Value {
		return "asis=true is not supported, because every write must be assigned a new version"
	}
	return ""
}

// checkSync returns an error message if the value of Riak's parameter sync_on_write is invalid. A
// valid value has no effect, because the node's durability setting decides whether writes are
// synced.
func checkSync(name, value string) string {
	for _, word := range [...]string{"default", "backend", "one", "all"} {
		if strings.EqualFold(value, word) {
			return ""
		}
	}
	return name + " query parameter must be one of the following words: [default,backend,one,all]"
}

// unusedByWrite returns a sentence for each parameter that has no effect on this put. That applies to resolve without
// returnbody, and to read parameters such as r unless the put reads the object first.
func (q *Request) unusedByWrite() string {
	var sentences []string
	p, write := &q.params, "an unconditional write"
	if q.v1 {
		write = "a write with a context or a generated key"
	}
	if p.resolve.Set && !p.returnBody {
		sentences = append(sentences, `"resolve" has no effect on a write without returnbody=true.`)
	}
	for _, param := range [...]struct {
		isSet        bool
		name, advice string
	}{
		{p.r.Set, "r", "; the write quorum is w"}, {p.pr.Set, "pr", "; the equivalent for writes is pw"},
		{p.notFoundOK.Set, "notfound_ok", ""}, {p.basicQuorum.Set, "basic_quorum", ""}, {p.repairBefore.Set, "read_repair", ""},
	} {
		if param.isSet && !q.PutReadsFirst() {
			sentences = append(sentences, `"`+param.name+`" has no effect on `+write+param.advice+".")
		}
	}
	return strings.Join(sentences, " ")
}

// SetResolve parses the parameter resolve into o. It returns an error message, or "" if the value
// is valid.
func SetResolve(o *web.Optional[props.Resolve], name, value string) string {
	if value == "default" {
		return ""
	}
	how, ok := props.ParseResolve(value)
	if !ok {
		return name + " query parameter must be one of the following words: 'siblings', 'lww', 'union', 'max' or 'json_merge'"
	}
	*o = web.Optional[props.Resolve]{Value: how, Set: true}
	return ""
}
