// Package membership decides which nodes are in the ring. A [Bootstrapper] creates or finds the
// ring when a node starts, and a [Reconfigurer] then agrees with the other members on each later
// version. A [Chain] stores the current version. Failure detection is separate, in package gossip,
// and so is the transfer of data.
//
// # Bootstrap
//
// Nodes that were started with the same --expect discover each other with hello requests on the
// peer port. The node with the lowest UUID proposes an initial ring with the expected number of
// members, and each of them durably promises to accept no other ring. When all have promised, the
// proposer saves the ring, and from that moment the cluster exists. The other members receive the
// ring with their next hello, and only then start serving. A surplus node gets [ErrNotMember].
//
// Two initial rings never share a member, even if messages are lost, delayed or duplicated and
// processes crash. Three rules guarantee this:
//
//   - A promise survives a restart. It is released only when the proposer, in response to a request
//     that was sent after the promise, shows that it has abandoned the proposal.
//   - A proposer never returns to an abandoned proposal.
//   - A node makes no promises while it has a proposal of its own.
//
// As a consequence, if the proposer crashes before it has saved the ring, the nodes that have
// promised must wait for it. They continue with a new proposal when it restarts. If its disk is
// lost, their data directories, which hold no objects yet, must be emptied too.
//
// A process that meets another process with the same UUID exits with [cluster.ErrDuplicate]. If
// both are bootstrapping, both may exit.
//
// # Membership changes
//
// A membership change is a sequence of ring versions. The live owner with the lowest UUID acts as
// the leader, and other members take over if it stops polling them. Several leaders at once are
// safe. Once a second, the leader does the following:
//
//  1. It polls all members for their progress, and for nodes that want to join.
//  2. If all members are ready (progress.go), it computes the next ring. The computation is
//     deterministic, so any other leader would compute the same ring.
//  3. It proposes the ring with Paxos. A majority of the voting owners must durably accept it.
//  4. It adopts the ring, and sends it to the members of the old and the new ring.
//
// A member that misses step 4 receives the ring with the next poll. If a leader crashes after some
// members have accepted a ring, the next leader finds that ring in its poll and completes the
// decision. A minority cannot change the ring.
//
// Only consecutive ring versions are compatible. Before the next version is proposed, every member
// must therefore have the current version and must have drained it, which means that all its
// requests under older versions have finished. For this reason, a member that is down blocks all
// changes until an operator force-removes it. The ring marks a force-removed member as Dead.
//
// # Force-removing a member
//
// A force-removed member hands over no data. Every ring that drops such a member passes one check
// (guard.go), whether an operator or the leader proposes it. The check fails if acknowledged writes
// may exist only on the dropped members, unless the operator forces the change.
//
// # Losing the majority
//
// If a majority of the voters is permanently lost, no normal decision is possible. An operator can
// then name the lost members, and the survivors continue without them. This package calls the
// resulting ring a split. For example, if n2 and n3 lose their disks at version 7, n1 alone decides
// version 8, in which n2 and n3 are dead and the ring has a new label.
//
// All surviving owners must agree to a split, in a Paxos decision that is separate from the normal
// one. If the majority returns before the split is decided, the normal decision continues
// unaffected.
//
// The lost members may in fact still be running, and may decide a different version 8. The label
// keeps the two parts of the cluster apart (ring.Document.Part). Nodes communicate only within
// their part and reject the rings of other parts. The parts are never merged. memberlist cannot
// change its label at run time, so it ignores parts and reports only liveness.
//
// A removed member learns of the split from a survivor's hello response, at startup or as the leader,
// and polls tell the other removed members (removal.go). These members keep their ring but refuse
// clients, also after a restart. If the split was a mistake, an operator makes them serve again by
// removing the survivors from that ring.
//
// # Joining
//
// A node with an empty data directory that finds an existing cluster repeats its join request until
// a hello response contains a ring that includes the node. Members collect join requests for a few
// seconds, so that nodes that start together join in one change. The first version with the new
// members only invites them (ring.Document.Invite), because no write may depend on a node that is
// still starting. A node that was started with --expect greater than 1 only bootstraps, and does
// not join an existing cluster.
//
// With or without --expect, a node that has the name of a member waits until an operator tells it
// to replace that member (replace.go).
//
// # Consistent bucket types
//
// The ring also lists the bucket types whose keys are linearizable. One version reserves a name, and
// the next opens the type if no member knows an ordinary type with that name (consistent.go). The
// requesting node proposes both versions. If it crashes in between, the leader proposes the second.
//
// # Reading the code
//
// Start at [Bootstrapper.Run] and [Reconfigurer.Run]. These two types do the I/O. The rules are in
// plain values and functions that use no clock, disk or network:
//
//	bootstrap_state.go, candidates.go   discovery, and the handling of hellos
//	agreement.go                        proposals and promises for the initial ring
//	next_ring.go, progress.go           the ring that follows from the result of a poll
//	acceptor.go                         a member's vote in the Paxos decision
//	joiner.go                           the admission of new members
package membership
