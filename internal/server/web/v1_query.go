package web

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

var (
	// riakOnlyParams have no effect, and are accepted only because Riak's clients send them.
	riakOnlyParams = []string{"asis", "sync_on_write", "pagination_sort", "props"}
	// lenientFlags are the Boolean parameters whose handlers treat an unclear value as false.
	lenientFlags = []string{"returnbody", "returnvalue", "include_sketch", "inline_json", "stream"}
	// rareParams are left out when an error lists parameters, because they would hide the ones that most requests need.
	rareParams = []string{"pr", "pw", "dw", "node_confirms", "notfound_ok", "basic_quorum", "read_repair", "sloppy_quorum",
		"vtag", "include_context", "include_sketch", "inline_json", "encoding", "scope"}
)

// V1Query returns the rules for the route's query below V1Prefix.
func (route *Route) V1Query() *QueryRules {
	rules := QueryRules{Request: "this request"}
	if route.Query != nil {
		rules = *route.Query
	}
	rules.Names = slices.DeleteFunc(slices.Concat(rules.Names, route.V1Params), func(name string) bool { return slices.Contains(riakOnlyParams, name) })
	return &rules
}

// translateQuery gives the query of r the spelling that the handlers expect, and sets c.FormatJSON. It returns an error for
// the first parameter that the request would not use.
func (c *Context) translateQuery(rules *QueryRules, r *http.Request) *Error {
	raw := r.URL.RawQuery
	if raw == "" {
		return nil
	}
	last := &c.lastQuery
	check := last.check
	if check.rules != rules || string(last.raw[:last.length]) != raw {
		query, problem := rules.parseStrictly(raw, c.router.params)
		if problem != "" {
			return BadRequest(BadParameter, problem)
		}
		check = queryCheck{rules: rules, asJSON: query.Has("format"), translated: query.Encode(), warnings: plusWarnings(raw)}
		last.store(raw, check)
	}
	c.FormatJSON, r.URL.RawQuery = check.asJSON, check.translated
	for _, sentence := range check.warnings {
		c.Warn(sentence)
	}
	return nil
}

// plusWarnings returns a warning for each parameter that names keys and has an unescaped plus sign. Below V1Prefix, that
// sign is literal in the path of a key, so the same text in a query selects other keys.
func plusWarnings(rawQuery string) (warnings []string) {
	for _, name := range [...]string{"prefix", "start"} {
		if hasRawPlus(rawQuery, name) {
			warnings = append(warnings, "A plus sign in the parameter "+name+" means a space; write %2B for a plus sign, or %20 for a space.")
		}
	}
	return warnings
}

// HasRawPlus reports whether the client has sent an unescaped plus sign in the named parameter of r. A handler cannot see
// that in r itself, because a translated query has plus signs for all spaces.
func (c *Context) HasRawPlus(r *http.Request, name string) bool {
	return hasRawPlus(cmp.Or(c.v1.original, r.URL).RawQuery, name)
}

func hasRawPlus(rawQuery, name string) bool {
	for pair := range strings.SplitSeq(rawQuery, "&") {
		given, value, _ := strings.Cut(pair, "=")
		if strings.Contains(value, "+") && strings.ToLower(unescapeOrKeep(given)) == name {
			return true
		}
	}
	return false
}

// parseStrictly returns the parameters of a raw query under their names in lower case, or a message about the first mistake.
func (r *QueryRules) parseStrictly(raw string, known knownParams) (query url.Values, problem string) {
	if !QueryValues(raw, nil, nil) {
		return nil, MalformedQuery
	}
	query = url.Values{}
	for pair := range strings.SplitSeq(raw, "&") {
		name, value, _ := strings.Cut(pair, "=")
		name, value = strings.ToLower(unescapeOrKeep(name)), unescapeOrKeep(value)
		switch {
		case pair == "" || name == "_": // jQuery adds this parameter to bypass caches.
			continue
		case !slices.Contains(r.Names, name):
			return nil, r.unusedProblem(name, known)
		case query.Has(name):
			return nil, quoteInput(name) + " is given more than once."
		case name == "format" && !strings.EqualFold(value, "json"):
			return nil, "The format " + quoteInput(value) + " is unknown; did you mean format=json?"
		case slices.Contains(lenientFlags, name):
			if value == "" || !IsTrue(value) && !isFalse(value) {
				return nil, name + " query parameter must be true or false"
			}
			value = strconv.FormatBool(IsTrue(value))
		}
		query.Set(name, value)
	}
	return query, r.missingCompanion(query)
}

// missingCompanion returns a message if a parameter has an effect only together with another one that the query lacks.
func (r *QueryRules) missingCompanion(query url.Values) string {
	for _, need := range [...]struct{ name, other, value string }{
		{"format", "returnbody", "true"}, {"inline_json", "format", "json"},
		{"inline_json", "values", "true"}, {"resolve", "values", "true"}, {"include_sketch", "values", "true"},
	} {
		if need.name == "resolve" && r.ResolvesWithoutValues {
			continue
		}
		if query.Has(need.name) && slices.Contains(r.Names, need.other) && !strings.EqualFold(query.Get(need.other), need.value) {
			return quoteInput(need.name) + " has no effect on " + r.Request + " without " + need.other + "=" + need.value + "."
		}
	}
	return ""
}

// unusedProblem returns the message about a parameter that is not in the rules.
func (r *QueryRules) unusedProblem(name string, known knownParams) string {
	sentence := quoteInput(name) + " is not a parameter of " + r.Request
	switch meant := r.guessParam(name); {
	case name == "ttl" || strings.HasPrefix(name, "expir"):
		return sentence + `; to make a value expire, add ?ttl=60 to its own PUT or POST, or in a batch, give each line the field "expires":"+60s".`
	case name == "watch" || name == "wait":
		return sentence + "; to watch a bucket, follow /v1/buckets/BUCKET/changes."
	case name == "vclock" || name == "context":
		return sentence + "; send the context in the header X-Cartwheel-Context."
	case slices.Contains([]string{"cas", "version", "if_not_exists", "prevvalue", "previndex", "prevexist"}, name):
		return sentence + "; in a consistent bucket type, such as /v1/types/consistent, send If-None-Match: * to create a key, " +
			"or If-Match with the ETag of a read to change it."
	case name == "prefix" || strings.HasPrefix(name, "recurs"):
		return sentence + "; to read the keys with a prefix, GET /v1/buckets/BUCKET/keys?prefix=PREFIX&values=true; " + PrefixAdvice
	case name == "key" || name == "keys" || name == "ids":
		return sentence + "; " + BatchAdvice
	case (name == "end" || name == "reverse") && slices.Contains(r.Names, "keys"):
		return sentence + "; to list a range of keys in ascending order, query /v1/buckets/BUCKET/index/$key/FROM/TO."
	case meant != "":
		return sentence + "; did you mean " + meant + "?"
	case parameterAdvice(name) != "":
		return sentence + "; " + parameterAdvice(name)
	case known[name] && r.Advice != "":
		return sentence + "; " + r.Advice
	case len(r.Names) == 0:
		return sentence + ", which has no parameters."
	}
	if slices.Contains(r.Names, "keys") {
		sentence += "; to find keys by a field, query /v1/buckets/BUCKET/index/FIELD_bin/VALUE"
	}
	common := slices.DeleteFunc(slices.Clone(r.Names), func(name string) bool { return slices.Contains(rareParams, name) })
	return sentence + ". Its main parameters are " + strings.Join(common, ", ") + "; /v1/openapi.yaml describes all parameters."
}
