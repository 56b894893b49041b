// Package replica connects the coordinator with the stores: it carries reads, merges and forwarded
// puts to this node's store and to those of other nodes.
//
//	coordinator -> Local ------------------------------> storage
//	            -> Remote -> Breaker -> transport ==> Server -> Local -> storage
//
// [Local] is this node's own replica; dots are minted there. [Remote] is the replica of a peer. To the
// coordinator both are a [quorum.Replica]. [Server] answers the requests of peers.
//
// A target that names an owner ([quorum.Target].For) is for a node that stands in for that owner.
// Writes then go to the hint for the owner, and reads merge the hints for all owners of the key. Own
// copies and hints never mix.
//
// # Promises
//
//   - Every operation answers exactly once. A read or merge may be repeated without harm, and a
//     forwarded put with its request id.
//   - A merge is acknowledged only when the store has it, fsynced unless the node runs with another
//     durability, which the answer says.
//   - A request is judged by the ring version that it names: the present one, or the one before. Any other
//     version is refused with [quorum.WrongRing]. So is a key that this node neither owns nor may stand in for.
//   - While this node may have lost data of a partition, reads of its own copies there are refused with
//     [quorum.Unsure]. Writes and hints are not.
//   - Every error is a [quorum.RefusedError], or for a forwarded put the coordinator's own error. After
//     [quorum.Unreachable] and [quorum.StorageDown] a write may have been carried out; after any other
//     refusal it was not.
package replica
