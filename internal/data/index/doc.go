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
// Package scan chooses the owners, merges their pages of hits, and keeps the result complete. This package says which
// entries are hits, both for a member's page and for an object that was merged from replicas that disagree.
//
// A query is not a snapshot: a key whose term changes meanwhile may come twice or not at all. It fails if the field gets
// another index after the first hit.
//
// # Where to read
//
//	terms/        declarations, the extraction of terms from JSON, and their order
//	catalog.go    the indexes that the bucket properties declare
//	entries.go    the entries of a record
//	expiry.go     the indexes of expiry times, which serve the change feed
//	match.go      which terms of an object a query matches
//	window.go     the next few of those terms, in little memory
//	checked.go    the cache of those windows
//	patterns.go   the cache of compiled regular expressions
//	build.go      the worker that indexes existing records
//	service.go    the API
//	state.go      the state of an index, on this node and in the cluster
//	query.go      the coordinator's side of a query
//	serve.go      the member's side of a query
//	empty.go      the error or warning for a query of an index without entries
//	count.go      how many values have terms, and why the others have none
//	wire.go       the message of the counts
package index
