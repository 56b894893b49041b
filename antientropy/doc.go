// Package antientropy makes the replicas of a partition equal, however they came to differ, and
// knows when they last were (DeCandia et al., "Dynamo", SOSP 2007, §4.7).
//
// # Trees
//
// A [Keeper] has one digest tree for each pair of a partition and an n_val that its keys' buckets
// have. All owners of a pair hold the same keys, so their trees can be compared. Every commit of the
// store changes one leaf ([Keeper.Update]); a scan of the store builds a tree anew (part.go, build.go).
//
// # Exchanges
//
// [Keeper.Run] compares the trees with one other owner every Config.Interval, by turns, and at once
// where a replica is known to lack something. An exchange goes down the trees, so it reads keys only
// in partitions that differ:
//
//	roots -> pause -> roots again -> branches -> leaves -> pause -> leaves again -> keys -> repair
//
// Only what differs both times goes on, since a write may be on its way to one of the sides. A key
// that differs is merged on both sides; an exchange makes no new write.
//
// # Where to read
//
//	keeper.go, plan.go           the state of a Keeper; what follows from the ring
//	tree.go, part.go, build.go   trees, and the scans that build them
//	scrub.go                     the slow round that reads all records again
//	schedule.go                  with which member to exchange next
//	exchange.go, compare.go      an exchange: what differs; repair.go, pairrepair.go: its repair
//	serve.go, answer.go          the other side of an exchange; page.go: keys on their way
//	unsure.go, dirty.go          partitions that may lack data, here or at another owner
//	copied.go, strays.go         what next owners have to get, and former ones to give up
//	wire.go, save.go             the formats of messages and of saved trees
//
// # While owners change
//
// The present and the next owners of a partition share it. A new owner gets it from the present ones in exchanges that it
// begins, each object about once. Until then the partition is unsure here. [Keeper.Copied] says when a node can be a next
// owner of all its partitions.
//
// # Promises
//
//   - A partition counts as verified with a member only if each part of it was equal on both sides
//     at some moment since the exchange began, or was repaired and is durable on both sides.
//   - An unsure partition, whose reads are refused, stays so until exchanges have brought here
//     everything that each other owner has of it, however long an owner is away.
//   - Two members compare a pair only if both own it in the same version of the ring and know the
//     same n_vals. Otherwise there is no answer, never a wrong one.
//
// Equality is that of 64-bit sums: a difference goes unseen with a chance of 2^-64. Peers are
// trusted: somebody who chooses digests could hide one.
//
// # Departures from the paper
//
//   - Trees cover fixed partitions (strategy 3 of §6.2), so a change of the ring makes none useless.
//   - A leaf is a sum over all keys that hash to it, not the hash of one key's value. So trees have
//     a fixed size, and a write costs the same however many keys there are.
//
// # Use
//
//	k, err := antientropy.New(antientropy.Config{View: view, N: levelOf, Run: store.Run(), Store: own,
//		Sender: sender, Throttle: pace, Call: call})
//	if err != nil {
//		return err
//	}
//	k.Load(saved, store.FormerRun()) // a storage.Observer calls k.Update from here on
//	err = k.Run(ctx)                 // meanwhile k.Serve answers the peers
//	k.Close()                        // then close the store, and keep k.Save()
package antientropy
