// Package crdt implements the convergent data types: counters, sets, grow-only sets, maps and
// HyperLogLog sketches. It does no I/O and reads no clock.
//
// # Model
//
// A value of a data type is an ordinary object whose siblings are CRDT states. [Read] joins the
// siblings. [Apply] joins them too, applies one operation, and replaces all siblings with a single
// new one, apart from expired siblings that another replica may have renewed. Replication, hints,
// repair and reaping treat the states as opaque values, and the replicas converge because their siblings do.
//
// The invariant is that a state includes every operation that its clock covers. Each replica
// therefore shows exactly the result of the operations that it has seen. These rules maintain it:
//
//   - The client's context never becomes part of a clock, because the context may cover operations
//     that the replica has not received. Such a removal is refused.
//     Only the plain writes to a legacy counter break this rule.
//   - A sibling has no request id, and a write leaves no request markers. A marker would drop every
//     sibling of its request, together with the other operations that the sibling includes.
//   - A tombstone keeps its state, because it must still remove what concurrent siblings contain.
//   - A counter has one share for each actor of the object, and not for each node. A node that has
//     lost or handed off its record starts a new share, and never continues a total that it has lost.
//
// # The state
//
// All types use the same state (state.go), which has six parts:
//
//	clock       the operations that the state includes
//	entries     elements, registers, flags and shares of counters, each with a path and a dot
//	cancelled   ranges of increments that do not count, because they were removed or applied twice
//	deferred    removals of entries in dormant siblings
//	ledger      the latest operations, with their request ids and increments
//	since       the time from which the value has existed without a gap
//
// # Retries
//
// A replica does not apply an operation whose request id is in the ledger or in its [History]. A
// retry can still be applied a second time by a replica that has not received the first attempt.
// The two copies are one write. Whichever replica sees both cancels the increments of the one with
// the higher dot, and removes a copy if the other has been removed or overwritten. That is exact for
// counters. Other entries stay only if they stand for another operation too (see unseenCopies).
//
// # Where to read
//
//	parse.go, operation.go   the JSON syntax of operations, and their normal form
//	rewrite.go               alternative forms of that syntax
//	apply.go, remove.go      how an operation changes a state
//	state.go, codec.go       the state, its join and its encoding
//	value.go, json.go        how the siblings of an object become a value
//	expiry.go                the expiry time of concurrent siblings
//	dormant.go, survey.go    how a value starts again after it has expired
//	counter.go, hll.go       the arithmetic of counters and sketches
//	ledger.go, history.go    the detection of retries and duplicates
//	copies.go, replaced.go   how the copies of a request become one write
//	legacy.go                the delete of a counter in an ordinary bucket
//	path.go                  the names of entries
package crdt
