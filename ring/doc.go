// Package ring implements consistent hashing: it maps keys to partitions, and partitions to the
// members that own them.
//
// A [Ring] is an immutable value that is computed from a [Document], the description of the cluster
// that all members have agreed on. Equal documents give equal rings on every node, regardless of
// the order of their members. The package does no I/O, and uses no clock and no random numbers.
//
// # Placement
//
// The hash space (xxhash64 of [Key.Name]) is divided into Q equal partitions. Q is a power of two
// that is fixed when the cluster is created, and the top bits of a key's hash select its partition.
// Each member has tokens, which are points in the same space that derive from its UUID. It has
// Document.Tokens of them per unit of weight. The distance from a partition to a member is measured
// clockwise, from the end of the partition to the member's next token.
//
// Owners are chosen by a greedy matching with a cap on each member's load. The algorithm visits all
// (partition, member) pairs, nearest first. It skips a pair if the partition already has N owners
// or if the member is full. A member is full when it owns its weighted share of the Q*N replicas
// plus 5%, rounded down. A second pass gives each remaining slot to the nearest member that does
// not own the partition yet, even if that member is full.
//
// The algorithm also skips a member if its zone already has a replica of the partition and all
// remaining slots are needed for zones that have none. A slot that is reserved in this way stays
// reserved, so such a pair never has to be reconsidered. A member without a zone counts as a zone
// of its own. The rule therefore has no effect if no member has a zone or all have the same one,
// and a cluster whose members get their zones one at a time never treats "no zone" as one failure
// domain.
//
// The owners under a document are the members that hold the data while that document is in force.
// Members with the status member or leaving own partitions, because a leaving member still has its
// replicas. A joining member has none yet. The next owners of a membership change are those of the
// document after the change, in which the joining members have joined and the leaving members are
// gone.
//
// # Preference lists
//
// The preference list of a partition contains every member once, in three groups: the N owners,
// then the other members that may own partitions, which serve as fallback nodes, and then the
// members that are joining or have left. Each group is ordered nearest first.
//
// A bucket with its own n_val uses the first n_val entries. To spread those over distinct zones
// too, each group is ordered in rounds: the k-th entry of every zone comes before the (k+1)-th
// entry of any zone. This differs from nearest first only if a zone occurs more than once in a
// group.
//
// # Guarantees
//
// In order of priority:
//
//   - Every partition has min(N, members that may own partitions) distinct owners.
//   - The owners are in as many distinct zones as possible, even if a small zone must then carry
//     more than its share.
//   - No member owns more than its weighted share plus 5%, as long as the greedy matching finds
//     members with spare capacity. It may not find any if each share is only a few partitions, if a
//     zone is too small for its part or its share approaches all partitions (up to 30% above the
//     mean was measured with zones of 3, 3, 2 and 1 members), or if a weight asks for more than all
//     partitions. The overflow is distributed by the tokens, and therefore also by weight. There is
//     no lower bound: a member may own a third less than its share.
//   - A member that joins or leaves moves little more than its own share: 1.0 to 1.2 times the
//     ideal, with 4 to 32 members and 1024 partitions.
//
// The balance is not guaranteed for buckets whose n_val differs from the cluster's N, because the
// cap applies only to the first N entries of a preference list.
//
// # Documents
//
// Documents form a chain: each version contains the SHA-256 of its parent's canonical encoding. The
// encoding has a format number, which covers both the encoding and the placement algorithm. A node
// that would compute different owners from a document must reject that document, so any change to
// the algorithm requires a new format number.
//
// # Concurrency
//
// A Ring is never modified after New, so any number of goroutines may read it. The slices that it
// returns are shared and must not be modified. Callers keep the current ring in an atomic.Pointer,
// and use one snapshot for a whole request.
//
// # Differences from Dynamo
//
// Compare DeCandia et al., "Dynamo", SOSP 2007, §4.2, §4.3 and strategy 3 of §6.2:
//
//   - Dynamo gives each of S nodes Q/S tokens, which are also the partitions. They are redistributed
//     at random when a node leaves and stolen when a node joins, so the placement depends on history
//     and must itself be replicated. Here the placement is a function of the membership alone.
//     Tokens only define distances, and the cap provides the balance.
//   - Dynamo walks the ring and skips positions to get distinct physical nodes (§4.3). This package
//     also skips full members and zones that already have a replica.
//   - Dynamo hashes with MD5. xxhash64 is faster, but does not resist chosen keys: a client that can
//     write arbitrary keys can overload one partition.
package ring
