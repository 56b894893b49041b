// Package scan lists the keys of a bucket, or the buckets of a bucket type, across the whole
// cluster or in one zone. The [Coordinator] on the node that received the request fetches pages of names from the
// [Server] of each member and merges them. Start reading at [Coordinator.List].
//
// # How a listing works
//
// A listing merges all reachable replicas, as a read does: the records of all owners that respond,
// and the hints of all members that respond. It fails unless they cover every partition (see package
// coverage). There are three steps, and their order matters (readset.go):
//
//   - First, read a bounded amount of the bucket's hints from each fallback (hints.go).
//   - Second, compare the owners' Merkle root hashes ([ReplicaState]). If the hashes of a partition
//     are equal and it has no hints, the listing reads one owner instead of all.
//   - Third, read the owners. If the first step did not read all hints, stop at the name that it
//     reached, and continue from there with the first step.
//
// A server builds each page from one snapshot of its store. It keeps no state between pages,
// because each request contains the position at which to continue. If a member fails, any other
// owner can therefore take over.
//
// A sorted listing is merged twice. Each member merges its partitions into one page
// (page_merged.go), and the coordinator merges the members' pages (merge.go). An unsorted listing
// scans one partition after another (page.go). plan.go assigns the partitions to members, and
// run.go fetches their pages. With a limit, each member is asked only for its share (share.go).
//
// If the data is not in memory, a page overlaps the reads of several partitions (page_preload.go), and
// the coordinator waits while the page makes progress (slow_page.go).
//
// A member serves requests for its current and its previous ring version, so a listing can continue
// during a membership change. If a member refuses a request and the ring has changed, the listing
// resumes under the new ring from its recorded position in each partition (progress.go).
// The change feed also lists the owners that serve no reads during such a change (unread_owners.go).
//
// # Guarantees
//
//   - A listing contains each object that a write quorum acknowledged before the listing started,
//     unless the object has since been changed or deleted. The only exception is a write of which no
//     copy can be read. [Query].MayMissWrites reports whether the bucket's quorums allow that.
//   - A key appears once, and only if a read of the same replicas would return a value. A bucket
//     appears if any replica or hint has a value in it. The coordinator's clock decides which
//     values have expired, as it does for a read.
//   - A listing is never silently incomplete. A member refuses a partition that it does not own,
//     that is recovering, or that contains a corrupt record. The coordinator then uses other owners,
//     and returns an [IncompleteError] if there are too few.
//   - Memory use does not grow with the number of names, because a slow visitor applies backpressure
//     to the members.
//
// A listing is not a snapshot of the cluster, so it may or may not reflect concurrent writes and
// deletes.
//
// # Difference from Riak
//
// Riak's coverage plans choose one replica of each partition and trust it. Cartwheel compares the
// replicas first, and does not read a member that may have lost data.
//
// All exported types are safe for concurrent use. Visitors run on the caller's goroutine.
package scan
