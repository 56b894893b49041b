package register

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"time"

	"cartwheel/internal/base/wire"
	"cartwheel/vclock"
)

// MaxWrites limits the puts and deletes in one proposal. It is well below the size of the request table, so that a
// proposal which has to be repeated still finds all of its requests there.
const MaxWrites = 32

// Kind is the kind of a request. The numbers are part of the protocol between nodes.
type Kind uint8

const (
	Get Kind = iota
	Put
	Delete
)

// Condition compares the current version of a key with a list.
//
//	header                   Negated   Versions
//	If-Match: *              false     nil
//	If-Match: "7", "9"       false     7, 9
//	If-None-Match: *         true      nil
//	If-None-Match: "7"       true      7
//
// No value has the version 0, so a tag that is not a version can be represented by 0.
type Condition struct {
	Negated  bool
	Versions []uint64 // empty means any value
}

// holdsFor evaluates the condition for a current version, which is 0 if the key has no value.
func (c Condition) holdsFor(version uint64) bool {
	return c.Negated != (version != 0 && (len(c.Versions) == 0 || slices.Contains(c.Versions, version)))
}

func (c Condition) requiresOneVersion() bool { return !c.Negated && len(c.Versions) == 1 }

// MaxConditions limits the conditions of a request.
const MaxConditions = 8

// Request is one attempt of a client's request. A Get uses only Kind.
type Request struct {
	Kind       Kind
	Value      Value // for a Put; only a restore sets Value.Time, also in a Delete
	Conditions []Condition
	ID         vclock.RequestID // the same in all attempts, and not zero

	// Stamp is the time at which a node received the request from the client, in Unix milliseconds. All attempts that
	// this node makes have the same stamp.
	Stamp int64
	// Since is 0 unless the request is known to be a retry. It is then the earliest stamp that an earlier attempt may have.
	// It equals Stamp only if the client has sent the request once, and the receiving node has repeated it.
	Since int64
	// MayBeRepeated says that other attempts may exist. It is set for a known retry, and also if the client has supplied a
	// request id without saying which attempt this is.
	MayBeRepeated bool
	// Proposed says that the proposer has already included this attempt in a proposal, which may yet be chosen.
	Proposed bool
}

// isRestore reports whether the request writes a state from a backup. A client's value has no time until it is proposed.
func (r *Request) isRestore() bool { return r.Value.Time != 0 }

// Outcome is what happened to a request. The numbers are part of the protocol and of the stored format.
type Outcome uint8

const (
	Read      Outcome = iota // a Get
	Applied                  // a put or delete took effect, now or in an earlier attempt
	Refused                  // a condition did not hold
	NotFound                 // a delete found no value
	Forgotten                // another attempt may have been applied, but the key no longer remembers it
	Reused                   // the request id belongs to a different request
)

// Result is the response to a request.
type Result struct {
	Outcome Outcome
	// Version is the version that the write has created if the outcome is Applied. Otherwise it is the version of the
	// value that the request found, or 0 if it found none.
	Version   uint64
	Condition int    // for Refused: the index of the first condition that did not hold
	Value     *Value // for Read: the value, or nil
	// MinStamp is 0 unless the outcome is Forgotten for a first attempt that has never been proposed. That attempt has had
	// no effect, and MinStamp is the lowest stamp with which it would have been evaluated.
	MinStamp int64
}

