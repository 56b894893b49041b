// Package httpapi assembles the HTTP API of a node: objects, lists, bucket properties, cluster
// administration, health checks and metrics. The API follows the conventions of Riak KV, so that curl
// and existing Riak clients work. Each response about an object also has a receipt, which reports how
// many replicas took part. openapi.yaml describes every route, and openapi-v1.yaml, which is
// generated from it, describes their form below /v1.
//
// An [API] is an http.Handler. It reaches the disk and other nodes only through the interfaces in its
// [Config]. A node serves it like this:
//
//	api, err := httpapi.New(httpapi.Config{Coordinator: c, Properties: p, Node: n, Logger: log})
//	server := httpserver.New(api, httpserver.Config{Logger: log})
//	err = server.Serve(httpserver.NewListener(listener, 10_000)) // 0 would allow any number of connections
//
// # Layout
//
//	httpapi/internal/objects     single requests for keys, which internal/data/keyops runs
//	httpapi/internal/batch       batches
//	httpapi/internal/render      the JSON and multipart forms of objects
//	httpapi/internal/buckets     lists, bucket properties and bucket drops
//	httpapi/internal/changes     the change feed
//	httpapi/internal/admin       the cluster, backups, health checks, metrics and the web console
//	internal/server/web          the router, authorization, limits, errors and request metrics
//	internal/server/httpserver   connections and the HTTP fast path
//
// To add a route to one of these groups, add a [web.Route] where the group registers its routes,
// and describe the route in openapi.yaml. A feature in another package implements [web.Group] and is
// passed in Config.Groups. Tests use internal/testkit/apitest. Those of a single group belong in its directory.
//
// # Errors
//
// docs/reference/errors-and-limits.md lists all statuses. They follow these rules:
//
//   - A malformed request gets 400 with a clear message, stores nothing, and is counted in
//     cartwheel_rejected_total.
//   - A missed quorum gets 503 with the numbers, and says whether a write may still become visible.
//     A temporary condition gets 503 with Retry-After.
//   - Errors about objects are plain text. All other errors are {"error": "..."}.
//   - A Riak feature that Cartwheel lacks gets 501, because clients treat 404 as an empty result.
//   - The rest of a request body is discarded before the response is sent, because many clients send
//     the whole request before they read.
//
// Before a handler runs, net/http rejects malformed escapes (400) and oversized headers (431), and
// httpserver.Guard rejects requests from untrusted web pages.
//
// # Differences between versions of Riak
//
// Where Riak's versions disagree, or respond to a client's mistake with 500, this API behaves as follows:
//
//   - q=0 in Accept excludes a format. If both formats for siblings have the same q-value, multipart
//     wins if it is named explicitly.
//   - Accept never causes a write to fail.
//   - If-Modified-Since is ignored if If-None-Match is present, as RFC 9110 requires.
//   - A timeout above Config.MaxTimeout is reduced to that limit.
package httpapi
