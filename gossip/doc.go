// Package gossip detects which members are up, and spreads cluster metadata such as the ring and
// the bucket properties (Dynamo §4.8).
//
// # Failure detection
//
// A [Gossip] runs hashicorp/memberlist, which implements SWIM with the Lifeguard extensions.
// Liveness is separate from membership: the ring defines the members, and memberlist only reports
// which of them respond. This package never changes the ring.
//
// Nodes are identified by UUID, and announce their names and addresses as metadata. The cluster's
// UUID is memberlist's label, so two clusters that meet on reused addresses never mix.
//
// memberlist alone does not recover from a network partition that lasts longer than it remembers
// dead nodes, and it rejects a member whose address has changed. A Gossip therefore keeps trying to
// rejoin every member that is down, at the addresses that are saved on disk and at those that other
// members report.
//
// With the default intervals and a small cluster:
//
//   - A failed node is reported as down within about ten seconds.
//   - After a network partition of any length, the members find each other within a few rejoin
//     rounds. A round starts every five seconds, or later while many members are down.
//   - A member that returns at a new address is accepted soon after the old address is found dead.
//
// [Gossip.Peers] returns an immutable snapshot, which may lag behind reality by these delays.
//
// # Documents
//
// A [Document] is a small piece of replicated state that can be merged. [Gossip.Broadcast] pushes a
// change to all live members. Each node also announces a digest of each document, and a node that
// sees an unknown digest fetches the whole document and merges it. Documents therefore converge on
// all nodes that can reach each other, directly or through other nodes.
//
// # Goroutines
//
// Start reading at [Gossip.Start], which starts the loops in loops.go. Close waits for those loops,
// but not for memberlist's own goroutines. These exit within seconds, and use only the Wire and the
// Logger of the Config.
package gossip
