// Package cas serves linearizable keys, which support an atomic compare-and-set. It runs the protocol
// of package register between the nodes: it is the proposer, and connects the acceptor in the store
// to the network. There is no leader, no hint, no fallback node and no read repair.
//
// # Reads
//
// Any node reads a key by peeking at a majority of its owners, and at the other owners if those
// differ. If a majority is clean with the same ballot, that state is the response, and nothing is
// written. Otherwise the read is submitted like a write that changes nothing.
//
// # Writes
//
//  1. The node that receives a request submits it to the first healthy owner, and to the next owner if
//     that one fails or stalls. This only avoids contention: any owner may propose at any time.
//  2. The owner has a queue for each key, and runs one round at a time with the requests that are waiting.
//  3. If none of the requests would change the owner's own state, it first tries to answer them by a read.
//  4. Unless it still holds its round, it prepares a new round, and takes the highest state of a majority.
//  5. It applies the requests to that state, and sends the result to all owners as a proposal.
//  6. When a majority has voted, it responds to all requests. After a refusal, it waits for a random time
//     and prepares again.
//
// The first write of a key therefore takes two round trips between the owners, and later writes take one.
// During a membership change, every step needs a majority of both the current and the next owners.
// An owner syncs every change before that change is visible, even with --durability os.
//
// An [UnavailableError] rules out an effect only if no attempt has been proposed. The replies prove
// that, because the transport delivers each attempt at most once.
//
// # Where to read
//
//	service.go      the API, and the route of a request
//	restamp.go      how long a first attempt may get a later stamp
//	read.go         reads without a round
//	submit.go       the choice of the proposer, and failover
//	queue.go        the queues of the keys
//	round.go        prepare and accept
//	serve.go        the handlers for the requests of other nodes
//	floor.go        the floors that make recovery and membership changes safe
//	settle.go       the rounds that let a tombstone be reaped, and that end a conflict after a rollback
//	wire.go         the messages
package cas
