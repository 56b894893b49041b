// Package client is the Go client for Cartwheel, a Dynamo-style key-value store. It uses the
// cluster's HTTP API, handles failover and retries, and depends only on the standard library.
//
// Create one [Client] with [New], and share it between goroutines:
//
//	c, err := client.New(client.Config{Endpoints: []string{"10.0.0.1:8098", "10.0.0.2:8098"}})
//	if err != nil {
//		return err
//	}
//	defer c.Close()
//	key := client.Key{Bucket: "carts", Key: "alice"}
//	_, err = c.Put(ctx, key, client.Value{Body: []byte("milk")}, client.PutOptions{})
//	value, err := c.GetValue(ctx, key, client.GetOptions{})
//
// # Contexts and siblings
//
// A [Key] identifies an object. [Client.Put] replaces the key's value, and [Client.GetValue] reads it.
// Concurrent writes do not replace each other. The key then has several values, which are called
// siblings, and GetValue fails with a [*SiblingsError]. Section 4.4 of the Dynamo paper describes this
// model. A bucket can also be configured to keep only the newest value.
//
// [Client.Update] changes a value without losing a concurrent change. It reads the key, merges any siblings
// with a function that you supply, applies your change, and writes the result.
//
// To take those steps yourself, use [Client.Get]. It returns an [Object], which has all siblings and a
// context. The context is an opaque encoding of the object's vector clock, and is unrelated to
// [context.Context]. A write with that context in [PutOptions.Context] or [DeleteOptions.Context] replaces
// exactly the values that were read. A missing key has a context too, in [NotFoundError.Context].
//
// Reads show identical siblings as one value. To count, add or copy siblings, read with
// [ResolveSiblings], and follow a feed with [WatchOptions.KeepIdentical].
//
// Each of these operations accepts a [Quorum], which sets how many replicas must respond.
//
// # Data types
//
// The server merges concurrent changes to counters, sets, maps and HyperLogLog sketches, so these
// values have no siblings. [Client.Increment] changes a counter, [Client.Apply] applies any
// [Operation], and [Client.GetTyped] reads a value. [Client.Delete] deletes it, given its type. The bucket
// types "counters", "sets", "gsets", "maps" and "hlls" need no setup:
//
//	key := client.Key{Type: "sets", Bucket: "carts", Key: "alice"}
//	_, err := c.Apply(ctx, key, client.SetOp{Add: []string{"milk"}}, client.ApplyOptions{})
//
// # Linearizable keys and locks
//
// In a consistent bucket type, such as the built-in type "consistent", a key has one value and a
// rising [Object.Version]. The [Conditions] IfVersion and IfAbsent make a write a compare-and-set,
// [Client.Update] is atomic, and [Client.Lock] acquires a lock with a lease and a fencing token:
//
//	key := client.Key{Type: "consistent", Bucket: "names", Key: "alice"}
//	_, err := c.Put(ctx, key, value, client.PutOptions{Conditions: client.Conditions{IfAbsent: true}})
//
// A write whose condition is false fails with a [*ConditionError]. If a node reports that the outcome
// of a write is unknown, the client retries it under the same id, also at the same endpoint. If no
// retry settles the outcome, the error is an [*IndeterminateError]. If no attempt was applied, the
// error is a [*QuorumError] with NotApplied.
//
// # Lists and batches
//
// [Client.Keys] and [Client.Buckets] return iterators that stream a list of any length in bounded
// memory. An incomplete list always ends with an error. [Client.KeysPage] and [Client.BucketsPage]
// return one page at a time. [Client.BatchDo] executes many operations in few requests, but is not
// a transaction. [Client.Objects] and [Client.Scan] list keys together with their values.
//
// A list, a count or a drop that could miss writes fails; see [ErrMayMissWrites]. With the option
// Partial, it does what it can, and then reports its gaps.
//
// # Secondary indexes
//
// [Client.DeclareIndex] indexes a field of a bucket's JSON values, and [Client.AwaitIndex] waits until
// the existing values are indexed. [Client.Query] then iterates over the keys that have a term or a
// range of terms, optionally with their objects.
//
// # The change feed
//
// [Client.Watch] iterates over the changes of a bucket, and continues at another node after a failure.
// A program that stores the feed's cursors can also continue after its own restart.
//
// # Administration
//
// [Client.Cluster] reports the members, the cluster's health and pending repairs.
// [Client.SetProperties] configures a bucket, and [Client.ChangeMembers] adds and removes nodes.
// [Client.GetJSON] reads the resources of the admin API that have no method of their own.
//
// # Errors
//
// Use [errors.Is] with the package's sentinel errors, and [errors.As] to get the details. These are
// the most important errors:
//   - [*NotFoundError], which matches [ErrNotFound], means that the key has no value.
//   - [*QuorumError] means that too few replicas responded. A write that fails with this error may
//     have reached some replicas, and may become visible later.
//   - [*IndeterminateError] means that the outcome of a write is unknown.
//   - [*StatusError] means that the node rejected the request.
//   - [ErrUnreachable] means that no endpoint responded.
//
// # Failover and retries
//
// The client sends requests to its endpoints in round-robin order. An endpoint that is unreachable,
// drops a connection, is not ready or misses a quorum enters a cooldown ([Config.Cooldown]), during
// which the client prefers other endpoints. After the cooldown, probes test the endpoint.
// [Client.Health] reports the state of each endpoint.
//
// A call is retried up to [Config.Retries] times, in these cases:
//   - If the endpoint is unreachable or unresponsive, or the connection breaks, the call moves to
//     the next endpoint immediately. When it has tried all endpoints, it starts another round after
//     an exponential backoff with jitter.
//   - If the node is overloaded, the call moves to an endpoint that has not refused a request
//     recently. If there is none, the call first waits as long as the Retry-After header says, plus
//     jitter. A short timeout or deadline shortens that wait. The final error matches [ErrOverloaded].
//   - If the node returns another 503, the call immediately moves to an endpoint that it has not
//     tried, because another node may reach more replicas. The call fails if there is no
//     such endpoint, or if the 503 reports that the request's timeout has expired.
//   - If a node without a majority responds from its own copy of the metadata, such as the bucket
//     properties, the call tries the other healthy endpoints. If none has a majority, the call returns
//     that response, and [Config.OnWarning] receives a warning.
//   - If the node returns 429, the call waits as long as the Retry-After header says. It fails
//     instead if the wait would exceed the caller's deadline or [Config.Timeout].
//
// A 502 or 504 from a proxy counts as a broken connection. Any other response is final.
//
// # Retrying writes
//
// A write may have been stored although its connection broke. A retry is safe nevertheless, because
// all attempts of a Put or Delete carry the same request id (X-Cartwheel-Request-Id). A replica
// that knows the id does not store the write again, and two siblings with the same id are returned
// as one value. A retry therefore does not replace or delete a newer value.
//
// Conditional writes and [Client.Create] carry an Idempotency-Key header instead. A retry then gets
// the same response as the first attempt, even if the first attempt made the condition false, and
// Create returns the same key. Set [PutOptions.IdempotencyKey] to use an identifier of your own,
// such as an order number.
//
// The attempts of an Increment or Apply also share a request id. The page "Data types" of the manual
// says for how long the cluster recognizes such a retry.
//
// If no attempt succeeded but one of them may have been executed, the error is an
// [*IndeterminateError]. You can safely repeat the write with the identifier in that error. An id
// that the client has generated contains its time, so a node refuses a retry whose first attempt it
// may have forgotten. The error then has [IndeterminateError.Forgotten] set, and you must read the key
// and decide.
//
// # Slow and unresponsive endpoints
//
// The client measures its requests, avoids endpoints that are slow, and tests them with GET /ping. If a
// response is late and a second attempt is safe, the call moves to another endpoint at once. Other calls
// leave an unresponsive endpoint after about two seconds. The page "How clients handle slow and failed
// nodes" of the manual has the rules, which the Python and JavaScript clients share.
//
// The client also probes an endpoint when a caller abandons a request. An endpoint that lets three
// consecutive calls miss their deadlines enters a cooldown.
//
// Calls skip an unresponsive endpoint while another endpoint responds, even with 503. If a call has had
// no response, its last attempt waits for the full timeout, unless [Config.GiveUpSilent] is set.
//
// [Config.HedgeAfter] replaces the speculative retries of reads with hedged reads after a fixed delay.
//
// # Host names
//
// The client looks up a host name for each new connection. If the lookup takes more than 250 ms or
// fails, the client uses the name's previous addresses, unless the name no longer exists. A call
// that cannot fail over waits for the first lookup of a name. If DNS makes a call fail, the error
// wraps a [*net.DNSError]. A custom [Config.HTTPClient] resolves names in its own way.
//
// # Ring-aware routing
//
// With [Config.RingAware], the client reads the routing table from its endpoints in the background,
// and sends the first attempt of each request for a key to an owner of that key. It does the same
// for a batch if one member owns all of its keys. Retries and all other requests go to the endpoints.
// So does a request for which no owner is usable, or for which the table is missing or stale.
// A request with [LocalQuorum] must stay in the zone of the endpoints, so it is not routed. If the
// table says that a bucket has such a quorum as a property, no request is routed.
//
// A member becomes usable when a background check has reached it, and stays usable until a request
// to it fails. Unreachable addresses therefore delay no calls. On each new connection, the member
// must identify itself before the client sends the token or any data. The client uses https for all
// members if any endpoint uses https, and never bypasses a forward proxy.
//
// # Proxies and test doubles
//
// The client never infers a success or a missing key from the status code alone, because a proxy
// may have sent the response. A redirect, or a response that comes from neither a node nor Riak,
// counts as a broken connection, and the error matches [ErrNotNode]. The client recognizes nodes by
// their response headers. If an otherwise plausible response lacks those headers, the client
// verifies the endpoint with GET /ping, and caches a success for one second. A test double should
// send the X-Cartwheel-Receipt header.
//
// # Concurrency
//
// A Client is safe for concurrent use, and pools its connections. A hedged read runs up to two
// goroutines, and waits for both. Probes run in up to two background goroutines for each endpoint,
// and [Client.Close] stops them. Close also stops a ring-aware client's refresh of the routing table.
//
// On Unix, the calling goroutine itself writes a request of up to 15 KiB and reads the response, which
// saves CPU time. Larger requests, streams, batches, requests through a forward proxy and requests with
// an httptrace.ClientTrace use net/http. So do all requests if [Config.HTTPClient] is set.
//
// # Security
//
// [Config.TLS] configures https endpoints, and [Config.Token] is sent as a bearer token. The client
// sends no token without TLS, except to the local host or with [Config.AllowInsecureToken]. If TLS
// handshakes are rejected, a call tries each endpoint only once. [Denied] identifies the TLS and
// authorization errors that a retry cannot fix.
package client
