// Package quorum is the request coordinator (DeCandia et al., "Dynamo", SOSP 2007, §4.5, §4.6 and
// §5). For each read, write or delete that a node receives, it contacts the replicas of the key,
// waits until the quorums are met, stores hints for unavailable owners, and performs read repair.
//
// Package httpapi calls the [Coordinator]. The coordinator does no I/O itself. It reaches the local
// store and the other nodes through the [Replica] interface, which internal/data/replica implements.
//
//	c := quorum.New(quorum.Config{}, view.Load)
//	defer c.Close()
//	got, err := c.Get(ctx, quorum.GetRequest{Key: key, Options: options})
//
// # Where to start reading
//
// Read types.go for the API, and then follow [Coordinator.Put] through put.go and put_core.go.
// For [Coordinator.Get], start at get_steps.go.
//
// Each request has a core, which is a state machine that makes the decisions, and a shell, which holds
// the lock and the timer and calls the replicas (shell.go). A core sends nothing and takes the time
// as an argument. It also looks at the peers' latencies, round trips, [PeerHealth] and
// [TransferProgress]. docs/design/overload.md#how-a-node-judges-its-peers lists all mechanisms that judge a peer.
//
//	request         shell        core
//	put             put.go       put_core.go, put_slot.go, put_next_hint.go
//	forwarded put   forward.go   forward_core.go, forward_select.go
//	round of a get  get.go       get_core.go, get_slot.go, get_select.go, get_repair.go
//
// The other files support these three:
//
//	coordinator.go         admission, limits and shutdown
//	route.go               the owners and fallback nodes of a key
//	zone.go                the route of a request with a local quorum, or a quorum in each zone
//	level.go, tally.go     the quorum arithmetic
//	peers.go, latency.go   latency estimates for hedged reads and for hints
//	distance.go            the time that distant owners get in addition
//	wanted.go              owners for which a read waits, although it does not need them
//	wanted_fallbacks.go    the same wait for the owners that fallback nodes have outvoted
//	put_turn.go            the queue for large puts
//	read_plan.go           when and why a write reads first; put_prepare.go runs the coordinator's reads
//	get_partial.go         when a read before a write stops without its quorum
//	get_stub.go            reads that need no values
//	get_large.go           how a large object travels only once; get_again.go asks a busy replica again
//	get_late_copy.go       the further reads that drop a sibling which has already been replaced
//	get_writeback.go       the write that follows a monotonic read during a membership change
//	get_agreed.go          the reads of a batch, which share one message per peer
//	session.go             the further reads that find the writes of a client's session
//	update.go              operations on data types, which are puts without a value
//	delete.go              deletes, which consist of an optional read and a put
//	explain.go, dryrun.go  diagnostics for one key
//	stats.go, samples.go   counters and latency samples
//
// # Terms
//
// Replicas send replies to the coordinator, and the coordinator sends one response to the client.
// The owners of a key are the first N members of its preference list; Riak calls them primaries.
// The following members are its fallback nodes. A fallback node stores a write as a hint for one
// specific owner, separately from its own objects.
//
// A request has one slot per owner, and each slot has one vote. In a sloppy request, a fallback
// node can fill the slot of an unavailable owner, and then counts towards every quorum except PR
// and PW. A fallback node fills at most one slot, so no node votes twice. A request fails as soon
// as the open slots can no longer satisfy a quorum, without waiting for its timeout.
//
// A fallback node completes a quorum only if the owners cannot. While enough owners may still reply,
// the request gives them half a second more than [Config].HintAfter.
//
// The effective N is the bucket's n_val, or the number of members if that is smaller. The levels
// "quorum" and "all" refer to the effective N, so they also work on a single node. A numeric level
// above the effective N fails before any replica is contacted.
//
// A member can be unavailable in four ways:
//
//	down            gossip reports it as failed, which may be wrong (route.isUp)
//	force-removed   an operator has removed it, so it is never contacted (route.isForceRemoved)
//	unresponsive    its reply to a call is overdue (peer.unresponsiveAt)
//	overloaded      it is running, but has too many calls in flight (route.isOverloaded)
//
// # Writes
//
// The coordinator's local store assigns the write its version, which is called a dot; see [Mint].
// The object is sent to the other owners while the local store syncs. If an owner fails, is down,
// or is unresponsive for [Config].HintAfter, the object goes to the next fallback node that is up,
// and so on if that node fails too. This continues after the response. If the owner acknowledges
// later, it takes the slot over from its fallback. If no node stores a hint, the owner is reported
// to [Config].Missed. Without [Options].Sloppy, hints are still stored but do not vote.
//
// Gossip may be wrong, so an owner that is down is still contacted if no fallback node is left or
// if hints cannot satisfy the quorums. The request does not wait for such an owner.
//
// A node forwards the put to an owner if it is not an owner itself, or if its store refuses writes.
// It first pings an owner that has not just been heard. If an owner gets the put and does not respond,
// the node repeats the put at the next owner, which first looks for it on a majority of the owners. A
// forwarded put is never forwarded again. If no owner that is up takes a sloppy put without PW, a
// fallback node coordinates it, preferably the node that received it.
//
// # Reads
//
// The coordinator reads the object from itself or from the fastest owner, and digests from as many
// other owners as the quorums need. It fetches the objects whose digests differ, and responds with
// their merge.
//
// An owner that fails is replaced immediately, and a slow owner is replaced after its usual latency
// (a hedged read). The replacement is another owner, or a fallback node if the remaining owners
// cannot satisfy the quorums. For an owner that is only unresponsive, a fallback node is contacted
// after HintAfter.
//
// Read repair sends the merged object to the owners that turned out to be stale, to lack the key,
// or to be corrupt. It runs after the response, or before it with [Options].RepairBefore, which
// makes reads monotonic. Read repair assigns no dots and does not repair fallback nodes.
//
// # Membership changes
//
// During a membership change, a key has two placements: its current and its next owners. A read
// uses one placement, and a write needs its quorums in both, so a node with an adjacent ring
// version finds the write. A read with RepairBefore also stores its result in both placements. Each
// request uses one [View] and starts only if that view's ring is still current.
// [Coordinator.Drained] reports when all requests of the previous ring have finished.
//
// # Zones
//
// With [LevelLocalQuorum], all of the above applies to the owners and fallback nodes in the zone that
// has received the request. A write also has slots for the owners in other zones, but these slots have
// no vote. [LevelEachQuorum] needs a majority in every zone in addition to the cluster-wide quorums.
// With either level, a fallback node stores hints only for the owners in its own zone.
// If the ring's N counts per zone, every request is local unless it has [LevelEachQuorum] or [LevelAll].
//
// # Guarantees
//
//   - A successful write is stored on as many nodes as its quorums require, and [Receipt].Durable of
//     those nodes have fsynced it.
//   - If PR + PW > N and no replica loses its data, a later read finds the write.
//   - The same holds if R + W > N, while max(R, W) owners reply to each coordinator in time.
//   - A write that relied on fallback nodes is found while the same nodes are reachable, and
//     otherwise after its hints have been delivered.
//   - An error does not roll a write back. A write that has timed out or failed its quorum may
//     still become visible.
//   - A read returns "not found" only if at least R owners lack the key. A fallback node without a
//     hint proves nothing, and a [Recovering] replica has no vote.
//   - A replica's refusal, a timeout, a failed quorum and an invalid level are distinct errors.
//
// # Concurrency
//
// The code runs on the goroutines of callers, of replica callbacks and of timers. Only a forwarded
// put that this node repeats locally gets a goroutine, for its read. Each request has one lock, and
// no replica is called under that lock.
//
// A request stays open after its response, because late replies can still cause hints and read
// repairs. [Config].FollowUpTimeout limits this background work, and [Coordinator.Close] waits for
// it. The numbers of requests and of background repairs are limited. Beyond those limits, requests
// fail immediately, and repairs are dropped and counted. Limits per peer and circuit breaking are
// the job of the Replica implementations.
//
// # Differences from Dynamo
//
//   - Any owner can coordinate a put, and not just the first node of the preference list. Exactly
//     one replica assigns the dot, and the other replicas merge the result.
//   - A read transfers one object and some digests instead of N objects.
//   - Read repair covers only the replicas that the read has contacted, and not all N. Later reads
//     and anti-entropy repair the others.
//   - Dynamo writes to the first N healthy nodes. Here the owners are always tried unless they are
//     down, and each fallback node replaces a specific owner, so that a client can require PR or PW.
//
// This package only creates hints. Package hintedhandoff delivers them.
package quorum
