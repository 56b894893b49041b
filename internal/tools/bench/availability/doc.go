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
// probe writes its own key through one node and then reads the key through another node. All
// ordered pairs of nodes are used equally often. A request counts as served if it succeeds within
// the deadline, and it is never retried. A successful read is stale if the write was acknowledged
// and the read does not return it.
//
// The last probe starts two deadlines before the end of the fault, so no request can succeed only
// because the fault has ended. [Probe.Prepare] writes the keys to all replicas beforehand, because
// reading a missing key needs more owners than reading an existing key.
//
// # Limits
//
// One run has at most 1,000 probes and starts at most 400 per second. It uses one goroutine and one
// connection for each request in flight, and returns after the last request has finished.
package availability
