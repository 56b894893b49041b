// Package cleanup transfers misplaced records to their owners, and then deletes them locally. A
// record is misplaced if this node stores it but does not own its key. That happens after a ring
// change, after a change of a bucket's n_val, or when a merge arrives late (DeCandia et al.,
// "Dynamo", SOSP 2007, §4.9).
//
// Every few seconds, a [Cleaner] checks which partitions have misplaced records
// ([Config.Misplaced]). It reads each such partition page by page, asks every owner which records
// it already has ([Config.HasVersions]), and sends the others. A record that all owners have stored
// durably is deleted. Start reading at cleaner.go, and continue with pass.go.
//
// # Guarantees
//
//   - A readable record is deleted only if every owner has confirmed or acknowledged it in the same
//     pass, and it has not changed since. Neither age nor repeated failures cause its deletion.
//   - Nothing is deleted during a membership change, or unless all members agree on the owners and
//     no owner is recovering the partition ([Config.ConfirmOwners]). The owners receive the records
//     even before that.
//   - Force-removed members are not waited for.
//   - An owner that is down, or a record that cannot be sent, does not delay the transfer of the
//     others.
//
// Reads do not consult misplaced records. For the few seconds between a change of the owners and
// the transfer of a record, a read may miss the record or return an old value.
//
// New starts no goroutines, and Run does all the work on its caller's goroutine. Status may be
// called at any time.
package cleanup
