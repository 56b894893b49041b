// Package pbs predicts how stale the reads of a quorum system are, given the latencies of its
// messages. It implements the WARS model of "Probabilistically Bounded Staleness for Practical
// Partial Quorums" (Bailis et al., VLDB 2012) as a Monte Carlo simulation. Package staleness feeds
// it with measured latencies. Start reading at [Model] and [Predict].
//
// # Model
//
// A write is sent to N replicas at once. Each replica stores the write after a time W, and its
// acknowledgement arrives after a further time A. The write counts as acknowledged when Model.W
// acknowledgements have arrived. A time t later, a read is sent. Each contacted replica reads its
// value after a time R, and its response arrives after a further time S. The read completes with
// the first Model.R responses. It is fresh if one of these responses comes from a replica that
// already had the write.
//
// A [Model] draws W, A, R and S from its [Legs]. The caller chooses the unit of time, and must use
// it throughout.
//
// Each set of drawn latencies determines the smallest t at which a read is fresh:
//
//	min over the replicas that are read of (W - R) - time of the acknowledgement
//
// One simulation ([Predict]) therefore gives the probability for every t. Latencies are drawn in
// the same order regardless of the quorums, so predictions with the same seed never decrease as t,
// R or W increases.
//
// # Differences from the paper
//
//   - The paper's systems send every read to all N replicas and use the first R responses
//     ([Model].ReadAll). Cartwheel contacts R replicas, and contacts others only if those are slow.
//     The model therefore chooses the R replicas regardless of their latencies.
//   - In the paper, every message crosses the network. In Cartwheel, the coordinator of a write is
//     an owner of the key, and the coordinator of a read often is. If [Model].Local is set,
//     coordinators access their local replica without the network, and a read uses the local replica
//     first. The writer and the reader use different nodes out of [Model].Members.
//   - [Model].Client adds the latency between client and node, so that t is measured at the client.
//
// # What is not modelled
//
// The model treats latencies as independent, which real latencies are not. A stall of a shared disk
// delays all replicas, and a stall that slows a write also slows the following read. [Model].Writes
// preserves only the correlation between the replicas of one write.
//
// The model also ignores that a slow read contacts further replicas, and it ignores read repair,
// hinted handoff and anti-entropy. All of these make reads fresher. Replicas never fail in the
// model, so the effect of a fault must be measured.
//
// # Guarantees
//
// The package is deterministic: with the same Go version, equal arguments give equal results on
// every machine. With n rounds, an estimated probability p is within 4*sqrt(p*(1-p)/n) of the
// model's exact probability, except in about one of 16,000 cases. A [Prediction] is safe for
// concurrent use.
//
// Arguments are not validated. R and W must be from 1 to N, N must be at most 32, and Members must
// be at least N, or zero.
package pbs
