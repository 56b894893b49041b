// Package index finds keys by the contents of their values. It maintains the secondary indexes of the local store, and
// coordinates queries across the cluster.
//
// # Entries say where to look, and records decide
//
// Each store indexes its own records, in one sorted range for all partitions. A member checks every entry against its
// record before it reports a hit, so a surplus entry is harmless. A missing entry is not, so a member serves an index only
// while the store knows the index to be complete (see storage/internal/derived/derived.go).
//
// One index holds the terms of the X-Riak-Index headers of all buckets. Each declaration has a further index, which holds
// the terms that the declaration finds in JSON values, and the header terms of the same field.
//
// # A query
//
//  1. The coordinator asks all members for the state of the index, for their unavailable partitions, and for the replicas
//     for which they store hints.
//  2. For each partition it chooses owners by the rule of package coverage. If there are too few, the query fails.
//  3. It fetches pages of hits from those members and merges the pages in the order of terms and keys.
//  4. A hit stands if all chosen owners report it with the same digest. Otherwise the coordinator fetches the object from
//     those same owners, merges the objects, and looks for the term again.
//
// If a member fails or the ring changes, the query starts again at step 1, and continues after its last hit. The query
// fails if the field has another index by then.
//
// # Guarantees
//
// A query returns every key whose term a write quorum had acknowledged before the query began, and no key whose term such
// a write had removed, or else it fails. After a partial query's [UncertainWarning], this holds only for the writes that most
// owners themselves had stored. A query is not a snapshot: a key whose term changes meanwhile may come twice or not at all.
//
// # Where to read
//
//	terms/        declarations, the extraction of terms from JSON, and their order
//	catalog.go    the indexes that the bucket properties declare, and the entries of a record
//	expiry.go     the indexes of expiry times, which serve the change feed
//	match.go      which terms of an object a query matches
//	window.go     the next few of those terms, in little memory
//	checked.go    the cache of those windows
//	patterns.go   the cache of compiled regular expressions
//	build.go      the worker that indexes existing records
//	service.go    the API
//	plan.go       step 2
//	query.go      steps 1, 3 and 4
//	serve.go      the member's side of a query
//	empty.go      the error or warning for a query of an index without entries
//	count.go      how many values have terms, and why the others have none
//	wire.go       the messages
package index
