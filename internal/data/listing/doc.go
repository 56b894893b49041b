// Package listing lists the keys of a bucket, and the buckets of a type, of the whole cluster.
//
// # How a list is made
//
// A list merges every copy that it can reach, as a read merges replicas: the records of all owners that
// respond, and the hints of all members that respond. It fails if fewer than half of the owners of a
// partition respond. There are three steps, and their order matters (cover.go):
//
//  1. Read the hints for the bucket, a bounded amount from each fallback (hints.go).
//  2. Compare the owners' sums ([Standing]). If they are equal and the partition has no hints, one
//     owner is read instead of all.
//  3. Read the owners. If step 1 did not read all hints, stop at the name up to which it read them, and
//     continue from there with step 1.
//
// The [Coordinator] asks the members for pages. The [Server] of a member makes each page from one
// snapshot of its store and remembers nothing: the request says where the list goes on. So if a member
// fails, any other owner can go on.
//
// The partitions of a sorted list are merged twice: a member merges its own into one page, and the
// coordinator merges the members' pages.
//
// A list is a run (run.go) of streams that fetch pages, merged by merge.go. cover.go and plan.go decide
// who is asked. A member makes a page in page.go, or in merged.go from several partitions at once.
//
// A member answers for its own version of the ring and for the one before. So a list may last through a change. If a
// member refuses, and the ring has changed since the list began, the list goes on by the new ring: it knows in each
// partition below which place the visitor has had all names (progress.go).
//
// # Promises
//
//   - A list has each object that a write quorum acknowledged before the list began, unless the object
//     was changed or deleted since. The one exception needs two unreachable members: a write that a
//     fallback acknowledged is missing if none of the members that store it can be read.
//   - A name comes once, and only if a read of the copies that were asked would find a value. A bucket
//     comes if one copy or hint has a value in it.
//   - A list is never silently short. A member refuses a partition that it does not own, that it may
//     lack objects of, or in which it finds a damaged record. Other owners have to answer then. If there
//     are not enough of them, the list ends with an [IncompleteError].
//   - Memory does not grow with the list: a slow visitor slows the members down.
//
// A list is no snapshot of the cluster: what is written or deleted meanwhile may be in it or not.
//
// # Departure from the usual
//
// Riak's coverage plans choose one replica of each partition and trust it. Here the copies are compared
// first, and a member that may have lost data does not answer.
//
// All types are safe for concurrent use. Visitors run on the caller's goroutine.
//
//	l := listing.New(listing.Config{View: view, Ask: ask})
//	err := l.List(ctx, listing.Query{Bucket: "b", Sorted: true, N: 3}, func(names []string) error {
//		return send(names)
//	})
package listing
