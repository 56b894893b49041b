// Package admission decides when a client's request may start. It keeps this law: a node starts
// only as much work as it can finish, lets a burst wait, and refuses a lasting excess early. When
// the excess ends, the refusals end. A limit that does not lower the latency is lifted, so slowness
// alone is no overload. docs/design/overload.md#admission-control gives the reasons, and RULES.md lists the rules.
//
// Each [Kind] of request has a lane. A request passes the gate of its key, if it has a key, and
// then the gate of its lane. A gate is a number of slots with a queue in front of them:
//
//	read    ── gate of its key ── gate of all reads  ──┐
//	write   ── gate of its key ── gate of all writes ──┼── handler
//	batch   ───────────────────── gate of batches    ──┤
//	scan    ───────────────────── gate of scans      ──┘
//
// TLS handshakes have a fifth lane, which gives way to single keys as batches and scans do.
//
// The decisions are pure functions, which run once per window of 100 ms:
//
//	latency.go    what latency a gate has, and how much of it the load cannot explain
//	limit.go      whether a gate has a limit, and how many slots
//	overload.go   whether a gate refuses requests, judging by the clients that have given up
//	backlog.go    the same for the kernel's queue of new connections
//
// The latency includes the processor, the disk and the other owners, so one rule covers all three.
// The other files hold the lock, the clock, the queues and the log. Start with [Controller.TryStart].
package admission
