package crdt

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"cartwheel/vclock"
)

// Replica is what [Apply] needs from the replica that applies an update.
type Replica struct {
	Actors   *vclock.Actors
	History  KeyHistory  // the zero value remembers nothing
	Time     vclock.Time // the time of the write, which must be later than those of the record's siblings
	Now      time.Time   // decides which siblings have expired
	MaxBytes int64       // the limit for the encoded state

	// IsKnownElsewhere says that another replica's History knows the request, and that the record includes that
	// replica's object.
	IsKnownElsewhere bool
}

// ShouldReadFirst reports whether the replica with the object o should catch up with the other replicas before it
// applies the update. Apart from [Update.RequiresRead], there are four reasons:
//
//   - The context is ahead of the replica, which cannot remove operations that it lacks.
//   - A drop may have freed the value, while another replica has extended its life.
//   - The update merges a sketch of low precision. Another replica may have a sketch that the merge would degrade.
//   - The update keeps an expiry time. The replica may have missed a delete, and the new value would then expire with the old one.
func (u *Update) ShouldReadFirst(o vclock.Object) bool {
	_, isCoarse := u.CoarseMerge()
	keepsExpiry := u.Expiry == 0 && !u.IsDelete() && slices.ContainsFunc(o.Siblings, willExpire)
	return isCoarse || u.RequiresRead() || u.isContextAhead(o) || hasFreedState(o) || keepsExpiry
}

// isContextAhead reports whether the update removes operations that the object lacks.
func (u *Update) isContextAhead(o vclock.Object) bool {
	return u.isLimitedByContext() && !o.Clock.Descends(u.Context.Unmarked())
}

// Apply returns the record after the update, which has one sibling besides the dormant ones. If the request has been applied
// before, Apply returns the unchanged record and false. After the caller has stored the result, it must call
// [KeyHistory.Observe].
func Apply(record vclock.Record, u *Update, r Replica) (after vclock.Record, applied bool, err error) {
	before := record.Object
	// An overloaded cluster gets many retries. Those that the history knows must not cost a join.
	if seen, ok := r.History.recall(hashRequest(u.RequestID), before.Clock); ok && seen.checksum == u.checksum {
		return record, false, nil
	}
	if u.IsDelete() {
		before = withoutCoveredForeign(before, u)
	}
	v, err := readValue(u.typ, before, r.Now, allSections)
	if err != nil {
		return record, false, err
	}
	if known, err := v.state.isRetry(u, before.Clock, r.History); known || err != nil {
		return record, false, err
	}
	if r.IsKnownElsewhere || u.isRetryOfExpired(before, r.Now) {
		return record, false, nil
	}

	existed := v.Exists()
	deleted, dormant := findDormant(u.typ, before, u.Survey, r.Now).splitDeleted(u)
	mayDiscard := len(dormant) > 0 && (!existed || isSurveyDue(before, r.Now))
	if err := u.Survey.check(mayDiscard, u.isContextAhead(before), r.Now); err != nil {
		return record, false, err
	}

	if startsLife := !existed && !u.IsDelete(); startsLife {
		if err := dormant.checkRoom(r.MaxBytes); err != nil {
			return record, false, err
		}
		v.state.since, v.storedExpiry = r.Time, 0
	}
	if setsFirstExpiry := v.storedExpiry == 0 && u.Expiry != 0 && !u.IsDelete(); setsFirstExpiry {
		v.state.since = r.Time // The update does not renew what has already expired.
	}

	expiry := cmp.Or(u.Expiry, v.storedExpiry)
	if u.IsDelete() {
		expiry = v.storedExpiry // Concurrent operations can survive a delete.
	}

	after, err = deleted.joinInto(v.state).store(record, u, r, dormant, expiry)
	if err != nil {
		return record, false, err
	}
	return after, true, nil
}

