package httpapi

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/quorum"
)

// params are the query parameters of an object request. Unset means "as the bucket says".
type params struct {
	r, pr, w, dw, pw, rw, nodeConfirms optional[quorum.Level]
	basicQuorum, notFoundOK            optional[bool]
	repairBefore, sloppy               optional[bool]
	timeout                            optional[time.Duration]
	vtag                               optional[string]
	returnBody                         bool
	consistency                        consistency
	resolve                            optional[props.Resolve]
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
	{"timeout", func(p *params, _, v string) string { return setTimeout(&p.timeout, v) }},
	{"r", func(p *params, n, v string) string { return setLevel(&p.r, n, v) }},
	{"w", func(p *params, n, v string) string { return setLevel(&p.w, n, v) }},
	{"dw", func(p *params, n, v string) string { return setLevel(&p.dw, n, v) }},
	{"rw", func(p *params, n, v string) string { return setLevel(&p.rw, n, v) }},
	{"pr", func(p *params, n, v string) string { return setLevel(&p.pr, n, v) }},
	{"pw", func(p *params, n, v string) string { return setLevel(&p.pw, n, v) }},
	{"node_confirms", func(p *params, n, v string) string { return setLevel(&p.nodeConfirms, n, v) }},
	{"basic_quorum", func(p *params, n, v string) string { return setBool(&p.basicQuorum, n, v) }},
	{"notfound_ok", func(p *params, n, v string) string { return setBool(&p.notFoundOK, n, v) }},
	{"asis", func(_ *params, n, v string) string { return refuseAsis(n, v) }},
	{"sloppy_quorum", func(p *params, n, v string) string { return setBool(&p.sloppy, n, v) }},
	{"sync_on_write", func(_ *params, n, v string) string { return checkSync(n, v) }},
	{"read_repair", func(p *params, n, v string) string { return setRepair(&p.repairBefore, n, v) }},
	{"returnbody", func(p *params, _, v string) string { p.returnBody = affirmed(v); return "" }},
	{"vtag", func(p *params, _, v string) string { p.vtag = optional[string]{v, true}; return "" }},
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
	check  queryCheck // for the route that last had this query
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
	var values [len(parameters)]optional[string]
	if !queryValues(raw, objectParamNames[:], values[:]) {
		return p, []string{malformedQuery}
	}
	for i, v := range values {
		if !v.set {
			continue
		}
		if problem := parameters[i].apply(&p, parameters[i].name, v.value); problem != "" {
			problems = append(problems, parameters[i].explain(problem, v.value))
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

// inOneLine joins problems for an error in JSON. A problem may have a second line with a hint.
func inOneLine(problems []string) string {
	lines := make([]string, len(problems))
	for i, problem := range problems {
		lines[i] = strings.ReplaceAll(strings.TrimSuffix(problem, "."), "\n", ". ")
	}
	return strings.Join(lines, "; ")
}

func setLevel(o *optional[quorum.Level], name, value string) string {
	if value == "default" {
		return ""
	}
	q, ok := props.ParseQuorum(value)
	if !ok {
		return name + " query parameter must be an integer or one of the following words: 'one', 'quorum' or 'all'"
	}
	*o = optional[quorum.Level]{level(q), true}
	return ""
}

func setBool(o *optional[bool], name, value string) string {
	switch {
	case strings.EqualFold(value, "true"):
		*o = optional[bool]{true, true}
	case strings.EqualFold(value, "false"):
		*o = optional[bool]{false, true}
	case strings.EqualFold(value, "default"):
	default:
		return name + " query parameter must be true or false"
	}
	return ""
}

// affirmed reports whether a value says yes, as programs write it: Python's True, PHP's 1. What else
// there may be means no.
func affirmed(value string) bool {
	return strings.EqualFold(value, "true") || value == "1" || strings.EqualFold(value, "yes")
}

func setTimeout(o *optional[time.Duration], value string) string {
	// 32 bits of milliseconds are 24 days, which no request takes.
	ms, err := strconv.ParseInt(value, 10, 32)
	if err != nil {
		problem := "Bad timeout value " + strconv.Quote(value)
		if errors.Is(err, strconv.ErrRange) {
			return problem + "\nThe timeout is out of range. Its unit is milliseconds, such as timeout=5000."
		}
		return problem + "\nThe timeout must be a whole number of milliseconds, such as timeout=5000."
	}
	*o = optional[time.Duration]{time.Duration(ms) * time.Millisecond, true}
	return ""
}

func setRepair(o *optional[bool], name, value string) string {
	switch value {
	case "before", "after":
		*o = optional[bool]{value == "before", true}
	case "default":
	default:
		return name + " query parameter must be 'before' or 'after'"
	}
	return ""
}

// refuseAsis lets only the harmless values pass. To store under the clock that the client
// gives, without a new dot, would give two values one dot.
func refuseAsis(name, value string) string {
	var asis optional[bool]
	if problem := setBool(&asis, name, value); problem != "" {
		return problem
	}
	if asis.value {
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
