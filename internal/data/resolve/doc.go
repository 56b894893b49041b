// Package resolve merges the siblings of an object into one value, using the strategy that the
// bucket has configured. The HTTP API calls [Siblings] when it responds to a read.
//
// # Strategies
//
// Concurrent writes create siblings, and by default the client receives them all and reconciles
// them (§4.4 of the Dynamo paper). For some kinds of data the reconciliation is always the same,
// so a bucket may leave it to the server:
//
//   - [LWW] chooses the sibling with the latest (time, dot). It works for any content type.
//   - [Union] treats JSON arrays as sets. The result has each element once, in this order: null,
//     false, true, numbers by value, strings bytewise, arrays, objects.
//   - [Max] chooses the greatest JSON number. Numbers of any length are compared exactly.
//   - [JSONMerge] merges JSON objects recursively. The result has the fields of all siblings. If two
//     siblings have different values for a field, the one with the later (time, dot) wins.
//
// The resolved value is computed for one response and is not stored. The response's context covers
// all siblings, so the client's next write replaces them.
//
// # Guarantees
//
// The result depends only on the set of siblings. Their order and duplicates do not matter, and
// adding the result to the set changes nothing. Any two nodes with the same siblings therefore
// return the same bytes. Tombstones are ignored if there are live siblings.
//
// Numbers keep their spelling and lose no digits. 1, 1.0 and 1e0 are equal. Among equal numbers,
// Union keeps the shortest spelling, and Max keeps the latest sibling.
//
// Union, Max and JSONMerge never guess. They fail, and the client receives the siblings, unless all
// live siblings have the same JSON content type (application/json or a type that ends in +json, in
// UTF-8). Each value must also be valid JSON of the right kind, without duplicate field names or
// unpaired surrogates, and within [MaxDepth], [MaxBytes] and [MaxValues].
//
// # Limitations
//
// A sibling contains a writer's whole value, not the change that the writer made. An element or
// field that one writer removed therefore reappears if another sibling still has it, as in the
// shopping cart of §4.4. With JSONMerge, a field that the later writer left unchanged overwrites
// the earlier writer's change. JSONMerge thus suits fields that are rarely written concurrently,
// and is wrong for counters. LWW and JSONMerge rely on timestamps, and clocks may be wrong.
//
// # Concurrency
//
// The package has no state and does not modify the siblings.
//
//	resolved, ok := resolve.Siblings(resolve.Union, object.Shown())
package resolve
