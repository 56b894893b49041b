// Package availability measures the share of reads and writes that succeed during an injected
// fault, and how many of the successful reads are stale. Package bench runs one [Probe] for each
// fault.
//
// The benchmark's regular load cannot measure availability. A client whose request hangs sends
// nothing more, so a node that fails every request would add only a few errors to thousands of
// successes on other nodes.
//
// # Method
//
// [Probe.Run] starts probes at a fixed rate, whether or not the earlier probes have finished. Each
// probe reads a key that was stored before the fault, and that read fails if it finds nothing. The
// probe also changes a second key with the workload's kind of write, but with a small value. If the
// write is acknowledged, the probe reads it back through another node, and that read is stale unless
// it returns the write. It says nothing about stored data, because a fallback node can serve it.
//
// All ordered pairs of nodes are used equally often. An operation counts as served if it succeeds
// within the deadline, and it is never retried.
//
// The last probe starts two deadlines before the end of the fault, so no request can succeed only
// because the fault has ended. [Probe.Prepare] writes the keys to all replicas beforehand, because
// reading a missing key needs more owners than reading an existing key.
//
// # Limits
//
// One run has at most 1,000 probes and 800 operations per second, or fewer with Config.Rate. It
// uses one goroutine and one connection for each request in flight, and returns after the last
// request has finished.
package availability
