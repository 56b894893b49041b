// Package check implements "cartwheel check", a black-box consistency checker in the style of
// Jepsen. Many concurrent clients read and write a running cluster over HTTP. The package records
// their operations in a history, and then verifies the history against Cartwheel's guarantees.
//
// Start reading at [Run.Execute] in run.go. worker.go generates the load, faults.go injects faults,
// finalreads.go reads the final state, and verify.go finds the violations. typed_worker.go and
// typed_verify.go do the same for the data types, and linearizable_worker.go and
// linearizable_verify.go for linearizable keys.
//
// # Model
//
// A run loads the cluster through several endpoints, waits for the cluster to converge, and reads
// every key from every endpoint. Each event becomes an [Op], which is one line of the history file.
// [Verify] computes the [Report] from those lines alone, so a saved history can be verified again.
//
// Every write has the id CLIENT.SEQ, which is stored in the value's metadata. An operation has one
// of three outcomes:
//
//   - ok: the response was 2xx, or 300 or 404 for a read. Only this outcome acknowledges a write.
//   - fail: the operation certainly had no effect, because it was rejected or never sent.
//   - unknown: the operation may have had an effect, or may have one later.
//
// Times are microseconds since the start of the run. They all come from the checker's clock, so it
// is certain whether one operation finished before another started.
//
// Whether a read "includes" a write depends on the workload:
//
//   - In a set, a value lists the ids of writes, and siblings are merged by union. A read includes a
//     write if the union contains its id.
//   - In a counter, a value maps each writer to a count, and siblings are merged by maximum. A read
//     includes a writer's n-th increment if that writer's count is at least n.
//   - In a register, a read includes a write if it returns that write or a write that superseded it.
//     A write supersedes the values that its client had read, and transitively all values that those
//     superseded.
//
// # Retries
//
// A client may retry a write whose outcome is unknown, with the same request id. A plain key
// remembers only 64 such ids, and a correct cluster may apply an older write again. Most keys are
// therefore retired after 64 writes, and clients never retry on the other, long-lived keys.
//
// # Data types
//
// In the workloads typed-counter and typed-set, the cluster merges the values. All attempts of a
// write have one request id, and count as one write. After the load phase, the run retries each
// write whose outcome is unknown until it is acknowledged. A counter must then equal the number of
// its acknowledged increments, and a set must have the elements that were added and not removed.
// The exception is an add that two replicas may have applied, which can outlive a remove.
//
// # Linearizable keys
//
// In the workloads cas and lock, one call of the Go client is one operation, however many attempts
// it makes. Package linearizable searches for a valid order of each key's operations. A write whose
// condition was false has the outcome fail, and the order must also explain that refusal.
//
// # The change feed
//
// In the workload feed, clients write and delete keys while a mirror follows the bucket's change feed
// (feed_worker.go). The mirror moves to a random endpoint about once a second, and starts again with all
// keys after a 410. feed_verify.go compares the mirror with the final reads.
//
// # A bucket's quorums
//
// [Config.N], [Config.R] and [Config.W] become properties of the buckets (quorums.go), and add the
// workload quorums. Its trials test the rule that a read sees the last put or delete if R+W>N
// (quorums_trial.go). One client starts with a quiet phase before the load (quorums_quiet.go). In
// such a run, the other workloads also judge reads that are not strict (overlap.go).
//
// # Violations
//
// A strict operation is one that required a quorum of owners.
//
//   - lost: the final state does not include an acknowledged write.
//   - stale: a strict read does not include a strict write that was acknowledged before the read
//     started. A false "not found" is an example. In a run with the workload quorums, any read is
//     stale that misses a write although their quorums must overlap.
//   - session: a strict read does not include a write that the same client had made or read earlier.
//   - vanished: the final state does not include an unacknowledged write that a strict read with
//     read_repair=before included.
//   - unwritten: a read returned a value that no client had started to write.
//   - altered: a read returned different content than was written.
//   - refused: a read returned a value whose write was rejected.
//   - tag: two different writes of one key have the same vtag, so a dot was used twice.
//   - resurrected: a read returned a value together with a write that superseded it, regardless of
//     the order of their acknowledgements. Values are identified by their write ids. A request that
//     was stored twice has two vtags, and a write that supersedes the request must replace both.
//     In a typed set, an element is present after an acknowledged remove.
//   - overcounted: the final value of a typed counter exceeds its acknowledged and unknown increments.
//   - nonlinearizable: no order of the operations on a linearizable key explains their responses.
//   - overlap: two clients held the same lock at the same time.
//   - token: a lease does not have a higher fencing token than the lease before it.
//   - missed: the mirror of the change feed differs from the final state, although no 410 has told it so.
//   - diverged: the endpoints keep returning different final states.
//   - unverified: the final read of a key failed, a workload had no acknowledged write, no trial was judged, or the
//     search for a valid order ran out of time. There is no result, so the run must not pass.
//
// A last-write-wins bucket loses concurrent writes by design, so the report counts those losses but
// does not treat them as violations. A superseded value must not return there either. A strict read
// must not return a value that an earlier strict write superseded, and the final state must not
// contain a value that any acknowledged write superseded.
//
// # Limitations
//
// A history contains only what its clients observed, so a run without violations is evidence and
// not proof. Longer runs with faults give stronger evidence. A write with w=1 has only one durable
// replica and may be lost with it, so runs make such writes only if [Config.Weak] is set.
//
// # Concurrency and memory
//
// A [Run] can be executed once, and its Progress method may be called at any time. The history is
// streamed to its file, but each write also takes about 400 bytes of memory. Each client's rate is
// limited for that reason.
package check
