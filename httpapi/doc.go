// Package httpapi serves the HTTP interface of a node: objects, lists, bucket properties, the members, health and metrics.
// It follows the conventions of Riak KV's HTTP API, so that curl and existing clients work. Every answer about an object
// also has a receipt, which says how many replicas took part.
//
// # Where things are
//
// Files are named after the resource that they are about. Each group has one function that names its routes, and
// [New] calls them all. A new route is a line in the function of its group, a handler, and a description in openapi.yaml:
//
//	object*.go        objectRoutes    values: reading, writing, deleting; siblings, conditions, metadata
//	list*.go          listRoutes      keys and buckets, and their counts
//	batch*.go         batchRoutes     many operations on a bucket in one request
//	props*.go         propsRoutes     properties of buckets and bucket types
//	oldpaths.go       oldRoutes       the same below /riak
//	cluster*.go       clusterRoutes   the ring, its members, where a key lives
//	clusterchange.go  changeRoutes    changes of the members (clusterwish.go reads what an operator wants)
//	page*.go          pageRoutes      the page under /ui/ and what it reads: the last minutes of all nodes
//	service.go        serviceRoutes   health, statistics, metrics, the description of the interface (openapi.go)
//
// A handler answers through its exchange (exchange.go), or returns a failure. An exchange here is one HTTP request with
// its answer, and has nothing to do with the exchanges of antientropy. Around the handlers are:
//
//	api.go, routes.go, template.go       the way of a request to its handler
//	path.go, query.go, negotiate.go      what all handlers read
//	failure.go, absent.go                what is answered instead
//	body.go, memory.go, metrics.go       what requests take, and how they are counted
//
// Connections are the work of package httpserver.
//
// # Model
//
// An [API] is an http.Handler over interfaces that it declares itself: a [Coordinator] for objects, [Properties] for
// buckets, a [Node] for what is known of the cluster. It reaches disk and peers only through these. Its own state is
// counters, budgets of memory, and the last minutes that the page shows.
//
// A request for an object goes one way. Each step is a function that can be tested alone:
//
//	pathKey, parseParams, metadata, causalContext   read path, parameters and headers into plain values
//	fold                                            adds the bucket's properties: that makes quorum.Options
//	the coordinator                                 reads or writes
//	newView, then value or siblings                 show what came back
//	classify                                        turns an error of the coordinator into an answer
//
// If several things are wrong with a request, the first step that finds one answers.
//
// # Paths
//
// A path is cut at its slashes first. Then each segment is percent-decoded once, and a plus sign is a space. Empty segments
// mean nothing. So a key may hold any byte, also a slash as "%2F", and "." and ".." are keys. The router matches the path
// as it was sent, and never redirects.
//
// The bucket type "default" always exists. Others exist once their properties were put. The old paths below /riak lead to
// the objects of the default type. Only the paths in their answers differ (Link, Location).
//
// # Lists
//
// Names go out as they come from the [listing.Lister], so a long list takes no more memory than a short one.
//
//   - keys=true answers with one object. Up to 256 KiB of it are held back: a list that fails by then is 503. Later the
//     answer is cut off in the middle, so that nobody takes it for a whole list.
//   - keys=stream begins within 1.5 s and sends one object after the other, each in a chunk of its own. The last one has no
//     names, or is {"error": "..."}.
//   - A limit makes a list a sorted one. Its continuation is the last name with a checksum.
//
// Names are JSON strings, in which a byte that is not part of UTF-8 becomes U+FFFD. With encoding=url names are
// percent-encoded, and keep all bytes.
//
// # Contexts and values
//
// X-Riak-Vclock is the causal context, bound to cluster and key. A damaged one, or that of another key, is 400: without it
// the write would make siblings, and with it the write could hide values. asis=true is 400, as it would give two values one
// identity. A bucket with last_write_wins or without allow_mult shows one value per key, and its receipts say lossy=true.
//
// With the property resolve, or the parameter, siblings are shown as one value where package resolve can make one. The
// receipt then says resolved=RULE. The context still covers all siblings, and the entity tag changes with each of them.
// resolve=siblings or a vtag shows what is stored.
//
// A value is stored with its content type (type and charset), Content-Encoding, Link, X-Riak-Index-* and X-Riak-Meta-*.
// Names of metadata are sent in lower case. Riak capitalizes them, but almost every client compares without case, and the
// one that does not (rhc) looks for lower case.
//
// # Conditions and retries
//
// A write that depends on the object as it is reads it first, once (objectprecheck.go). That is so for conditional headers, for
// the property require_context, and for a write that may have been done before.
//
// An Idempotency-Key becomes the write's request id, by a hash over key and name. So every node comes to the same id. A key
// that the node chooses follows from the same name. Replicas remember ids for a while after their values were replaced:
//
//	the object has the id       the conditions count as met, and the write is sent on; the store does it only once
//	a replica remembers the id  the write is answered and not done again
//
// A value that is compressed for a client has an entity tag of its own. Conditional writes take it for the value's.
//
// # Batches
//
// A batch is read whole before its first line is done, as one that is too large must do nothing. Up to 64 lines are under
// way at once, and those of one key go one after the other. Answers leave in the order of the lines. Each line goes through
// the functions that a request for its object alone goes through. parseBatchLine is stricter than encoding/json.
//
// # Errors
//
// openapi.yaml and docs/reference/errors-and-limits.md have all statuses; tests compare the former with the API. The rules are:
//
//   - A malformed request is 400 with one clear sentence, stores nothing, and counts in cartwheel_rejected_total{reason}.
//   - What was not reached is 503 with numbers, and says if a write may still become visible. What passes by itself is 503
//     with Retry-After.
//   - Answers about objects are plain text, all others {"error": "..."}.
//   - What only Riak has is 501 (explainAbsent), as clients take a 404 for an empty result.
//   - The rest of a body is read and dropped before an answer (dropBody), as many clients send all before they read.
//
// net/http itself refuses malformed escapes (400) and headers over the limit of httpserver.Config (431). httpserver.Guard
// refuses requests of foreign web pages before anything else.
//
// Versions of Riak differ in some points, or answer a client's mistake with 500. Here:
//
//   - q=0 in Accept excludes a form. Of equally weighted forms of siblings multipart wins if it is named.
//   - Accept is not judged on writes.
//   - If-Modified-Since is ignored beside If-None-Match, as RFC 9110 says.
//   - A timeout above Config.MaxTimeout counts as that.
//
// A node serves the interface like this:
//
//	api, err := httpapi.New(httpapi.Config{Coordinator: c, Properties: p, Node: n, Logger: log})
//	server := httpserver.New(api, httpserver.Config{Logger: log})
//	err = server.Serve(httpserver.NewListener(listener, 10_000)) // 0: as many connections as come
package httpapi
