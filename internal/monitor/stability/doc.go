// Package stability counts the recent crashes of a node, and the recent flaps and restarts of the
// other members. Each such outage is too short for the alerts about nodes that are down.
//
//   - A node counts its own crashes, because only its data directory shows for certain whether the
//     previous process shut down cleanly. The times are kept in a file, so they survive the next crash.
//   - A node counts the flaps of its connection to each member. The transport tells a flap from a
//     restart by the incarnation in the member's handshake.
//   - A node also counts the restarts of each member, whether or not they were graceful. They stand
//     in for the crashes of a member that is down, or whose version does not count its crashes.
//
// Package health turns the counts of all members into warnings.
package stability
