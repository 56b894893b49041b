// Package objects serves the HTTP routes that read, write and delete objects and update data types,
// singly or in batches.
//
// # Steps of a request
//
//	parseParams, parseMetadata, parseContext   parse the query and headers
//	resolveOptions                             combines them with the bucket's properties
//	precheckWrite                              reads the object first, if a write depends on it
//	Coordinator                                reads or writes the replicas
//	newView, sendValue, sendSiblings           send the result
//
// # Contexts and values
//
// X-Riak-Vclock carries the causal context, which is bound to the cluster and the key. A corrupt
// context, or the context of another key, is rejected with 400. A bucket with last_write_wins, or
// without allow_mult, shows one value per key, and its receipts say lossy=true.
//
// The property or parameter resolve merges siblings into one value for the response, and the receipt
// then says resolved=RULE. The context still covers all siblings. resolve=siblings or a vtag returns
// the stored values.
//
// A value is stored with its content type and charset, and with the headers Content-Encoding, Link,
// X-Riak-Index-* and X-Riak-Meta-*. A compressed response has its own ETag, which conditional writes
// accept in place of the value's ETag.
//
// # Conditions and retries
//
// A write reads the object once beforehand if it has conditional headers, is subject to the property
// require_context, or may be a retry. This precheck takes no lock.
//
// An Idempotency-Key is hashed with the object's key to form the write's request id, so every node
// derives the same id. A generated key is derived in the same way. The precheck recognizes a retry in
// two cases:
//
//   - A value of the object has the id. The conditions count as met, and the write is sent again. The
//     store applies it only once.
//   - A replica remembers the id of a value that has been replaced. The request succeeds without
//     writing anything.
//
// # Data types
//
//	datatypes.go, counters.go   the routes .../datatypes and .../counters
//	typed_params.go             their query parameters
//	update.go                   the steps of an update, which batch_update.go uses too
//	builtin_types.go            the data type of a bucket, and the creation of built-in types
//	typed_view.go               how responses show a joined value
//
// An update has no precheck. A delete in a bucket with a data type has one only for its conditions.
//
// # Consistent types
//
// The keys of a consistent bucket type never reach the Coordinator. They are served by [Linearizable], which
// evaluates conditions and recognizes retries atomically, so their writes have no precheck.
//
//	consistent_type.go         the kind of a bucket type, the guard consistency=linearizable, and the built-in type
//	consistent_conditions.go   conditional headers and contexts as conditions on the version
//	consistent_call.go         one operation and its errors
//	consistent_single.go       single requests
//	consistent_batch.go        batch lines
//
// # Batches
//
// The whole body is read before the first line runs, so a batch that is too large has no effect. Up to
// 64 lines run concurrently, but lines for the same key run in order. Results are sent in the order of
// the lines. Each line uses the same functions as the equivalent single request.
//
// # Objects in other responses
//
// A [Renderer] shows objects as the results of a batch, for the routes that return many objects, such as index queries.
package objects
