// Package backup implements the server side of backup and restore. [Service.Page] reads one page of
// a partition from its replicas, and [Service.Restore] merges one page into the cluster. Package
// archive defines the format of pages and files, and package backupjob drives these calls for the
// command line.
//
// A node keeps no state between pages, so a client may retry any request on any node, even after
// the ring has changed.
//
// # Guarantees
//
//   - A page keeps the law of package scan, or its header says what it may lack. The request must allow
//     that with [Query.MayMissWrites] or [Query.Partial].
//   - A restore overwrites nothing that was written since the backup. In the cluster that the backup
//     came from, it resurrects no deleted value unless [Options.Revive] is set (decide.go). That also
//     holds for a backup from the other side of a split (history.go). A partition that has lost all its
//     replicas is an exception, because it no longer knows the deletes from before that loss.
//   - A restore counts no increment twice, because it merges the states of data types (decide_typed.go).
//   - A restore writes linearizable keys by Paxos rounds, with versions above the saved ones (register.go).
//   - After a page is restored, a majority of the owners has stored it durably. Anti-entropy copies
//     it to the other owners.
//
// A [Service] is safe for concurrent use, and its goroutines do not outlive the call that started
// them.
package backup
