package web

import (
	"net/url"
	"slices"
	"strings"

	"cartwheel/internal/base/typo"
)

// maxQueryWarnings bounds the work that a query with many unknown parameters causes.
const maxQueryWarnings = 5

// queryCheck is the result of comparing a query with the rules of its route.
type queryCheck struct {
	rules      *QueryRules
	warnings   []string
	problem    string // why a request without V1Prefix is refused, or ""
	asJSON     bool   // the response is the document of format=json
	translated string // the result of translateQuery
}

// cachedQueryCheck is the result for the previous query, which the next request usually repeats. The
// query is copied into an array, because a string would allocate or keep the request's buffer alive.
type cachedQueryCheck struct {
	raw    [128]byte
	length int
	check  queryCheck
}

// store replaces the cached result, unless the query is too long.
func (last *cachedQueryCheck) store(raw string, check queryCheck) {
	if len(raw) <= len(last.raw) {
		last.check, last.length = check, copy(last.raw[:], raw)
	}
}

// checkQuery adds a warning header for query parameters that the request does not use, and sets
// c.FormatJSON if the query has format=json. It runs before the handler, so that both also apply to
// requests that are rejected early. It returns an error for a parameter that needs V1Prefix.
func (c *Context) checkQuery(rules *QueryRules, raw string) *Error {
	if rules == nil || raw == "" {
		return nil
	}
	last := &c.lastQuery
	check := last.check
	if check.rules != rules || string(last.raw[:last.length]) != raw {
		check = rules.checkRawQuery(raw, c.router.params)
		last.store(raw, check)
	}
	c.FormatJSON = check.asJSON
	for _, sentence := range check.warnings {
		c.Warn(sentence)
	}
	if check.problem != "" {
		return BadRequest(BadParameter, check.problem)
	}
	return nil
}

// checkRawQuery compares a raw query with the rules. It does not allocate if the query has no
// escapes and causes no warning.
func (r *QueryRules) checkRawQuery(raw string, known knownParams) queryCheck {
	c := queryCheck{rules: r}
	var seen uint64 // a bit for each index in r.Names
	var returnBody bool
	for pair := range strings.SplitSeq(raw, "&") {
		name, value, _ := strings.Cut(pair, "=")
		name = unescapeOrKeep(name)
		switch i := slices.Index(r.Names, name); {
		case name == "":
		case i < 0:
			if problem := r.v1OnlyProblem(name); problem != "" {
				c.problem = problem
			} else if c.canAddWarning() && !isHarmless(name, value, known) {
				c.addWarning(r.unusedWarning(name, known))
			}
		case seen&(1<<i) != 0:
			if c.canAddWarning() {
				c.addWarning(quoteInput(name) + " is given more than once; only the first value is used.")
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
	if c.asJSON && r.FormatNeedsReturnBody && !returnBody {
		c.asJSON = false
		c.addWarning(`"format" has no effect on a write without returnbody=true.`)
	}
	return c
}

// v1OnlyProblem returns a message if a name that is not in the rules is a parameter below V1Prefix, and otherwise "".
func (r *QueryRules) v1OnlyProblem(name string) string {
	switch lower := strings.ToLower(name); {
	case lower == "ttl":
		return "only a single write to a path that starts with " + V1Prefix + " has the parameter ttl; on this path, use the header " +
			ExpiresHeader + `: +60s, or "expires":"+60s" in a line of a batch`
	case slices.Contains(r.Names, lower):
		return "on a path without " + V1Prefix + ", the parameter " + quoteInput(name) + " must be in lower case"
	case lower == "include_context":
		return "only data types, and reads of a path that starts with " + V1Prefix + ", have the parameter include_context"
	}
	return ""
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

// canAddWarning reports whether c has fewer than maxQueryWarnings warnings.
func (c *queryCheck) canAddWarning() bool { return len(c.warnings) < maxQueryWarnings }

// addWarning adds a warning, unless c already has the same one or has maxQueryWarnings.
func (c *queryCheck) addWarning(sentence string) {
	if c.canAddWarning() && !slices.Contains(c.warnings, sentence) {
		c.warnings = append(c.warnings, sentence)
	}
}

// checkFormat reports whether value is "json". Any other format adds a warning instead of causing
// an error, because Riak ignores it.
func (c *queryCheck) checkFormat(value string) bool {
	if value != "json" {
		c.addWarning("The format " + quoteInput(value) + " is unknown and was ignored; did you mean format=json?")
	}
	return value == "json"
}

// checkReturnBody reports whether the value of returnbody means true. It adds a warning if the
// value means neither true nor false.
func (c *queryCheck) checkReturnBody(value string) bool {
	if !IsTrue(value) && !isFalse(value) {
		c.addWarning("The returnbody value " + quoteInput(value) + " is treated as false; did you mean returnbody=true?")
	}
	return IsTrue(value)
}

// unusedWarning returns the warning about a parameter that is not in the rules.
func (r *QueryRules) unusedWarning(name string, known knownParams) string {
	quoted := quoteInput(name)
	if known[name] {
		sentence := quoted + " has no effect on " + r.Request
		switch other := r.Counterparts[name]; {
		case slices.Contains(r.Names, other):
			return sentence + "; did you mean " + other + "?"
		case r.Advice != "":
			return sentence + "; " + r.Advice
		}
		return sentence + "."
	}
	sentence := quoted + " is not a parameter and was ignored"
	if advice := parameterAdvice(name); advice != "" {
		return sentence + "; " + advice
	}
	if meant := r.guessParam(name); meant != "" {
		return sentence + "; did you mean " + meant + "?"
	}
	return sentence + "."
}

// guessParam returns the declared parameter that the client most likely meant by an unknown name,
// or "".
func (r *QueryRules) guessParam(name string) string {
	if len(name) > maxQuotedBytes {
		return ""
	}
	if meant := parameterSynonyms[strings.ToLower(name)]; slices.Contains(r.Names, meant) {
		return meant
	}
	if meant := r.Counterparts[strings.ToLower(name)]; meant != "" {
		return meant
	}
	return typo.Closest(name, r.Names)
}
