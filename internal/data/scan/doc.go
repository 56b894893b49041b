// Package scan reads a range of keys from the whole cluster, or from one zone. Lists, index queries,
// backups, exports, drops and a feed's replay all use it. Each of them says only what it selects,
// and what it does with a row:
//
//	names.go, buckets.go   List and Count: the names of keys or buckets (bucket_sink.go)
//	rows.go                Rows: keys with their objects
//	hits.go                Hits: the entries of an index
//	records.go             Records: one partition with its tombstones, for a backup; Load: one large object
//
// # The law
//
// A read reflects every write that its bucket's write quorum acknowledged before the read started,
// or a later version of that key. Otherwise it fails with an [IncompleteError], unless the query
// accepts Gaps. Package coverage has the rule, and gaps.go applies it whenever owners are chosen.
//
// A read is not a snapshot, so it may or may not reflect concurrent writes. Each key appears once.
// The coordinator's clock decides which values have expired. Memory use does not grow with the size
// of the range, because a slow visitor applies backpressure to the members.
//
// # The steps of a read
//
// A read is a series of runs (run.go). A further run continues from the recorded positions
// (progress.go) if the ring changes, if tombstones are reaped, or if the hints did not fit into memory.
//
//  1. Survey the members (survey.go). Each reports its Merkle root hashes, and its hints.
//  2. Read a window of the hints (hints.go). If any member has had hints lately, survey again,
//     because a hint may have reached its owner after that owner had reported its hashes.
//  3. Choose the owners (readset.go, plan.go). If the hashes of a partition are equal and it has no
//     hints, one owner is enough. Otherwise all readable owners are read.
//  4. Fetch pages from those owners (stream.go). With a limit, each is asked only for its share
//     (share.go). The coordinator waits while a slow page makes progress (slow_page.go).
//  5. Merge the pages and the hints (merge.go), and pass all copies of each name to the feature's sink.
//     If the owners disagree about a hit, their objects decide (fetch.go).
//
// A list also waits for its turn before the first step (starter.go).
//
// # The member's side
//
// A [Server] builds each page from one snapshot of its store. It keeps no state between pages, so
// any other owner can take over. It refuses a partition that it does not own, that is recovering, or
// that contains a corrupt record. It also serves its previous ring version, so a read can continue
// during a membership change.
//
// An unsorted page has one partition after another (page.go), and a sorted page merges them
// (page_merged.go). If the data is not in memory, a page overlaps its reads (page_preload.go).
// previous.go translates the messages of the previous release.
//
// All exported types are safe for concurrent use. Visitors run on the caller's goroutine.
package scan
