// Package feed lets clients follow the changes of a bucket from any node, and resume after any failure without silently
// missing a change.
//
// # Logs and events
//
// Each member logs which of its records have changed, whatever the cause (see storage/internal/derived/changelog.go). A reader follows the
// logs of all members, so nothing has to fail over when a member goes down, and a cursor has one position for each member.
// A log entry has only a key and its version. The event is a quorum read of that key:
//
//  1. Hold a key until a majority has logged the same version, for 10 ms at most. This only avoids duplicates.
//  2. Read the key from a majority of its owners. If the result is not the logged version, merge in the replica of the
//     member that has logged it, because the majority may not have that write yet. The read needs no messages if
//     a majority has just logged the version in this node's cache, because those entries count as the owners' votes.
//  3. Send the event. If a majority had exactly this version, skip the further entries with that version.
//  4. Move a member's position past an entry only when the entry has been sent or skipped.
//
// A linearizable key is read with a linearizable read, and nothing is merged. If that read does not include the logged
// proposal, the member runs a round that decides the proposal's fate, and the key is read again.
//
// A member also logs a key when it has delivered a hint whose owner has lost that key. The entry has
// the version 0, so that the key gets another event once reads use the new owners. If an event shows a write that
// reads may miss until then, the next owners first store such hints for it.
//
// # Expiry
//
// A member logs a key when a value of its replica expires. Such an entry has no version, and is due when the reader's clock has
// reached the entry's time. Once an event has shown that a key has nothing left to expire, the other owners' entries are skipped.
//
// # Existing keys
//
// With since=all, a reader takes its positions, lists and reads the existing keys, and then follows
// the logs. A write that was logged before those positions must therefore be found, or be logged
// again. If a membership change replaces half of a key's owners, the placement that serves no reads can
// have a write that a read misses. That write takes effect without another entry, when the ring
// switches or is rolled back. The reader therefore lists and reads those unread owners too.
//
// # Lost logs
//
// A log is lost if it was replaced or trimmed before the reader had read it, or if its member was removed. The reader goes
// on, because a majority has logged every acknowledged write. The cursor counts the loss, and if more than a minority of
// one key's owners could be affected, the feed ends with a [GoneError]. Losses are forgotten once anti-entropy has
// compared all replicas, and the reader has then read every log to its end: a write that only a lost log had is in
// another log by then. The minority is that of the fewest owners that a key has had since the cursor, because new owners
// do not log their copies. A watcher has caught up only if the lost and the unread logs together are such a minority.
// In a bucket with local writes (local_quorum), the minority is that of the owners in the smallest zone.
//
// If a change keeps no more than such a minority of a key's owners, the new owners do log their copies. They also do
// so while a current owner is read-only, because that owner may leave without ever logging a write. A member that is
// rolled back logs the writes again that repair brings back, whether or not it has noticed the rollback.
//
// # Local feeds
//
// A local feed applies the same rules to the logs and owners of one zone. The writes of other zones enter those logs when
// they arrive. Its cursor says nothing about the logs of other zones, so it ends with a GoneError anywhere else. A cursor for all
// zones cannot become local either, because the zone may have received its unread changes as copies.
//
// # Watchers and streams
//
// A stream is a reader with a bounded buffer of the groups of events that it has produced. It reads only as fast as its
// fastest watcher. A watcher that falls out of the buffer starts a stream of its own at its last cursor. A stream that has
// reached another stream's position hands its watchers over, so the watchers of a bucket on one node normally share one
// stream, and each event is read and encoded once.
//
// # Guarantees
//
// Every write or delete that began after the cursor, and that the cluster keeps, is in an event, itself or in a later
// version. Otherwise the feed ends with a GoneError. Once the owners agree, the last event of a key shows its final
// version. Events can be repeated, the changes of a busy key are coalesced, and there is no order among keys.
//
// # Where to read
//
//	cursor.go, losses.go   positions, and the rules for lost logs (pure)
//	zones.go               the rules for local feeds (pure)
//	owners.go              the rules for changes of owners and of n_val
//	hints.go               hints for the writes that reads miss until a membership change switches
//	rollback.go            cursors from a ring that the cluster has lost
//	expiry.go              how a member logs expiries
//	backlog.go             the entries that a reader has fetched, and steps 1, 3 and 4 (pure)
//	events.go              step 2
//	votes.go               which entries count as votes (pure)
//	reader.go              the goroutine that fetches entries and produces groups of events
//	existing.go            the list and the reads of since=all
//	stream.go, parts.go    the buffer, how streams merge, and the parts of large groups
//	watcher.go, goal.go    one client, and when it has caught up
//	service.go             the API
//	logs.go                which logs the store writes, and their trimming
//	serve.go, wire.go      the member's side, and the messages
package feed
