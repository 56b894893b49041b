// Package staleness measures how stale a cluster's reads are after acknowledged writes. It compares
// the measurement with the prediction that package pbs makes from replica latencies of the same
// run. Package bench calls [Run] once for each configuration.
//
// # Method
//
// A measurement has two phases, which use the same quorums.
//
// The first phase measures staleness in time (t-visibility). Each of 16 probers (up to 96 on a slow
// network) has its own keys. A prober writes a key through one node and reads it through another
// node, half of the time immediately and otherwise after up to 100 ms. The read is fresh if it
// returns the acknowledged version or a later one. Each write is read only once, because a read may
// trigger read repair. The results report the mean of the actual delays between acknowledgement and
// read, not the intended delays.
//
// The second phase measures staleness in versions (k-staleness). Each of 8 keys has a writer, which
// writes continuously through one node, and a reader, which reads through another node. The reader
// counts how many versions each response misses, among those that were acknowledged before the read
// started.
//
// The probes use all pairs of nodes in turn, however slow a pair is. Config.Rate limits the requests
// of both phases, and the second phase then has no prediction from the model.
//
// With sessions, each read has the token of the latest acknowledged write of its key.
//
// Each value contains its version number. A missing key is stale. A failed request counts as
// neither fresh nor stale. It is counted as an error under its status ("503"), or as "timeout",
// "connection" or "malformed".
//
// # Prediction
//
// Nodes keep samples of the replicas' response times (GET /cluster/latencies). The model of each
// phase uses the samples that were taken during that phase. The samples are round-trip times, so
// the one-way latencies of the model are estimated as follows:
//
//   - R and S are each half of a remote read.
//   - A is distributed like S, and W is the rest of a remote write, but at least 0.
//   - A coordinator's local replica stores a write after the full time of a local write, and reads
//     its value after half the time of a local read.
//   - The difference between the median read latency at the clients and in the model is the round
//     trip between client and node. Each direction takes half of it.
//
// Cartwheel's nodes report which samples belong to the same write. If 50 writes have samples from
// all replicas, the model draws complete writes, which preserves delays that affect all replicas
// together.
//
// The prediction has these limitations:
//
//   - Successive versions are drawn independently, although a stalled replica delays all later
//     versions too. Reads may therefore miss more versions than predicted.
//   - The legs of a request are drawn independently, and so are a read and the preceding write,
//     although a stall of the machine affects them all.
//   - A replica has a write somewhat before it acknowledges the write.
//   - Slow reads contact further replicas.
//
// On a machine with more work than CPUs, the prediction of t-visibility is accurate to a few
// percentage points, and that of k-staleness to tens of percentage points.
//
// With R=1, the nodes may never read from each other. To obtain samples of remote reads, an extra
// client reads a key of its own with r=all, about 200 times per second.
//
// The prediction is 1 if R+W>N, and with sessions. Otherwise it is -1 (unknown) if there are too
// few samples, or if R or W is a zone quorum.
//
// # Limits
//
// A run takes [Config].For plus the time of one probe, and aborts the requests that are in flight at
// the end. Fetching the samples may add one request timeout for each unresponsive node. A run holds
// for each target at most one connection per prober, and two more. Each prober keeps the first 4,096
// measured times of each delay and kind. A prober waits 20 ms after an error, so it sends a dead
// node at most 50 requests per second.
//
// # Concurrency
//
// Run blocks until all of its goroutines have exited. Several runs may be active at once, because
// they use different keys.
package staleness
