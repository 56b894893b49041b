// Package reap permanently removes the records of deleted keys and of keys whose values have
// expired.
//
// A tombstone keeps an older copy of a value from being resurrected. It is therefore removed only
// with proof that no such copy exists: not on an owner, in a hint, in a misplaced record, in the
// memory of a request, or in a socket buffer. The proof does not depend on clocks.
// docs/design/deletion.md#reaping-rounds gives the reasons.
//
// # Reaping rounds
//
// The first owner of a partition leads its rounds. If any member objects or does not respond, the
// round is aborted and retried later. Each round has a number, its reap epoch. In a cluster of more
// than ten members, the leaders take turns.
//
//	step      participants   action
//	roll      all members    report their clocks; the leader selects records that are due by all of them
//	verify    the owners     confirm that they have identical records
//	look      all members    confirm that they have no misplaced records, and count their hints
//	drain     all members    wait for their operations in flight, and flush their connections
//	promise   all members    confirm that no hint or misplaced record has moved since; store the epoch
//	hints     hint holders   report the records that they have hints for, which are then kept
//	note      all members    save the epoch for each reaped partition, outside the store
//	confirm   all members    confirm that they have not restarted
//	drop      the owners     delete each record, unless it has changed
//
// If an owner misses the last step, anti-entropy can only spread the tombstone again, and never a
// value.
//
// # Freeing expired values
//
// A record may have to stay for a day, so that retries are recognized. If its values have expired,
// it takes part in a round all the same, but the owners replace the values with tombstones instead
// of dropping the record. A bucket drop frees expired values in the same way, and needs no round.
//
// # Stale stores
//
// The proof does not cover a copy of a data directory that is restored later. Nodes therefore
// exchange their latest reap epoch when they connect. A store with a lower epoch is stale, and its
// node passes on no objects until it has revalidated its records against the other owners.
// Corruption that may expose older versions of records makes a store stale too.
//
// An epoch is valid only together with the ring of the node that announces it. A copy from before a
// membership change may have reaped on its own, so the other members ignore its epoch, and the copy
// discards all its epochs before it installs the current ring ([Epochs.Rewind]).
//
// # Buckets with a ttl
//
// If every value ever written to a bucket expires, a resurrected value has expired too and stays
// invisible. Each owner drops such records without a round, one day after every value that they may
// have replaced has expired. It uses a time that other members' clocks confirm (package clocks).
//
// # Where to read
//
// Start with round.go.
//
//	rules.go                      when a record may be reaped
//	counts.go, candidates.go      how many such records exist, and which are due first
//	find.go, search.go            which partitions are searched, and how
//	round.go, serve.go, hints.go  the leader's and the members' sides of a round
//	register.go                   the additional rules for linearizable keys
//	free_rules.go, free.go        when and how expired values are freed
//	bucketdrop*.go                how a bucket drop finds expired values
//	wire.go                       the messages
//	epochs.go, epochs_fetch.go    reap epochs, and how a node gets the epochs that it has missed
//	buckets.go                    in which buckets the rounds have reaped
//	revalidate.go                 how a node revalidates a stale store
//	reaper.go, status.go          the main loop, and the status for operators
package reap
