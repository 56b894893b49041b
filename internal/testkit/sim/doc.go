// Package sim tests whole clusters with randomized fault injection, in the style of Jepsen. It runs
// real nodes with real stores inside a testing/synctest bubble, connects them with an in-memory
// network, injects faults, and checks what the clients observed.
//
// One run with its own random seed is called a history. The bubble's clock is virtual, so a minute
// of faults takes about a second. The seed determines the workload and the faults. Under "make sim",
// it also determines the scheduling of goroutines, so that "make sim SEED=n" repeats a history
// exactly (replay_test.go) and prints the same digest (digest.go). Every other run uses Go's own
// scheduler, with which a failing seed may need several runs to fail again.
//
// # Where to start
//
//	sim.go        Run, and the steps of one round
//	plan.go       the parameters that a seed selects
//	cluster.go    machines, and how nodes start, stop and crash
//	client*.go    the workloads
//	nemesis.go    the fault injector; faults_*.go implement the faults
//	history*.go   the record of all requests; check*.go verify it
//	recovery*.go  recovery histories
//	busy*.go      busy keys, and outages of their forwarding node
//	copies*.go    the copy phase
//	flapping.go   the flapping phase
//	freshness.go  a bucket's quorums, at the distances of distances.go
//	pairs*.go     pair histories
//	zones.go      zone histories
//	replication*  replication histories
//
// To add a fault, write a method of nemesis and add it to one of the fault tables. Any change to
// the tables, or to the order in which random numbers are drawn, changes what the regression seeds
// in sim_test.go test.
//
// # Workload
//
// A cluster starts with one to five nodes, whose durability is fsync, os or a mixture. The clients'
// bucket has a random n_val, and either keeps siblings or uses last-write-wins. The clients read,
// write and delete through random nodes, with and without a context. They retry an unacknowledged
// write with the same request id. Some clients use sloppy quorums, and others count only owners.
// Additional clients list keys, resend writes over HTTP with an Idempotency-Key, and change the
// properties of new buckets during their first write.
//
// # Faults
//
// The nemesis injects these faults:
//
//   - It cuts links in one or both directions, isolates machines, leaves one machine as the only
//     bridge between two halves, makes links flap, and partitions the cluster for more than a
//     minute.
//   - It drops, duplicates and delays packets, resets connections, pauses hosts, freezes processes,
//     and makes one clock wrong (wrong_clock.go).
//   - It restarts or crashes one node or all nodes. A crash is a power cut, which loses all unsynced
//     data.
//   - It copies the directory of a node during a clean restart, and writes to an isolated clone.
//   - It makes disks hang, fail or fill up. With the Badger patches, it also unplugs them from running nodes.
//   - It destroys durable data: a whole store, one record (by a flipped bit), or everything that is
//     newer than a snapshot. This happens to at most one node before the cluster converges again, so
//     a write that was on two disks always survives.
//
// Half of the histories have spare machines, and operators change the membership while the faults
// occur. Nodes join, leave, change their weight, are replaced after losing their disks, and are
// force-removed while they still run. Operators also request concurrent changes, and cancel
// changes. Eventually all nodes must have the same settled ring with exactly the intended members,
// and every removed node must have exited.
//
// # Invariants
//
// At the end of a round, all faults are healed and the clients stop. The cluster must then converge
// by itself within a time limit, and stay converged: all owners of every key have the same object,
// and no hints or repairs are pending. [History.Check] then verifies these invariants:
//
//   - No acknowledged write is lost. The final object contains the write, or a later write that
//     replaced it. The exception is a write that had only one durable replica when a disk lost data.
//   - A read sees every write that was acknowledged before the read started, if the owners in their
//     quorums must overlap. Fallback nodes do not count towards the overlap.
//   - If a read repaired the replicas before it responded, later reads with an overlapping quorum
//     see what it saw. With majorities of owners, clients therefore get read-your-writes and
//     monotonic reads.
//   - A replaced value is never resurrected, either in a response or in the final state (see
//     findResurrections). This rule is about writes and not about dots, because a retried write may
//     be stored under several dots.
//   - No dot is used for two different writes. Histories of all kinds also check this at every
//     commit of every store (check_dots.go).
//
// With last-write-wins, only the last two invariants apply, and a key with an acknowledged write
// must not be empty.
//
// A successful listing must return every static key (a key that all owners stored before the first
// fault) exactly once, and no key that was never written. After convergence, every node must list
// exactly the live keys.
//
// A write that is resent with its Idempotency-Key after it was replaced must stay replaced,
// provided that all owners stored it and no node has restarted since. A quarter of the histories
// inject no restarts, so that this case is common.
//
// With the [Mixed] workload, one client writes through /v1 without contexts (client_replace.go). Once a majority of the owners
// have acknowledged a write, neither its retry nor its delayed first attempt may replace a later write.
// The client also sends puts, deletes and removals without request ids, and gives up by closing the connection. Such an attempt
// must not undo a later write. The exceptions are counted: last-write-wins after a wrong clock that was no minority, and last-write-wins
// or a removal within the longest lease. Neither applies in the last phase, in which one node is paused (late_attempts.go).
//
// # A bucket's quorums
//
// With the [Mixed] workload, a history also draws the N, R and W of one bucket, and round trips of up
// to 500 ms between its machines (freshness.go). Recovery, pair, zone and replication histories do
// not. In each trial, a client writes a new key over HTTP, replaces or deletes the value, and reads
// the key (client_freshness.go). If R+W>N, the read must show the second write (check_freshness.go).
//
// The first trials run before any fault or other client, and have no exemptions. Neither have the
// next trials, during which one link or one node has failed (freshness_fault.go). The random faults
// can leave too few owners, so a fallback node, a warning, a ring change or a data loss then exempts a
// trial. A third of these histories keep their distances during those faults, for all clients.
//
// # Replays
//
// Separate histories fill a key of each kind until it has forgotten its first writes, and then replay those writes during restarts
// and network partitions (replays.go). The ids are timed, random or idempotency keys. No replay may change a key.
//
// # Busy keys
//
// With the [Mixed] workload, every seventh history ends with outages in a new cluster of five nodes (busy_outages.go). Each outage
// begins while a node has forwarded writes in flight. A second client reads each of those writes, replaces it, and keeps writing
// until the key has forgotten it (busy_keys.go). No client retries. The simulation records the calls of coordinators to replicas
// (replica_log.go), and checks two invariants (check_repeats.go):
//
//   - A node stores a repeat of a forwarded write only after it has read a majority of the owners, none of which had the write.
//   - The replaced write does not return, and the last write stays. The one unavoidable exception is counted, if the calls
//     show that a partition hid the first copy from the majority until its own side had forgotten that copy.
//
// # Flapping links
//
// With the [Mixed] workload, every tenth history ends with ten flaps in a new cluster of five nodes (flapping.go). Each flap
// separates three keys' owners from their fallback nodes, and a client writes on each side. The owners must then have exactly
// the values that no write has replaced. If the clients read before each flap, a key may have at most one actor per node.
//
// # Copied partitions
//
// In three of four histories, the stores ingest copied records as tables, however few they are
// (repair.go). In all histories, each change that a store reports must start from the record that
// the key's previous change has left, until the store finds corruption (check_commits.go).
//
// With the [Mixed] workload, every fourth history ends with the copy phase in a new cluster
// (copies.go). A member is wiped, a node joins and leaves, and a member is wiped again. While a
// table waits to be installed, clients write, delete and expire the copied keys, and the node may
// lose power or have a disk fault (copies_races.go). The usual invariants apply, and also these:
//
//   - After a power cut, a store still has the values that it had reported.
//   - After each step, a store has exactly the records that it has reported.
//   - No Merkle tree ever differs from the records of its store (check_copies.go).
//
// # Data types
//
// In every history except those of the early regression seeds, two more clients use counters, sets,
// and maps of counters (client_typed.go). They increment, add, remove and delete through random
// nodes, and retry under one request id, sometimes even after an acknowledgement. A removal has no
// context, or a context that any client has read at any node. A value reveals how often each request
// counts (history_typed.go). These invariants apply to the final value of each key and to every read:
//
//   - A value keeps the expiry time that one of its operations has set, unless it is deleted.
//   - No operation counts twice, and an operation that was reported as not written does not count.
//   - An acknowledged increment or add counts, unless a remove or delete may have covered it.
//   - An increment or add that an acknowledged remove or delete has covered does not count.
//
// The rules for plain writes decide which acknowledged operations a read must see, and which ones a
// lost disk excuses. The last invariant has two more exceptions, which are limits of the design. An
// add that two nodes have applied may outlive a removal that saw only one of its dots. A node
// that starts on an old snapshot and applies an operation may bring back the reaped value of that key.
//
// At the end of a [Mixed] history, a random network partition outlasts the ttl of several sets, which clients renew
// and update on both sides (renewals.go). A set must keep every acknowledged add since the last gap between its
// renewals, nothing from before such a gap, and nothing that a client has removed. These checks have no exceptions.
//
// # Linearizable keys
//
// Unless the [Workload] is Ordinary, four more clients use the keys of a consistent bucket type
// (client_linearizable.go). Package linearizable checks their history, except after the events that
// registers.exempt records (history_linearizable.go). In the end, every key must be served again. A
// key is not reaped for minutes after a write, so the simulation makes all wall clocks leap forward.
//
// # Secondary indexes
//
// The values have terms in index headers and in their JSON (index_terms.go). One client queries them,
// and declares and drops an index (client_index.go). The law of range reads applies to each query.
// After convergence, every node's result must equal a filter over quorum reads.
//
// # Range reads
//
// Another client writes many keys only a few times each, and reads them with lists, counts, lists with
// values, queries of $key, backups, drops and the replay of a feed (client_range.go). One checker serves
// these reads and the index queries (check_ranges.go). A successful read must return the values that a write
// quorum had acknowledged before it began, and no value that such a write had removed. Fallback nodes count
// towards that quorum. A partial read may differ only in the partitions that it reports as gaps.
//
// # Change feed
//
// With the [Mixed] workload, three mirrors follow the change feeds of plain, typed or linearizable keys
// through random nodes (client_mirror.go, mirrors.go). After convergence, each mirror must equal its
// bucket, except for writes that the cluster lost after the mirror had received them (check_mirror.go).
// A mirror starts again after a 410, which is a violation unless a fault can have destroyed a log.
//
// # Reaping histories
//
// Every second history reaps with almost no delay, and gives some values a TTL (reaping.go). A
// tombstone or an expired value may then disappear, together with everything that it replaced.
// These histories also keep nodes with hints down for a long time, and run a clone of a node at the
// same time as the original. The same invariants apply, and in the end no record of a deleted or
// expired key may remain. Three keys get idempotency keys, so their records stay, and their expired
// values must be freed instead (freeing.go).
//
// # Recovery histories
//
// Every third seed selects a recovery history instead (recovery.go). A simulated operator handles
// four scenarios in sequence while clients read and write. The scenarios include old snapshots,
// backups and restores, bucket drops, dead members, corrupt or full disks, and missing metadata
// files. After each scenario the cluster must converge, and these invariants must hold:
//
//   - Unless the operator has used --force or the cluster reports data loss, every acknowledged
//     write is readable and no replaced value is resurrected.
//   - The cluster reports data loss only if the lost replicas could have been the only ones.
//
// With the [Mixed] workload, another fifteenth of the seeds select a split history (recovery_split.go). That is a recovery
// history in which the operator splits the cluster by mistake and repairs it, and restores backups across a change of N.
// A restore must not resurrect a key, replace a linearizable value, or drop the other side's write without listing its key.
//
// # Pair histories
//
// With the [Mixed] workload, every fifth seed selects a pair history instead of any other kind
// (pairs.go). Applications use a lock, sessions, an index and a change feed through the Go client, in
// buckets with a random ttl and resolve. An operator grows the cluster from one node, drops the buckets,
// restores backups, fills disks and deletes a store (pairs_scenarios.go). No scenario loses a write, and
// at most one clock of three is wrong, so few exemptions are needed. The invariants are in checkLocks,
// elementHistory.check and compareCopy.
//
// # Zone histories
//
// Unless the workload is [Linearizable], every fifteenth seed selects a zone history (zones.go). It starts with
// two distant zones of three or four nodes, and n_val 6. The clients of plain and typed keys use local_quorum,
// each_quorum and quorum. The nemesis also cuts the zones apart, cuts a node off from its own zone, crashes a
// zone, and moves a member to the other zone. Every zone history has a power cut, and every second one reaps.
//
// The usual invariants apply, but only the requested levels decide which quorums overlap (check_zones.go). For
// example, a strict local read must see the strict local writes of its zone and all strict each_quorum writes.
// Each zone keeps at least two members, so no fault excuses a lost write.
//
// # Replication histories
//
// Another fifteenth of the seeds select a replication history (replication.go). An operator raises and lowers N,
// switches to an N per zone, adds a zone and retires a zone, and sometimes cancels a change before repeating it.
// Faults occur in the stages of each change, and between changes (replication_operator.go). The usual clients run
// with all levels, and lists, queries and feeds use both scopes (replication_scans.go). All nodes use fsync.
//
// Some of these histories use n_val=1. In some of those, a member dies during a return from N per zone to a total N,
// and every key must keep a live owner (replication_single.go).
//
// The usual invariants apply, with these rules for the overlap of quorums (check_replication.go):
//
//   - The levels of a write and a read count in the read's placement, with that placement's N and scope.
//   - Once a change has given a key other owners or another scope, every owner has the writes from before that change.
//
// In the end, each key must have exactly as many replicas as the operator has asked for.
package sim