// store applies the update to s, the join of the record's value, and returns the record with the result.
func (s *state) store(record vclock.Record, u *Update, r Replica, dormant dormantStates, expiry int64) (vclock.Record, error) {
	var copies unseenCopies
	if u.isLimitedByContext() { // This comes first, because the ledger lacks the dots that the clock gains below.
		copies = s.findCopies(u.Context, s.ledger)
	}

	after := s.supersede(record, dormant, r.Time, r.Actors)
	sibling := &after.Object.Siblings[0]
	if s.clock.Covers(sibling.Dot) {
		return record, wrongTypeError(u.typ, "a state that names operations which have not happened")
	}

	sizeBefore := s.contentBytes()
	if err := dormant.deferRemovals(u, s, r.Time.Wall().UnixMilli()); err != nil {
		return record, err
	}
	if err := s.apply(u, copies, sibling.Dot, r.Time); err != nil {
		return record, err
	}

	encoded, err := s.encodeWithinLimit(r.MaxBytes, sizeBefore)
	if err != nil {
		return record, err
	}
	storeState(sibling, u.typ, encoded, len(s.entries) == 0)
	if !sibling.Deleted {
		sibling.Expiry = expiry
	}

	after.Object.Siblings = dormant.addTo(after.Object.Siblings)
	return after, nil
}

// supersede returns the record with one empty sibling for s in place of all siblings. It extends the clock of s to the
// operations that are not dormant. The caller fills in the sibling, and adds the dormant states again.
func (s *state) supersede(record vclock.Record, dormant dormantStates, t vclock.Time, actors *vclock.Actors) vclock.Record {
	// The object's clock also covers the siblings that have expired for good or were replaced by plain writes. Their entries
	// count as removed from now on.
	seen := record.Object.Clock.Unmarked()
	s.clock = s.clock.Join(dormant.clockWithout(seen, s))

	// A clock has no gaps, so the actor's next dot would cover its dormant operations.
	if s.clock.Get(record.Actor) < seen.Get(record.Actor) {
		record.Actor = vclock.Actor{}
	}
	return record.Put(vclock.Write{TakeLocal: true, Unmarked: true, Time: t}, actors)
}

// encodeWithinLimit encodes the state after an operation, unless its content has grown from sizeBefore and the state
// exceeds the limit. Concurrent operations can take a state beyond the limit, and an operation that makes it smaller must
// still succeed.
func (s *state) encodeWithinLimit(limit int64, sizeBefore int) ([]byte, error) {
	size := s.contentBytes()
	// Deferred removals share a path in memory but not in the encoding, so an oversized state is not encoded at all.
	if grown := size > sizeBefore; !grown || int64(size) <= limit {
		encoded := s.encode()
		if size = len(encoded); !grown || int64(size) <= limit {
			return encoded, nil
		}
	}
	return nil, newError(ErrTooLarge, "the %s would take at least %d bytes, which exceeds the limit of %d; nothing was changed; "+
		"split the value, or move it to a new key if restarts, network partitions, membership changes or lost replicas "+
		"have enlarged its counters (docs/develop/data-types.md#long-lived-keys)", s.typ, size, limit)
}

// withoutCoveredForeign returns o without the siblings that are not states of the update's type, as far as the delete u
// covers them. A delete is thus the way to clear a key that has a plain value.
func withoutCoveredForeign(o vclock.Object, u *Update) vclock.Object {
	o.Siblings = slices.DeleteFunc(slices.Clone(o.Siblings), func(s vclock.Sibling) bool {
		if u.HasContext && !u.Context.Covers(s.Dot) {
			return false
		}
		_, err := decodeSibling(&s, u.typ, allSections)
		return err != nil
	})
	return o
}

// isRetry reports whether the update's request has been applied to the object with this state and clock. It fails if
// the request id belongs to another operation.
func (s *state) isRetry(u *Update, clock vclock.Clock, history KeyHistory) (bool, error) {
	request := hashRequest(u.RequestID)
	if request == 0 {
		return false, nil
	}
	found, same := s.findRequest(request, u.checksum)
	if seen, ok := history.recall(request, clock); ok {
		found, same = true, same || seen.checksum == u.checksum
	}
	if found && !same {
		return false, newError(ErrReused, "the request id was already used for a different operation on this key")
	}
	return found, nil
}

