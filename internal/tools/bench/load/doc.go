// Package load is the benchmark's load generator. It sends the operations of package workload to a
// store, and records throughput, latency and errors as the clients see them. It talks to Cartwheel
// over HTTP/1.1, and to other stores through [Config].Connect. Start reading at [Run.Do].
//
// # Closed and open loops
//
// A [Run] has a fixed number of clients, each with at most one request in flight. In a closed loop
// (Config.Rate is 0), a client sends its next request as soon as it has the previous response. In
// an open loop, operation k is due k/Rate seconds after the start, and any free client sends it. Its
// latency counts from that moment, even if the request is sent later, so a stall appears in the
// latency of every operation that it delayed. This avoids coordinated omission. In both loops, a
// [Rotation] gives every target the same share of the requests.
//
// A run connects all clients, warms up without recording, measures, and then gives the requests in
// flight Config.Drain to finish. Operations that were due in the measured time or in the baseline,
// but could not be sent before its end, count as "unsent" errors. A backlog therefore never extends
// a run, and is never dropped silently. Only the backlog of the warm-up is discarded.
//
// # What is counted
//
//   - A 2xx response is a success. A 404 response to a read is a success too, and is also counted as
//     not found. A read below /v1 also succeeds if it returns siblings with 409, and is counted as such.
//   - Any other response is an error that is counted under its status code, such as "503". The other
//     kinds of error are "timeout", "connection" (refused, reset or closed), "malformed" (invalid
//     HTTP, or above the size limits), "no /v1", "unsent", and "unfinished" (still in flight
//     after Config.Drain).
//   - An update is a read followed by a write with the read's context. Its latency covers both
//     requests.
//   - Latencies are recorded only for successful operations, in microseconds and up to one hour.
//     They have three significant digits, or two in the timeline.
//   - An operation is recorded if it started (in an open loop, was due) in the measured time,
//     whenever it finished. window.go says how the operations at both ends count toward the rate. The
//     timeline counts each operation in the interval in which it finished, including the few
//     operations that started in the warm-up.
//
// # Cost
//
// The generator often shares a machine with the nodes, so [Client] implements HTTP/1.1 itself. It
// uses one goroutine per connection, one write call per request, and usually one read call per
// response. With 64 clients, an operation costs 16 to 20 µs of CPU time, nearly all of it in the
// kernel (see BenchmarkRun).
//
// # Concurrency
//
// A Run can be used only once. Any goroutine may call Snapshot at any time. Do returns after its
// last goroutine has exited.
package load
