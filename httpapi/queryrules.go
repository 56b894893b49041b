package httpapi

import (
	"net/http"
	"slices"
	"strings"
)

// queryRules say which query parameters a kind of request uses. Any other parameter causes a warning. The values are
// never modified.
type queryRules struct {
	request string   // the kind of request, as warnings name it
	names   []string // at most 64
}

var (
	quorumParams = []string{"timeout", "consistency", "sloppy_quorum", "node_confirms"}
	readParams   = []string{"r", "pr", "notfound_ok", "basic_quorum", "read_repair"}
	writeParams  = []string{"w", "dw", "pw", "sync_on_write", "asis"}
	pagingParams = []string{"timeout", "prefix", "start", "limit", "continuation", "sort", "encoding"}

	readRules = &queryRules{"a read", slices.Concat(readParams, quorumParams, []string{"vtag", "resolve", "format"})}
	// Some writes read the object first. warnUnusedByWrite reports the read parameters of the others.
	writeRules = &queryRules{"a write",
		slices.Concat(writeParams, quorumParams, readParams, []string{"returnbody", "resolve", "format"})}
	deleteRules = &queryRules{"a delete", slices.Concat(writeParams, quorumParams, readParams, []string{"rw"})}
	batchRules  = &queryRules{"a batch",
		slices.Concat(writeParams, quorumParams, readParams, []string{"rw", "returnbody", "resolve"})}
	explainRules = &queryRules{"this request",
		slices.Concat(writeParams, quorumParams, readParams, []string{"type", "bucket", "key"})}

	// Riak's clients send props with lists and with requests for properties, and the Go client always sends timeout.
	keyListRules    = &queryRules{"a list of keys", slices.Concat(pagingParams, []string{"keys", "props"})}
	bucketListRules = &queryRules{"a list of buckets", slices.Concat(pagingParams, []string{"buckets", "props"})}
	propsRules      = &queryRules{"a request for properties", []string{"timeout", "props"}}
	typeListRules   = &queryRules{"a list of bucket types", []string{"timeout"}}

	allQueryRules = []*queryRules{readRules, writeRules, deleteRules, keyListRules, bucketListRules}
)

// queryRulesOf returns the rules of a route, or nil if its query is not checked. That is the case for the routes that
// administer the cluster, and for dropping a bucket, which rejects unknown parameters itself.
func queryRulesOf(method, path string, op op) *queryRules {
	switch {
	case op == opGet:
		return readRules
	case op == opPut:
		return writeRules
	case op == opDelete:
		return deleteRules
	case op == opBatch:
		return batchRules
	case path == "/cluster/explain":
		return explainRules
	case path == "/types":
		return typeListRules
	case method == http.MethodGet && (path == "/riak/{bucket}" || strings.HasSuffix(path, "/keys")):
		return keyListRules
	case method == http.MethodGet && op == opList:
		return bucketListRules
	case op == opProps:
		return propsRules
	}
	return nil
}

// isHarmless reports whether a parameter that a request does not use deserves no warning. These are the parameters that
// clients add by themselves, and values that ask for nothing.
func isHarmless(name, value string) bool {
	switch name {
	case "chunked", "_": // riak-js sends the first, and jQuery the second to bypass caches
		return true
	case "keys", "buckets", "props", "returnbody", "asis":
		if isDenied(value) {
			return true
		}
	}
	return value == "default" && isParameter(name)
}

// isDenied reports whether a value clearly says no.
func isDenied(value string) bool {
	return value == "" || value == "0" || strings.EqualFold(value, "false") || strings.EqualFold(value, "no")
}

// isParameter reports whether any data request has a parameter of this name.
func isParameter(name string) bool {
	return slices.ContainsFunc(allQueryRules, func(r *queryRules) bool { return slices.Contains(r.names, name) })
}

// parameterSynonyms maps names that users know from other systems to the parameter that does the same here.
var parameterSynonyms = map[string]string{
	"quorum": "consistency", "consistent": "consistency", "sloppy": "sloppy_quorum",
	"max_results": "limit", "max": "limit", "sorted": "sort", "cursor": "continuation", "json": "format",
}

// parameterAdvice returns what to do instead of a parameter whose feature exists in another form, or "".
func parameterAdvice(name string) string {
	switch strings.ToLower(name) {
	case "ttl", "expires", "expire", "expiry":
		return "to make a value expire, write it with a header such as " + expiresHeader + ": +60s, or set the bucket property ttl."
	case "vclock", "context":
		return "send the context in the header X-Riak-Vclock."
	case "n", "n_val":
		return "the number of replicas is the bucket property n_val."
	case "allow_mult", "last_write_wins", "require_context":
		return "it is a bucket property."
	case "stream", "count":
		return "to " + strings.ToLower(name) + " a list, use keys=" + strings.ToLower(name) + " or buckets=" + strings.ToLower(name) + "."
	}
	return ""
}

// readCounterparts maps the quorum parameters of a write to those of a read.
var readCounterparts = map[string]string{"w": "r", "dw": "r", "pw": "pr"}
