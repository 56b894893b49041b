package web

import "strings"

// SessionHeader is the header that carries session tokens in requests and responses.
const SessionHeader = "X-Cartwheel-Session"

// ExpiresHeader is the header that sets and reports the expiry time of a value.
const ExpiresHeader = "X-Cartwheel-Expires"

// ScanHeader is the header with which a batch says that its gets are part of a pass over many keys.
const ScanHeader = "X-Cartwheel-Scan"

// QueryRules declares the query parameters of a route. The router adds a warning header for any other
// parameter, and leaves the parsing of values to the handler. The rules must not be modified after
// a route has been added with them.
type QueryRules struct {
	// Request names the kind of request in warnings, for example "a read".
	Request string
	// Names lists at most 64 parameters. The router itself interprets "format", for which it sets
	// Context.FormatJSON, and warns about unclear values of "returnbody".
	Names []string
	// Counterparts maps parameters of other routes to this route's equivalent, which the warning
	// then suggests.
	Counterparts map[string]string
	// Advice completes the warning about a parameter that belongs to another route.
	Advice string
	// FormatNeedsReturnBody makes format=json take effect only together with returnbody=true.
	FormatNeedsReturnBody bool
	// ResolvesWithoutValues allows resolve without values=true, for a response that always shows the status of each key.
	ResolvesWithoutValues bool
	// Private makes the warnings of other routes treat Names as unknown rather than as misplaced.
	Private bool
}

// knownParams is the set of query parameters that at least one route declares.
type knownParams map[string]bool

// add adds the names of a route's query parameters to k, unless rules is nil or private. It panics
// if the route has more than 64 parameters.
func (k knownParams) add(rules *QueryRules) {
	if rules == nil {
		return
	}
	if len(rules.Names) > 64 {
		panic("web: more than 64 query parameters for " + rules.Request)
	}
	if !rules.Private {
		for _, name := range rules.Names {
			k[name] = true
		}
	}
}

// isHarmless reports whether an unused parameter needs no warning, because client libraries add it
// automatically or because its value has no effect anyway.
func isHarmless(name, value string, known knownParams) bool {
	switch name {
	case "chunked", "_": // riak-js sends the first, and jQuery the second to bypass caches
		return true
	case "keys", "buckets", "props", "returnbody", "asis":
		if isFalse(value) {
			return true
		}
	}
	return value == "default" && known[name]
}

// isFalse reports whether a parameter's value clearly means no.
func isFalse(value string) bool {
	return value == "" || value == "0" || strings.EqualFold(value, "false") || strings.EqualFold(value, "no")
}

// parameterSynonyms maps names that users know from other systems to the parameter that does the same here.
var parameterSynonyms = map[string]string{
	"quorum": "consistency", "consistent": "consistency", "sloppy": "sloppy_quorum",
	"max_results": "limit", "max": "limit", "sorted": "sort", "cursor": "continuation", "json": "format",
}

// parameterAdvice returns what to do instead of a parameter whose feature exists in another form, or "".
func parameterAdvice(name string) string {
	switch strings.ToLower(name) {
	case "expires", "expire", "expiry":
		return "to make a value expire, write it with a header such as " + ExpiresHeader + ": +60s, or set the bucket property ttl."
	case "vclock", "context":
		return "send the context in the header X-Riak-Vclock."
	case "if_not_exists":
		return "to create a key only if it is missing, send the header If-None-Match: *."
	case "n", "n_val":
		return "the number of replicas is the bucket property n_val."
	case "allow_mult", "last_write_wins", "require_context":
		return "it is a bucket property."
	case "stream", "count":
		return "to " + strings.ToLower(name) + " a list, use keys=" + strings.ToLower(name) + " or buckets=" + strings.ToLower(name) + "."
	}
	return ""
}
