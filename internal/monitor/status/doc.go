// Package status observes a node and its cluster for operators. It supplies the data behind /cluster,
// /cluster/nodes, /cluster/history and the web console, and is not on the path of client requests.
//
// A [Monitor] watches the local node and its view of the other members. Its workers log members that
// go down or become read-only, probe idle members, and check the disk and DNS. [Monitor.Health] passes
// these observations, with the reports of the other members, to package health.
//
// A [Collector] exchanges status with the other members, because a browser or a command talks to only
// one node. It serves and caches two messages:
// the health report in report.go, and the status response in messages.go. Members are asked
// only on demand, and their responses are reused for [CacheTTL].
package status
