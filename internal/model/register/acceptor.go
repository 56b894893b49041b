package register

import (
	"time"

	"cartwheel/vclock"
)

// Replica is what one owner knows about one key.
type Replica struct {
	Ballot   Ballot // of the stored state, or 0 if there is none
	Promised uint64 // the highest round that the owner has promised for this key
	// Holder says that this process has won the round of Ballot, and that the stored state is its latest proposal. It
	// may then make another proposal without a prepare. A restart clears Holder, because the process may have sent a
	// proposal that its disk has lost.
	Holder bool
}

// IsClean reports whether the replica's state counts as a vote for its ballot.
func (r Replica) IsClean() bool { return r.Ballot == 0 || r.Promised == r.Ballot.Round() }

// Acceptor holds the promises of one store that do not belong to a single record. A change of the Acceptor must be
// durable no later than the change of the Replica that the same call returns.
//
// The numbers apply to all partitions of the store. That is safe because an additional promise only makes a proposer
// prepare again.
type Acceptor struct {
	Floor   uint64 // a promise for every key
	Dropped uint64 // the promise for the keys without a record
	Highest uint64 // the highest of all promises that the store has made
}

// Missing returns the replica of a key without a record.
func (a *Acceptor) Missing() Replica { return Replica{Promised: a.Dropped} }

// PromiseFor returns the round that a prepare for the replica's key has to exceed.
func (a *Acceptor) PromiseFor(r Replica) uint64 { return max(r.Promised, a.Floor) }

// Prepare promises a round if it is above all earlier promises for the key. A recovering owner must not call it.
func (a *Acceptor) Prepare(r Replica, round uint64) (after Replica, promised bool) {
	if round <= a.PromiseFor(r) {
		return r, false
	}
	a.Highest = max(a.Highest, round)
	return Replica{Ballot: r.Ballot, Promised: round}, true
}

// Accept handles a state with ballot b, whether it comes from its proposer or from repair. The owner stores every state
// that is higher than its own, but is clean afterwards only if it had promised no later round.
//
// A recovering owner may have forgotten such a promise, so it is never clean with a state that arrives during the recovery.
func (a *Acceptor) Accept(r Replica, b Ballot, recovering bool) (after Replica, stored bool) {
	if b <= r.Ballot {
		return r, false
	}
	after = Replica{Ballot: b, Promised: max(a.PromiseFor(r), b.Round())}
	if recovering {
		after.Promised = max(after.Promised, b.Round()+1)
	}
	a.Highest = max(a.Highest, after.Promised)
	return after, true
}

// VotesFor reports whether the replica is a vote for b, provided that its owner is not recovering.
func (r Replica) VotesFor(b Ballot) bool { return r.Ballot == b && r.IsClean() }

// Propose accepts a proposal at the proposer's own store. The proposal may be sent to the other owners only if ok is true.
// A proposer that has skipped the prepare passes the ballot of the state on which it has built as held, and otherwise 0.
func (a *Acceptor) Propose(r Replica, b, held Ballot) (after Replica, ok bool) {
	if held != 0 && (!r.Holder || r.Ballot != held) || b <= r.Ballot || b.Round() < a.PromiseFor(r) {
		return r, false
	}
	after, _ = a.Accept(r, b, false)
	after.Holder = true
	return after, true
}

// CanSkipPrepare reports whether the owner may propose the successor of its own state without a prepare.
func (a *Acceptor) CanSkipPrepare(r Replica) bool {
	return r.Holder && r.IsClean() && r.Ballot.Round() >= a.Floor && r.Ballot&maxSequence < maxSequence-MaxWrites-1
}

// Drop keeps the promise of a record that is about to be deleted. Otherwise its round could be promised again, and the
// versions of the key would start over.
func (a *Acceptor) Drop(r Replica) { a.Dropped = max(a.Dropped, r.Promised) }

// RaiseFloor promises a round for every key.
func (a *Acceptor) RaiseFloor(round uint64) {
	a.Floor = max(a.Floor, round)
	a.Highest = max(a.Highest, round)
}

// floorEpoch is the time at which NextFloor starts to count. It keeps versions below 2^53 for centuries.
var floorEpoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// maxTimeRound limits the effect of a clock that is far ahead.
const maxTimeRound = 1 << 32

// NextFloor returns the floor that is above the round highest. It is also at least the number of seconds since 2026. The
// time is not needed for safety. It keeps versions rising where no promise has survived, as on a single node that has lost
// its disk.
func NextFloor(highest uint64, now time.Time) uint64 {
	return max(highest+1, uint64(min(max(now.Unix()-floorEpoch.Unix(), 0), maxTimeRound)))
}

// A record keeps the Replica of a register in its local actor, which a register does not otherwise need. The actor's
// epoch is the promised round plus 1. Its run is that of the holder, or noHolder.
const noHolder = ^uint64(0)

// ReplicaOf returns the replica that a record represents in the process with the given run id. The record must be a
// register or missing.
func (a *Acceptor) ReplicaOf(record vclock.Record, run uint64) Replica {
	if record.Object.Missing() {
		return a.Missing()
	}
	return Replica{Ballot: BallotOf(record.Object), Promised: max(record.Actor.Epoch, 1) - 1, Holder: record.Actor.Run == run}
}

// Record is the inverse of [Acceptor.ReplicaOf]. o is the state with the replica's ballot, or is missing.
func (r Replica) Record(o vclock.Object, run uint64) vclock.Record {
	if !r.Holder {
		run = noHolder
	}
	if o.Missing() {
		o = Placeholder()
	}
	return vclock.Record{Actor: vclock.Actor{Run: run, Epoch: r.Promised + 1}, Object: o}
}

// WithoutHolder returns the record of a register with its promise, but without a holder.
func WithoutHolder(record vclock.Record) vclock.Record {
	record.Actor.Run = noHolder
	return record
}
