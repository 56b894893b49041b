package register

import (
	"strconv"

	"cartwheel/vclock"
)

// Ballot is the number of a proposal: its round, followed by a sequence number of 20 bits. Rounds and
// sequence numbers start at 1, and the ballot 0 stands for a key that was never written.
type Ballot uint64

const (
	sequenceBits = 20
	maxSequence  = 1<<sequenceBits - 1

	// MaxRound is the highest round, so that every ballot is below 2^63.
	MaxRound = 1<<(63-sequenceBits) - 1
)

// StartOfRound returns the ballot that precedes the first proposal of a round.
func StartOfRound(round uint64) Ballot { return Ballot(round << sequenceBits) }

// Round returns the round of the ballot.
func (b Ballot) Round() uint64 { return uint64(b) >> sequenceBits }

// String returns the round and the sequence number, such as "2.1".
func (b Ballot) String() string {
	return strconv.FormatUint(b.Round(), 10) + "." + strconv.FormatUint(uint64(b&maxSequence), 10)
}

// ballotActor is the actor whose counter is the ballot. No process reaches its epoch. A client can put
// it into a context, but the resulting object then has a second clock entry and is no register.
var ballotActor = vclock.Actor{Run: 1, Epoch: 1 << 49}

// Is reports whether o is the state of a register, as opposed to an ordinary or missing object.
func Is(o vclock.Object) bool {
	return len(o.Clock) == 1 && o.Clock[0].Actor == ballotActor && len(o.Siblings) == 1
}

// BallotOf returns the ballot of a register's object. It is 0 for a missing object and for the placeholder.
func BallotOf(o vclock.Object) Ballot {
	if b := Ballot(o.Clock.Get(ballotActor)); b.Round() > 0 {
		return b
	}
	return 0
}

// Placeholder returns the object that an owner stores in order to keep a promise for a key without a record. It is a
// tombstone below every ballot, so it means the same as no record, and repair and reaping need no special case for it.
func Placeholder() vclock.Object {
	dot := vclock.Dot{Actor: ballotActor, Counter: 1}
	return vclock.Object{Clock: vclock.Clock{dot}, Siblings: []vclock.Sibling{{Dot: dot, Deleted: true}}}
}

// VersionClock returns the clock with which a context carries a version. The version 0, which stands for no value, gives
// the empty clock.
func VersionClock(version uint64) vclock.Clock {
	if version == 0 {
		return nil
	}
	return vclock.Clock{{Actor: ballotActor, Counter: version}}
}

// VersionOfClock is the inverse of VersionClock. ok is false for the clock of an ordinary object.
func VersionOfClock(c vclock.Clock) (version uint64, ok bool) {
	version = c.Get(ballotActor)
	return version, len(c) == 0 || len(c) == 1 && version != 0
}