// apply changes the state by the update, which has the given dot and time. After an error, the state is unusable.
func (s *state) apply(u *Update, copies unseenCopies, dot vclock.Dot, t vclock.Time) error {
	now := t.Wall().UnixMilli()
	if err := s.applyRemovals(u, copies); err != nil {
		return err
	}
	var replaced replacedList
	increments, err := s.applyWrites(u, dot, t, &replaced)
	if err != nil {
		return err
	}
	s.clock = s.clock.Join(vclock.Clock{dot})
	added := ledgerEntry{
		time: now, dot: dot, request: hashRequest(u.RequestID), checksum: u.checksum,
		retry: u.Retry, lasting: u.RequestID.IsLasting(), increments: increments,
	}
	if s.typ.replacedPrefix() != nil {
		added.replaced = replaced.encode()
	}
	s.addToLedger(added)
	s.trimReplaced()
	s.pruneCancellations(dot.Actor, now)
	return nil
}

// applyWrites merges the update's writes into the entries in one pass. It returns the encoded increments for the ledger.
func (s *state) applyWrites(u *Update, dot vclock.Dot, t vclock.Time, replaced *replacedList) (increments []byte, err error) {
	rest, entries := s.entries, make([]entry, 0, len(s.entries)+len(u.writes))
	for i := range u.writes {
		w := &u.writes[i]
		if w.retracted && !u.HasContext {
			continue
		}
		start, _ := slices.BinarySearchFunc(rest, w.path, func(e entry, p path) int { return bytes.Compare(e.path, p) })
		end := start
		for end < len(rest) && bytes.Equal(rest[end].path, w.path) {
			end++
		}
		old := rest[start:end]
		entries, rest = append(entries, rest[:start]...), rest[end:]
		written := len(entries)
		kind := w.path.kindIn(s.typ)
		if kind != kindCounter && kind != kindSketch {
			replaced.add(old, dot)
		}
		switch kind {
		case kindCounter:
			var n increment
			if entries, n, err = s.incrementShares(entries, old, w.path, dot, w.amount); err != nil {
				return nil, err
			}
			increments = n.appendTo(increments, dot)
		case kindFlag:
			entries = appendFlag(entries, old, w, dot)
		case kindRegister:
			entries = append(entries, entry{w.path, dot, append(binary.BigEndian.AppendUint64(nil, uint64(t)), w.text...)})
		case kindSketch:
			if err := u.checkPrecision(old); err != nil {
				return nil, err
			}
			entries = append(entries, entry{w.path, dot, addToSketch(old, w, u.maxPrecision())})
		default:
			entries = append(entries, entry{path: w.path, dot: dot})
		}
		sortBy(entries[written:], compareEntries)
	}
	s.entries = append(entries, rest...)
	return increments, nil
}

// appendFlag appends the entries of a flag after the write w. A disable is also a removal, which has already run. The
// enables that it did not cover stay, so an enable wins over a concurrent disable.
func appendFlag(dst, old []entry, w *write, dot vclock.Dot) []entry {
	if w.enable {
		return append(dst, entry{w.path, dot, []byte{1}})
	}
	for _, e := range old {
		if isEnabled(e) {
			dst = append(dst, e)
		}
	}
	return append(dst, entry{w.path, dot, []byte{0}})
}

func isEnabled(flag entry) bool { return flag.payload[0] == 1 }

// entryBytes returns the approximate encoded size of the entries.
func (s *state) entryBytes() (n int) {
	for i := range s.entries {
		n += len(s.entries[i].path) + len(s.entries[i].payload) + 4
	}
	return n
}

// contentBytes returns a lower bound for the encoded size of the parts whose size a client controls: the entries, and the
// paths of the deferred removals.
func (s *state) contentBytes() int {
	n := s.entryBytes()
	for i := range s.deferred {
		n += len(s.deferred[i].path)
	}
	return n
}
