// Package load puts a load on a store and measures what its clients see: on Cartwheel over HTTP/1.1, or on another
// store through what [Config].Connect returns.
//
// # Model
//
// A [Run] has a number of clients, each with one request under way at a time. In a closed loop (Config.Rate is 0)
// a client sends as soon as it has the last answer. In an open loop every operation has a moment at which it is due:
// operation k of client i at (i + k*Clients)/Rate after the start. Its latency is counted from that moment, not from
// when it was sent. A client that fell behind sends at once and keeps its schedule, so a stall is seen in
// the latency of every operation that it delayed (no coordinated omission).
//
// A run connects all clients, warms up without recording, measures, and lets the requests that are
// under way end, for at most a second. Operations that were due in the measured time and could
// not be sent before its end are counted as errors of the kind "unsent"; a backlog does not make
// a run longer, and is not dropped silently. That of the warm-up ends with the warm-up.
//
// # What is counted
//
//   - An answer of 2xx is a success. 404 to a read is a success too, and counted as not found besides.
//   - Any other answer is an error under its status, "503". Without one the kinds are "timeout",
//     "connection" (refused, reset, closed), "malformed" (not HTTP, or more than the bounds
//     allow), "unsent", and "unfinished" (under way a second after the end).
//   - An update is a read and a write with the context of the read; its latency is that of both.
//   - Latencies are those of successful operations, in microseconds up to an hour with three
//     digits; those of the time line with two.
//   - An operation is recorded if it began (in an open loop: was due) in the measured time. One
//     that ended after it has a latency, and does not count for the rate. The time line has
//     operations where they ended, also the few that began in the warm-up.
//
// # Cost
//
// The generator runs on the machine that it measures as often as not, so a [Client] writes and reads HTTP/1.1 by
// itself: one goroutine for each connection, a request is one write, an answer one read. With 64 clients an operation
// costs about 10 us of processor time, nearly all of it in the kernel (BenchmarkRun).
//
// # Concurrency
//
// A Run is used once; Snapshot may be called by any goroutine at any time. Do returns after its last goroutine has
// ended.
package load
