// Package replica connects the coordinator in package quorum to the stores. It carries reads,
// merges and forwarded puts to the local store and to the stores of other nodes:
//
//	coordinator -> Local ----------------------------------------------> storage
//	            -> Remote -> Breaker -> transport ==> Server -> Local -> storage
//
// [Local] is this node's replica, and the only replica through which this node can assign the
// version (dot) of a write. [Remote] is the replica on a peer. Both implement [quorum.Replica].
// [Breaker] is the circuit breaker for a peer, and [Server] handles the requests that arrive from
// peers. Start with local.go, and then read remote.go and server.go. The message formats are in
// wire.go, wire_update.go and wire_result.go.
//
// If [quorum.Target].For names an owner, the receiving node acts as a fallback for that owner. A
// write then goes to the hint for that owner, and a read returns the merge of the hints for all
// owners of the key. A node never mixes hints with the objects that it stores as an owner.
//
// # Guarantees
//
//   - Every operation calls its callback exactly once. Reads and merges are idempotent, and a
//     forwarded put may be retried with the same request id.
//   - A merge is acknowledged only after the store has committed it. The commit includes an fsync
//     unless the node is configured otherwise, and the reply reports which is the case.
//   - A request is validated against the ring version that it names, which must be the current or
//     the previous version. Any other version is refused with [quorum.WrongRing]. So is a key for
//     which this node is neither an owner nor a valid fallback.
//   - While this node is recovering a partition, it refuses to read its own objects in that
//     partition, with [quorum.Recovering]. It still accepts writes and serves hints.
//   - Every error is a [quorum.RefusedError], except that a forwarded put may also return an error
//     of the remote coordinator. After [quorum.Unreachable] and [quorum.StorageDown], the outcome of
//     a write is unknown. After any other refusal, the write was not applied.
package replica
