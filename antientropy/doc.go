// Package antientropy finds and repairs the differences between the replicas of a partition,
// whatever caused them, by comparing Merkle trees (DeCandia et al., "Dynamo", SOSP 2007, §4.7). It
// also copies partitions to their new owners, recovers partitions that have lost data, and scrubs
// the store for corruption.
//
// # Merkle trees
//
// A [Manager] keeps one tree for each combination of a partition and an n_val. All keys of a tree
// have the same owners, so the owners can compare their trees. Every commit of the store updates
// one leaf ([Manager.Update]), and a scan of a partition rebuilds its trees.
//
// # Sessions
//
// [Manager.Run] starts a session with one other owner every Config.Interval, round-robin, and
// immediately if a replica is known to need repair. Exported names call a session an exchange. A
// session descends the trees, so it reads keys only in partitions that differ:
//
//	roots -> pause -> roots again -> branches -> leaves -> pause -> leaves again -> keys -> repair
//
// A difference counts only if it persists after a pause, because a write may still be in flight to
// one of the nodes. An object that differs is merged on both nodes. A session never creates a new
// version.
//
// Each partition also has a bounded history of the names that its latest commits changed. If the two
// histories of a leaf lead back to a common state, they name exactly the keys that differ, and the
// session reads only those. Otherwise both nodes scan the partition for the keys of that leaf.
//
// # Membership changes
//
// During a membership change, the current and the next owners all share a partition. A new owner
// pulls the partition in sessions that it starts, and receives each object about once. The
// partition is recovering on that node until then. [Manager.PartitionsToCopy] reports when the node
// has everything.
//
// # Guarantees
//
//   - A partition counts as verified with a member only if each part of it was equal on both nodes
//     at some moment since the session started, or was repaired and is durable on both nodes.
//   - A recovering partition serves no reads until sessions have received all objects of every other
//     owner, no matter how long an owner is down.
//   - Two members compare a tree only if both own it in the same ring version, and know the same
//     n_vals. Otherwise the request is refused.
//
// Trees are compared by 64-bit hashes, so a difference is missed with a probability of 2^-64. Peers
// are trusted: an attacker who can choose digests could hide a difference.
//
// # Differences from the paper
//
//   - Trees cover fixed partitions (strategy 3 of §6.2), so a ring change invalidates no tree.
//   - A leaf summarizes all keys that hash to it, instead of the value of one key. Trees therefore
//     have a fixed size, and the cost of a write does not depend on the number of keys.
//
// # Where to read
//
// Start with session.go. These files implement §4.7:
//
//	tree.go, partition.go, build.go  the trees, and the treeSet that builds them
//	session.go, compare.go           a session, and how it finds differences
//	repair.go, repair_tree.go        how a session repairs differences
//	ingest.go, link.go               how it copies a whole partition, and spares a link between zones
//	history.go, history_repair.go    how it finds recently missed writes without a scan
//	serve.go, responder.go, page.go  the peer's side of a session, and pages of keys
//	ledger.go, dirty.go              what sessions have proved, and the replicas that need repair
//	schedule.go, placement.go        the choice of the next session, and the trees shared with each member
//	wire.go, save.go                 the formats of messages and of saved trees
//
// The other tasks use the trees and the ledger, and manager.go connects their types:
//
//	recovery.go                      local partitions that may lack writes
//	rebalance.go, misplaced.go       the data that new owners need, and that former owners still have
//	floors.go                        the promises for linearizable keys after data loss or a change of owners
//	zones.go                         the copies that local quorums need, and rebuilding from the own zone first
//	fulldisk.go                      the exceptions for a node that is low on disk space
//	scrub.go, scrub_service.go       the slow scan that verifies all stored data
//
// # Usage
//
//	m, err := antientropy.New(antientropy.Config{View: view, N: nValOf, Run: store.Run(), Store: replicas,
//		Sender: sender, Throttle: throttle, Call: call})
//	if err != nil {
//		return err
//	}
//	m.Load(saved, store.FormerRun()) // from here on, a storage.Observer calls m.Update
//	err = m.Run(ctx)                 // meanwhile, m.Serve handles the requests of peers
//	m.Close()                        // then close the store, and persist m.Save()
package antientropy
