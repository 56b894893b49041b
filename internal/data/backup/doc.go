// Package backup is a node's part in backups and restores. Package archive has the files, and package job the command's part.
//
// Both go page by page, and a node remembers nothing between two pages. So each request may be repeated, at any node and
// under another ring.
//
// # Promises
//
//   - A page has each object of its range that a write quorum acknowledged before, or a later version of it, by the rule
//     of package listing: it merges the owners and the hints of all members that respond. If fewer than half of the
//     owners respond, there is an error and no page (survey.go). With [Query.Partial] there is a page that names its gap.
//   - A restore replaces nothing that was written since the backup. In the cluster of the backup it brings no deleted value
//     back, unless it is told to (decide.go).
//   - When a page is restored, a majority of the owners has it on disk. Repair takes it to the others.
//
// A [Service] is safe for concurrent use, and no goroutine of it outlives a call.
package backup
