// Package hintedhandoff delivers hints. A hint is an object that this node stored as a fallback for
// an owner that was unreachable (DeCandia et al., "Dynamo", SOSP 2007, §4.6).
//
// Every few seconds, and whenever it is woken, a [Handoff] checks which owners have hints on this
// node. For each owner it runs a pass, which reads the owner's hints page by page, sends each page,
// and deletes the hints that were acknowledged.
//
// A hint goes to its original owner if that node still owns the key. If the owner has left or was
// force-removed, or the partition has moved, the hint goes to all owners of the key. During a
// membership change, those are both the current and the next owners. A node that has left the ring
// still delivers the hints that it stores.
//
// This is the lifecycle of a hint for key k, whose owners are n1, n2 and n3:
//
//	k is written while n2 is down   n4 stores k as a hint for n2
//	k is written again              n4 merges the new write into the hint
//	n2 comes back                   n4 starts a pass for n2
//	n4 sends the hint               n2 merges the hint into its replica and syncs it
//	n2 acknowledges the hint        n4 asks n1 whether it has the write too, because W is 2
//	n1 confirms the write           n4 deletes the hint, unless a write has changed it
//
// # Guarantees
//
//   - A hint is deleted only after every recipient has acknowledged it as durable, and only if
//     neither the hint nor the ring has changed since it was sent. Hints never expire, and neither
//     lack of space nor repeated failures cause their deletion.
//   - A hint is kept until W owners have its write (copies.go).
//   - Hints that are in the store after a restart are delivered like any others.
//   - Failures of one owner do not delay the hints of other owners, unless W needs that owner.
//     However, each pass may wait once for its timeout, and [Config.Prepare] may wait for it until
//     [PrepareTimeout] ends, once for each page.
//   - An unreadable hint is deleted once its recipients are up, because anti-entropy can then
//     deliver the write instead. See [Config.Missed].
//
// A delivery is a merge, so hints may arrive twice and in any order.
//
// New starts no goroutines. Run owns all goroutines and waits for them. Wake, Status and Stats are
// safe for concurrent use at any time.
//
//	h := hintedhandoff.New(hintedhandoff.Config{Store: hints, Sender: sender, View: view, Merge: merge})
//	go func() { done <- h.Run(ctx) }()
//	h.Wake() // after each change of the members or the ring
package hintedhandoff
