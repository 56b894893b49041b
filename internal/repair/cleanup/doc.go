// Package cleanup hands records that this node does not own to their owners. Such strays are left
// after a change of the ring, after a change of a bucket's n_val, or by a late merge (DeCandia et
// al., "Dynamo", SOSP 2007, §4.9).
//
// A [Handover] asks every few seconds which partitions have strays ([Config.Found]). It reads such a
// partition page by page, compares it with each owner ([Config.Has]) and sends what the owner lacks.
// A record that every owner has durably is deleted here.
//
// # Promises
//
//   - A record is deleted only after every owner had it or acknowledged it in the same pass, and only
//     if it has not changed since. It has no other way out: no age, no number of failures.
//   - Nothing is deleted while owners change, or unless all members agree on who the owners are, and
//     no owner may lack data of the partition ([Config.Agree]). The owners get the records before that.
//   - Nobody waits for a member that an operator gave up.
//   - An owner that is away, or a record that cannot be sent, does not hold up the others.
//
// Reads do not look at strays. From the moment at which the cluster agrees on other owners until
// these have the record, which takes some seconds, a read may miss it or return an old value.
//
// New starts nothing. Run does everything on its own goroutine; Status may be called at any time.
package cleanup
