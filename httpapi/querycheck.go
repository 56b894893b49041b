package httpapi

import (
	"net/url"
	"slices"
	"strings"

	"cartwheel/internal/data/props"
)

// maxQueryWarnings bounds the work that a query with many unknown parameters causes.
const maxQueryWarnings = 5

// queryCheck is the result of comparing a query with the rules of its route.
type queryCheck struct {
	rules    *queryRules
	warnings []string
	asJSON   bool // the response is the document of format=json
}

// checkQuery warns about parameters that the request does not use, and finds out whether the response is the document
// of format=json. It runs before the handler, so that both also apply to requests that are rejected early.
func (x *exchange) checkQuery(rules *queryRules, raw string) {
	if rules == nil || raw == "" {
		return
	}
	check, cached := x.query.check, x.query.raw == raw
	if !cached || check.rules != rules {
		check = rules.check(raw)
		if cached {
			x.query.check = check
		}
	}
	x.asJSON = check.asJSON
	for _, sentence := range check.warnings {
		x.warn(sentence)
	}
}

// check examines a raw query. It allocates nothing for a query without escapes that causes no warning.
func (r *queryRules) check(raw string) queryCheck {
	c := queryCheck{rules: r}
	var seen uint64 // by index in r.names
	var returnBody bool
	for pair := range strings.SplitSeq(raw, "&") {
		name, value, _ := strings.Cut(pair, "=")
		name = unescapeOrKeep(name)
		switch i := slices.Index(r.names, name); {
		case name == "":
		case i < 0:
			if c.hasRoom() && !isHarmless(name, value) {
				c.add(r.unusedWarning(name))
			}
		case seen&(1<<i) != 0:
			if c.hasRoom() {
				c.add(quoteInput(name) + " is given more than once; only the first value is used.")
			}
		default:
			seen |= 1 << i
			switch name {
			case "format":
				c.asJSON = c.checkFormat(unescapeOrKeep(value))
			case "returnbody":
				returnBody = c.checkReturnBody(unescapeOrKeep(value))
			}
		}
	}
	if c.asJSON && r == writeRules && !returnBody {
		c.asJSON = false
		c.add(`"format" has no effect on a write without returnbody=true.`)
	}
	return c
}

// unescapeOrKeep decodes a part of a query. A malformed part stays as it is, and the handler rejects it.
func unescapeOrKeep(s string) string {
	if !strings.ContainsAny(s, "%+") {
		return s
	}
	if decoded, err := url.QueryUnescape(s); err == nil {
		return decoded
	}
	return s
}

func (c *queryCheck) hasRoom() bool { return len(c.warnings) < maxQueryWarnings }

func (c *queryCheck) add(sentence string) {
	if c.hasRoom() && !slices.Contains(c.warnings, sentence) {
		c.warnings = append(c.warnings, sentence)
	}
}

// checkFormat reports whether the format is JSON. Another format is no error, because earlier releases ignored it.
func (c *queryCheck) checkFormat(value string) bool {
	if value != "json" {
		c.add("The format " + quoteInput(value) + " is unknown and was ignored; did you mean format=json?")
	}
	return value == "json"
}

// checkReturnBody reports whether the value asks for the body.
func (c *queryCheck) checkReturnBody(value string) bool {
	if !affirmed(value) && !isDenied(value) {
		c.add("The returnbody value " + quoteInput(value) + " is treated as false; did you mean returnbody=true?")
	}
	return affirmed(value)
}

// unusedWarning returns the warning about a parameter that is not in the rules.
func (r *queryRules) unusedWarning(name string) string {
	quoted := quoteInput(name)
	if isParameter(name) {
		sentence := quoted + " has no effect on " + r.request
		switch other := readCounterparts[name]; {
		case slices.Contains(r.names, other):
			return sentence + "; did you mean " + other + "?"
		case r == propsRules:
			return sentence + "; to change a property, send it in the JSON body of a PUT."
		}
		return sentence + "."
	}
	sentence := quoted + " is not a parameter and was ignored"
	if advice := parameterAdvice(name); advice != "" {
		return sentence + "; " + advice
	}
	if meant := r.likely(name); meant != "" {
		return sentence + "; did you mean " + meant + "?"
	}
	return sentence + "."
}

// likely returns the parameter that an unknown name most likely stands for, or "".
func (r *queryRules) likely(name string) string {
	if len(name) > maxQuotedBytes {
		return ""
	}
	if meant := parameterSynonyms[strings.ToLower(name)]; slices.Contains(r.names, meant) {
		return meant
	}
	if meant := readCounterparts[strings.ToLower(name)]; r == readRules && meant != "" {
		return meant
	}
	return props.Closest(name, r.names)
}

// warnUnusedByWrite warns about parameters that only some writes use. readsFirst says whether this write reads the
// object before storing it.
func (x *exchange) warnUnusedByWrite(p *params, readsFirst bool) {
	if p.resolve.set && !p.returnBody {
		x.warn(`"resolve" has no effect on a write without returnbody=true.`)
	}
	if readsFirst {
		return
	}
	if p.r.set {
		x.warn(`"r" has no effect on an unconditional write; the write quorum is w.`)
	}
	if p.pr.set {
		x.warn(`"pr" has no effect on an unconditional write; the equivalent for writes is pw.`)
	}
	if p.notFoundOK.set {
		x.warn(`"notfound_ok" has no effect on an unconditional write.`)
	}
	if p.basicQuorum.set {
		x.warn(`"basic_quorum" has no effect on an unconditional write.`)
	}
	if p.repairBefore.set {
		x.warn(`"read_repair" has no effect on an unconditional write.`)
	}
}

// warnNoList warns that a request lists nothing because it lacks keys=true or buckets=true.
func (x *exchange) warnNoList(l *listRequest) {
	if !l.declined {
		x.warn("No " + l.noun + " were listed; add " + l.noun + "=true to the query to list them.")
	}
}
