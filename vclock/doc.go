// Package vclock implements vector clocks and siblings. It stores an object's values together with
// their causal history, and merges the replicas of an object.
//
// # Model
//
// An [Object] is a version vector and a set of siblings. Each sibling is identified by the [Dot] of
// the write that created it, which is a pair of actor and counter. The version vector, a [Clock],
// says which dots the replica has seen. If the clock covers a dot and no sibling has that dot, the
// write was seen and replaced.
//
// This is the dotted version vector set of Preguiça, Baquero et al. (arXiv 1011.5808, "Dotted
// Version Vectors", and its successor DVVSet). It replaces Dynamo's plain vector clocks (§4.4),
// which cannot distinguish two writes that went through one coordinator with the same context.
//
// Three operations change an object:
//
//   - [Record.Put] drops the siblings that the client has read, which are those that its context
//     covers. It adds the new value under a new dot, and joins the context into the clock. A put
//     without a context drops nothing, so its value becomes another sibling.
//   - [Merge] combines two replicas. A sibling survives if both replicas have it, or if the other
//     replica has not seen it. Merge is commutative, associative and idempotent, with two
//     exceptions that its comment describes. It depends on neither the wall clock nor bucket
//     properties.
//   - A delete is a put whose sibling is a tombstone.
//
// A retried request may be applied by two replicas under two dots. A clock therefore also contains
// request markers ("marks" in exported names), so that a write that replaces a value replaces it
// under every dot. See [Object.Context] and [Write.Repeated].
//
// A clock must always be sent together with all of its object's siblings, because a missing sibling
// would look replaced. Replication, hints and transfers therefore always carry whole objects.
//
// # Actors
//
// A dot must never be used twice, or an acknowledged value would look replaced. An [Actor] is a
// pair of a run, which is 64 random bits chosen at a process start, and an epoch, which is a
// counter in memory. A replica allocates an actor for a key when it first assigns a dot for that
// key, and keeps the actor in the [Record], outside the replicated object.
//
// An actor may be used only while the local record knows every dot that the actor assigned for the
// key. Each event that could break this rule, such as a crash, a restored disk, or a record that
// was lost and fetched from another replica, also retires the actor: the run differs, the record
// has no actor, or [Record.Merge] has cleared it. Each new run of a coordinator costs one clock
// entry per key. After a clean shutdown, one later process may therefore take over the run with
// [ContinueActors] (docs/design/causality.md#actor-ids).
//
// Actor entries are never pruned by size or age. An entry may be forgotten only when no replica can
// still send the replaced values that it covers.
//
// # Guarantees
//
// Values are immutable by convention: no function modifies its arguments, and results may share
// memory with them. Decoding is strict, so that each object has one encoding, and its result
// aliases the input.
//
// All functions are safe for concurrent use, except those that use an [Actors], which belongs to
// the node's committer goroutine. Only [HybridClock] reads the wall clock, and its times order
// values only in buckets that are configured for last-write-wins.
//
//	ids := vclock.NewActors(run)
//	rec = rec.Put(vclock.Write{Context: read.Context(), Value: v}, ids)
//	theirs, _ = vclock.Merge(theirs, rec.Object)
package vclock
