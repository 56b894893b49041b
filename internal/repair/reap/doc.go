// Package reap removes the records of keys that have ended: deleted ones, and those whose values have expired.
//
// A tombstone is what keeps an older copy of a value from coming back. So it goes only with proof that there is no such
// copy: not at an owner, not in a hint or a stray, not in the memory of a request, not in a socket. No clock is part of
// that proof. docs/decisions/0029 has the reasons.
//
// # A round
//
// The first owner of a partition leads its rounds. Any objection or silence ends a round, and a later one begins anew.
//
//	step      who           says or does
//	roll      all members   their clocks; the leader then finds records that have ended by all of them
//	vouch     the owners    "I have this very object"
//	look      all members   "I keep no stray", and how many hints they have
//	drain     all members   wait for all that they had begun, and flush their connections
//	promise   all members   "still none, and none has passed through"; store the round's number among their records
//	hints     hint holders  which of the records they have hints for; these stay (hinted.go)
//	note      all members   store which partitions are reaped under that number
//	confirm   all members   "I am still the same process"
//	drop      the owners    delete each record, unless it has changed
//
// An owner that misses the last step hands the tombstone back to the others, never a value.
//
// # Directories from the past
//
// The proof does not cover a copy of a data directory that is put back later. Nodes tell each other their latest reap
// number when they connect. A store with a lower one is outdated: its node gives nothing away until it has sifted its
// records. Damage that may uncover older versions of records counts alike.
//
// A number is valid only together with the ring of the node that announces it. A copy from before a
// membership change may have reaped on its own, so the other members ignore its number, and the copy
// discards all its numbers before it installs the current ring ([Ledger.Rewind]).
//
// # Buckets with a ttl
//
// Where every value ever written expires, an older copy that comes back is hidden anyway. Each owner drops such records
// alone, a day after all that they may have replaced has expired.
//
// # Where to read
//
//	rules.go              when a record has ended
//	census.go, find.go    how many there are, and where
//	round.go, serve.go    the two sides of a round; wire.go: its messages
//	ledger.go, fetch.go   reap numbers, and how a node gets the numbers that it has missed
//	sift.go               how an outdated node revalidates its records
//	reaper.go, status.go  the loop, and what operators are told
package reap
