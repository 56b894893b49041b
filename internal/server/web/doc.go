// Package web is the framework under a node's HTTP API. It routes requests, authenticates and
// authorizes callers, limits memory and request rates, checks query parameters, formats errors and
// counts requests. It defines no routes itself. Package httpserver handles the connections.
//
// # Adding routes
//
// A package in httpapi/internal implements [Group], and httpapi.New lists the group. Each
// [Route] declares its permission, query parameters and metric label, so no central table changes:
//
//	var opGauge = &web.Op{Label: "gauge"}
//
//	func (g *Group) RegisterRoutes(rt *web.Router) {
//		rt.AddTyped(web.Route{
//			Method: http.MethodGet, Path: "/buckets/{bucket}/gauges/{key}", Handler: g.getGauge,
//			Op: opGauge, Permission: web.ReadBucket,
//			Query: &web.QueryRules{Request: "a gauge", Names: []string{"r", "timeout"}},
//		})
//	}
//
// A [Handler] either responds through its [Context], or returns an [Error] that the router sends.
// After it returns, a handler may retain only strings from its request, because the HTTP fast path
// reuses the rest of the request's memory.
// Describe each new route in httpapi/openapi.yaml.
//
// # Paths
//
// The router splits a path at its slashes before it decodes anything, and ignores empty segments.
// [PathKey] then percent-decodes each segment once, and reads a plus sign as a space. A key may
// therefore contain any byte, including a slash written as "%2F", and "." and ".." are ordinary
// keys. The router never redirects. Below [V1Prefix], a plus sign is itself, and a key may also have
// several segments, none of which may be empty, "." or "..".
package web
