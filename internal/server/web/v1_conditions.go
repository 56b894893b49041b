package web

import (
	"net/http"
	"slices"
	"strings"
)

// conditionHeaders lists the conditions that the handlers of keys and batches either evaluate or refuse.
var conditionHeaders = []string{"If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since", "X-Riak-If-Not-Modified", "X-Riak-Vclock"}

// rejectIgnoredConditions returns an error if a request that changes something has a condition that its route would ignore.
// The headers must have been translated.
func rejectIgnoredConditions(route *Route, r *http.Request) *Error {
	if route.Method == http.MethodGet {
		return nil
	}

	for name := range r.Header {
		isKnown := name == VersionHeader || slices.Contains(conditionHeaders, name)
		switch {
		case !isKnown && !looksLikeCondition(name):
		case !route.Op.Writes:
			return Errorf(http.StatusBadRequest, BadHeader, "this request cannot be conditional, so nothing was changed; "+
				"only a write to a key can have a condition or a context, so omit the header %s\n", HeaderName(name))
		case !isKnown:
			return BadRequest(BadHeader, "the header "+quoteInput(name)+" is not a condition for writes, so nothing was changed; in a consistent "+
				"bucket type, send If-None-Match: * to create a key, or If-Match with the ETag of a read to change it")
		}
	}
	return nil
}

// looksLikeCondition reports whether the canonical name of a header starts like that of a condition.
func looksLikeCondition(name string) bool {
	rest, hasIf := strings.CutPrefix(strings.TrimPrefix(name, "X-"), "If")
	return hasIf && (strings.HasPrefix(rest, "-") || strings.HasPrefix(rest, "_") || strings.HasSuffix(strings.ToLower(rest), "match"))
}
