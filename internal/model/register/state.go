package register

import (
	"errors"
	"slices"
	"time"

	"cartwheel/vclock"
)

// Value is the content of a key.
type Value struct {
	ContentType string
	Meta        []vclock.Pair
	Body        []byte
	Expiry      int64       // Unix milliseconds, or 0 for never
	Time        vclock.Time // when the value was written; the proposer sets it
}

// HasExpired reports whether the value's expiry time has passed. That alone decides no response: a proposer first has
// to replace the value with a tombstone, so that all clients see the same outcome.
func (v *Value) HasExpired(now time.Time) bool { return v.Expiry != 0 && v.Expiry <= now.UnixMilli() }

// State is the replicated state of a key. The zero State is a key that was never written.
type State struct {
	Ballot Ballot
	// Version is the ballot of the latest write or delete. It is lower than Ballot if later proposals have changed nothing.
	Version uint64
	Value   *Value // nil if the key has no value

	changedAt vclock.Time // when the value or the table last changed
	table     table
}

// CurrentVersion returns the version of the value, or 0 if there is no value.
func (s *State) CurrentVersion() uint64 {
	if s.Value == nil {
		return 0
	}
	return s.Version
}

// stateMetaName names the last metadata pair of a register's sibling, which holds the version and the request table.
const stateMetaName = "cartwheel:register"

// ErrMalformed is wrapped by the error for an object that is not the state of a register.
var ErrMalformed = errors.New("register: the object is not the state of a linearizable key")

// Object returns the object that stores and replicates the state, whose ballot must not be 0.
func (s *State) Object() vclock.Object {
	sibling := vclock.Sibling{Dot: vclock.Dot{Actor: ballotActor, Counter: uint64(s.Ballot)}, Deleted: true, Time: s.changedAt}
	if v := s.Value; v != nil {
		sibling.Deleted, sibling.Time, sibling.Expiry = false, v.Time, v.Expiry
		sibling.ContentType, sibling.Meta, sibling.Value = v.ContentType, v.Meta, v.Body
	}
	sibling.Meta = append(slices.Clip(sibling.Meta), vclock.Pair{Name: stateMetaName, Value: string(s.encodeHeader())})
	return vclock.Object{Clock: vclock.Clock{sibling.Dot}, Siblings: []vclock.Sibling{sibling}}
}

// StateOf is the inverse of [State.Object]. A missing object and the placeholder give the zero State. The result shares
// memory with o.
func StateOf(o vclock.Object) (State, error) { return decodeState(o, true) }

// ValueOf is like [StateOf], but is faster because it skips the request table. The result serves only for reads.
func ValueOf(o vclock.Object) (State, error) { return decodeState(o, false) }

func decodeState(o vclock.Object, withTable bool) (State, error) {
	if !o.Missing() && !Is(o) {
		return State{}, ErrMalformed
	}
	s := State{Ballot: BallotOf(o)}
	if s.Ballot == 0 {
		return s, nil
	}
	sibling := &o.Siblings[0]
	last := len(sibling.Meta) - 1
	if last < 0 || sibling.Meta[last].Name != stateMetaName {
		return State{}, ErrMalformed
	}
	if s.changedAt = sibling.Time; !sibling.Deleted {
		s.Value = &Value{
			ContentType: sibling.ContentType, Meta: sibling.Meta[:last:last], Body: sibling.Value, Expiry: sibling.Expiry, Time: sibling.Time,
		}
	}
	err := s.decodeHeader(sibling.Meta[last].Value, withTable)
	return s, err
}

// KeepUntil returns the time, in Unix milliseconds, until which a register without a live value must not be reaped,
// because its request table may still be needed to recognize a retry.
func KeepUntil(o vclock.Object) int64 {
	s, err := StateOf(o)
	if err != nil {
		return 0
	}
	return s.table.lastExpiry()
}