// checksum identifies the content of a write. It leaves out the expiry, which each attempt computes from its own clock.
// It is stored in request tables, so it must not change.
func (r *Request) checksum() uint32 {
	b := wire.AppendBytes(append(make([]byte, 0, 128), byte(r.Kind)), r.Value.ContentType)
	b = wire.AppendUint(b, len(r.Value.Meta))
	for _, p := range r.Value.Meta {
		b = wire.AppendBytes(wire.AppendBytes(b, p.Name), p.Value)
	}
	b = wire.AppendUint(b, len(r.Conditions))
	for _, c := range r.Conditions {
		b = wire.AppendUint(wire.AppendBool(b, c.Negated), len(c.Versions))
		for _, version := range c.Versions {
			b = binary.AppendUvarint(b, version)
		}
	}
	return crc32.Update(crc32.Checksum(b, castagnoli), castagnoli, r.Value.Body)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// evaluate returns the result that the request has on the state. If isNew is true, the request has to be entered into the
// table, and a result with the outcome Applied still needs its version.
func (s *State) evaluate(r *Request) (result Result, isNew bool) {
	current := s.CurrentVersion()
	if r.Kind == Get {
		return Result{Outcome: Read, Version: current, Value: s.Value}, false
	}
	if e := s.table.find(r.ID); e != nil && e.checksum == r.checksum() {
		return Result{Outcome: e.outcome, Version: e.version, Condition: int(e.condition)}, false
	} else if e != nil {
		return Result{Outcome: Reused, Version: current}, false
	}
	if s.table.mayHaveForgotten(r) {
		result = Result{Outcome: Forgotten, Version: current}
		if r.Since == 0 && !r.Proposed {
			result.MinStamp = s.table.leftRetryStamp + 1
		}
		return result, false
	}
	switch i := slices.IndexFunc(r.Conditions, func(c Condition) bool { return !c.holdsFor(current) }); {
	case i >= 0:
		result = Result{Outcome: Refused, Version: current, Condition: i}
	case r.Kind == Delete && s.Value == nil:
		result = Result{Outcome: NotFound}
	default:
		return Result{Outcome: Applied}, true
	}
	if s.table.mayHaveApplied(r, s.Value) { // The request may fail only because its earlier attempt has succeeded.
		return Result{Outcome: Forgotten, Version: current}, false
	}
	// The refusal of a retry is entered too. Otherwise a delayed first attempt could succeed after the client was told that
	// the request had failed.
	return result, r.MayBeRepeated
}

// ResultWithoutChange returns the result of a request that would leave the state unchanged. If the state is chosen, the
// request then needs no proposal, so polling a held lock does not write to its key.
//
// ok is false for a request that has been proposed. That proposal may still be chosen until a later one replaces it.
func (s *State) ResultWithoutChange(r *Request, now time.Time) (result Result, ok bool) {
	if r.Proposed || s.Value != nil && s.Value.HasExpired(now) {
		return Result{}, false
	}
	result, isNew := s.evaluate(r)
	return result, !isNew
}

// Next returns the proposal that applies the requests to s in order, and the results that they have once that proposal is
// chosen. At most MaxWrites of the requests may be writes. after is the proposer's latest ballot in its round, or the
// [StartOfRound]. Each write takes the next ballot as its version, and the proposal has the last of these ballots.
func (s State) Next(after Ballot, requests []*Request, now time.Time) (State, []Result) {
	return s.next(after, requests, now, TableSize)
}

// next is Next for a request table of the given size.
func (s State) next(after Ballot, requests []*Request, now time.Time, tableSize int) (State, []Result) {
	s.Ballot, s.table.entries = after, slices.Clone(s.table.entries)
	at := max(vclock.TimeOf(now), s.changedAt)
	write := func(v *Value) {
		s.Ballot++
		s.Version, s.Value = uint64(s.Ballot), v
	}
	if s.Value != nil && s.Value.HasExpired(now) {
		write(nil)
		s.changedAt = at
	}
	results := make([]Result, len(requests))
	for i, r := range requests {
		result, isNew := s.evaluate(r)
		if isNew && result.Outcome == Applied {
			var v *Value
			if r.Kind == Put {
				v = new(r.Value)
				v.Time = at
			}
			write(v)
			result.Version = s.Version
			if r.isRestore() {
				s.table.forgetRestored(r, s.Version)
			}
		}
		if results[i] = result; isNew {
			s.table.add(r, result)
			s.changedAt = at
		}
	}
	s.table.trim(now.UnixMilli(), tableSize)
	s.Ballot = max(s.Ballot, after+1)
	return s, results
}
