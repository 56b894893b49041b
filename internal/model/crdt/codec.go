package crdt

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"cartwheel/internal/base/wire"
	"cartwheel/vclock"
)

// A state has the following layout. Integers are varints unless a size in bytes is given, and amounts are zigzag
// varints. A path, a payload and a list of increments start with their length in bytes.
//
//	state     = 0x01 flags[1] actors section{4}
//	actors    = count (run[8] epoch counter)*                 the clock, sorted by actor
//	section   = length[4] count item*                         entries, cancellations, deferred removals, ledger
//	entry     = path actor counter payload                    actor is an index into actors
//	cancelled = path actor first (last - first) amount duplicate
//	deferred  = path actor counter time
//	ledger    = age (actor<<2 | lasting<<1 | retry) behind request[8] checksum[4] increments
//	increment = path amount (counter - previous - 1)
//
// An actor that is not in the clock, but that a cancellation or deferred removal names, has the counter 0. The age of a
// ledger entry is the time between it and the previous entry, or the time itself for the first entry. behind is the
// distance between the operation's counter and the clock.
//
// The start of the value's life is the counter of a first deferred removal, which has the zero actor, the empty path and the
// time 0. To the PreviousRelease, that is a removal without effect, which its next update discards because of its age.
// Another such removal holds the entries that the ledger's operations have replaced (replaced.go).
const (
	formatState         = 1
	headerBytes         = 2
	flagIdempotencyKeys = 1 // the ledger has an operation with an idempotency key
)

// sections selects the parts of a state to decode. The clock, the cancellations and the start of the life are always decoded.
type sections uint8

const (
	valueSections  sections = 1 << iota // the entries and the deferred removals
	ledgerSections                      // the ledger
	allSections    = valueSections | ledgerSections
)

var errMalformed = errors.New("malformed state")

// actorTable lists the actors that a state names, with their counters in the clock.
type actorTable []vclock.Dot

// indexOf returns the position of an actor, or the position at which to insert it.
func (t actorTable) indexOf(a vclock.Actor) (int, bool) {
	if len(t) == 1 && t[0].Actor == a {
		return 0, true
	}
	return slices.BinarySearchFunc(t, a, func(d vclock.Dot, a vclock.Actor) int { return d.Actor.Compare(a) })
}

func (t actorTable) with(a vclock.Actor) actorTable {
	if i, found := t.indexOf(a); !found {
		return slices.Insert(slices.Clip(t), i, vclock.Dot{Actor: a})
	}
	return t
}

func (t actorTable) appendDot(b []byte, d vclock.Dot) []byte {
	i, _ := t.indexOf(d.Actor)
	return binary.AppendUvarint(wire.AppendUint(b, i), d.Counter)
}

func (s *state) encode() []byte {
	deferred := s.withReplaced()
	if s.since != 0 && len(s.entries) > 0 {
		deferred = append([]deferredRemoval{{through: vclock.Dot{Counter: min(uint64(s.since), maxCounter)}}}, deferred...)
	}

	actors := actorTable(s.clock)
	for i := range s.cancelled {
		actors = actors.with(s.cancelled[i].actor)
	}
	deferredBytes := 0
	for i := range deferred {
		actors = actors.with(deferred[i].through.Actor)
		deferredBytes += len(deferred[i].path)
	}
	size, flags := 64+deferredBytes+16*len(actors)+s.entryBytes()+2*len(s.entries)+8*len(s.cancelled), byte(0)
	for i := range s.ledger {
		if size += 18 + len(s.ledger[i].increments); s.ledger[i].lasting {
			flags = flagIdempotencyKeys
		}
	}
	b := wire.AppendUint(append(make([]byte, 0, size), formatState, flags), len(actors))
	for _, d := range actors {
		b = binary.AppendUvarint(binary.AppendUvarint(binary.BigEndian.AppendUint64(b, d.Actor.Run), d.Actor.Epoch), d.Counter)
	}
	b = appendSection(b, s.entries, func(b []byte, e *entry) []byte {
		return wire.AppendBytes(actors.appendDot(wire.AppendBytes(b, e.path), e.dot), e.payload)
	})
	b = appendSection(b, s.cancelled, func(b []byte, c *cancellation) []byte {
		b = actors.appendDot(wire.AppendBytes(b, c.path), vclock.Dot{Actor: c.actor, Counter: c.first})
		return wire.AppendBool(binary.AppendVarint(binary.AppendUvarint(b, c.last-c.first), c.amount), c.duplicate)
	})
	b = appendSection(b, deferred, func(b []byte, d *deferredRemoval) []byte {
		return binary.AppendUvarint(actors.appendDot(wire.AppendBytes(b, d.path), d.through), uint64(d.time))
	})
	var previous *ledgerEntry
	return appendSection(b, s.ledger, func(b []byte, e *ledgerEntry) []byte {
		age := e.time
		if previous != nil {
			age = previous.time - e.time
		}
		previous = e
		return actors.appendLedgerEntry(binary.AppendUvarint(b, uint64(age)), e)
	})
}

func (t actorTable) appendLedgerEntry(b []byte, e *ledgerEntry) []byte {
	i, _ := t.indexOf(e.dot.Actor)
	word := i << 2
	if e.lasting {
		word |= 2
	}
	if e.retry {
		word |= 1
	}
	b = binary.AppendUvarint(wire.AppendUint(b, word), t[i].Counter-e.dot.Counter)
	b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, e.request), e.checksum)
	return wire.AppendBytes(b, e.increments)
}

func appendSection[T any](b []byte, items []T, appendItem func([]byte, *T) []byte) []byte {
	start := len(b) + 4
	b = wire.AppendUint(append(b, 0, 0, 0, 0), len(items))
	for i := range items {
		b = appendItem(b, &items[i])
	}
	binary.BigEndian.PutUint32(b[start-4:], uint32(len(b)-start))
	return b
}

// decoder reads a state or a part of one. It must reject everything that the other functions of this package do not
// expect, because in an ordinary bucket a client can store any bytes under the content type of a data type.
type decoder struct {
	wire.Reader
	typ    Type
	actors actorTable
}

func newDecoder(b []byte) decoder { return decoder{Reader: wire.Read(b, errMalformed)} }

// maxCounter keeps the arithmetic on the counters of dots from overflowing.
const maxCounter = 1 << 62

// encodedSections are the four sections of a state, which have not been decoded yet.
type encodedSections struct{ entries, cancelled, deferred, ledger decoder }

// splitState decodes the actors of a state, and finds its sections.
func splitState(b []byte, t Type) (parts encodedSections, err error) {
	r := newDecoder(b)
	if header := r.Take(headerBytes); header == nil || header[0] != formatState || header[1] > flagIdempotencyKeys {
		r.Fail("unknown format")
	}
	actors := make(actorTable, r.Count(10))
	for i := range actors {
		actors[i] = vclock.Dot{Actor: vclock.Actor{Run: r.Uint64(), Epoch: r.Uint(math.MaxUint64)}, Counter: r.Uint(maxCounter)}
		if i > 0 && actors[i-1].Actor.Compare(actors[i].Actor) >= 0 {
			r.Fail("the actors are not sorted")
		}
	}
	for _, section := range [...]*decoder{&parts.entries, &parts.cancelled, &parts.deferred, &parts.ledger} {
		*section = decoder{wire.Read(r.Take(int(min(r.Uint32(), math.MaxInt32))), errMalformed), t, actors}
	}
	return parts, r.End()
}

// decodeState decodes the wanted sections of a state of type t. The result shares memory with b.
func decodeState(b []byte, t Type, wanted sections) (*state, error) {
	parts, err := splitState(b, t)
	if err != nil {
		return nil, err
	}
	s := &state{typ: t, clock: vclock.Clock(parts.entries.actors)}
	if len(s.clock) > 0 && s.clock[0] == (vclock.Dot{}) {
		s.clock = s.clock[1:] // This spares most states the copy below.
	}
	if outsideClock := func(d vclock.Dot) bool { return d.Counter == 0 }; slices.ContainsFunc(s.clock, outsideClock) {
		s.clock = slices.DeleteFunc(slices.Clone(s.clock), outsideClock)
	}
	var errs [4]error
	s.cancelled, errs[0] = readSection(&parts.cancelled, 6, compareCancellations, (*decoder).readCancellation)
	s.since = parts.deferred.peekLifeStart()
	if wanted&valueSections != 0 {
		s.entries, errs[1] = readSection(&parts.entries, 4, compareEntries, (*decoder).readEntry)
		s.deferred, errs[2] = readSection(&parts.deferred, 4, compareDeferred, (*decoder).readDeferred)
		if s.since != 0 && errs[2] == nil {
			s.deferred = s.deferred[1:]
		}
	}
	if wanted&ledgerSections != 0 {
		s.ledger, errs[3] = readSection(&parts.ledger, minLedgerEntryBytes, compareLedgerEntries, (*decoder).readLedgerEntry)
	}
	s.extractReplaced()
	return s, errors.Join(errs[:]...)
}

// readSection reads a sorted list whose items take at least minBytes each. read gets the previous item, or nil. The
// result has room for one more item, which is what most operations add.
func readSection[T any](r *decoder, minBytes int, compare func(a, b *T) int, read func(r *decoder, item, previous *T)) ([]T, error) {
	n := r.Count(minBytes)
	if n == 0 {
		return nil, r.End()
	}
	items := make([]T, n, n+1)
	var previous *T
	for i := 0; i < n && r.Err() == nil; i++ {
		if read(r, &items[i], previous); previous != nil && compare(previous, &items[i]) >= 0 {
			r.Fail("a list is not sorted")
		}
		previous = &items[i]
	}
	return items, r.End()
}

func (r *decoder) readInt() int64 {
	u := r.Uint(math.MaxUint64)
	return int64(u>>1) ^ -int64(u&1)
}

func (r *decoder) readPath() path {
	p := path(r.Bytes())
	if !p.isValidIn(r.typ) {
		r.Fail("bad path")
	}
	return p
}

// clockEntry returns the actor with the given index, and its counter in the clock.
func (r *decoder) clockEntry(index uint64) vclock.Dot {
	if index >= uint64(len(r.actors)) {
		r.Fail("unknown actor")
		return vclock.Dot{}
	}
	return r.actors[index]
}

// readDot reads a dot, and reports whether the clock covers it.
func (r *decoder) readDot() (d vclock.Dot, covered bool) {
	known := r.clockEntry(r.Uint(math.MaxUint64))
	if d = (vclock.Dot{Actor: known.Actor, Counter: r.Uint(maxCounter)}); d.Counter == 0 {
		r.Fail("bad dot")
	}
	return d, d.Counter <= known.Counter
}

func (r *decoder) readEntry(e, previous *entry) {
	var valid bool
	e.path = r.readPath()
	e.dot, valid = r.readDot()
	if e.payload = r.Bytes(); r.Err() != nil || !valid {
		r.Fail("the clock does not cover an entry")
		return
	}
	switch e.path.kindIn(r.typ) {
	case kindCounter:
		_, valid = decodeShare(e)
		if previous != nil && previous.dot.Actor == e.dot.Actor && bytes.Equal(previous.path, e.path) {
			r.Fail("an actor has two shares of one counter")
		}
	case kindFlag:
		valid = bytes.Equal(e.payload, []byte{0}) || bytes.Equal(e.payload, []byte{1})
	case kindRegister:
		valid = len(e.payload) >= registerTimeBytes
	case kindSketch:
		valid = isValidSketch(e.payload)
	default:
		valid = len(e.payload) == 0
	}
	if !valid {
		r.Fail("bad payload")
	}
}

func (r *decoder) readCancellation(c, _ *cancellation) {
	c.path = r.readPath()
	first, _ := r.readDot()
	c.actor, c.first, c.last = first.Actor, first.Counter, first.Counter+r.Uint(maxCounter)
	if c.amount, c.duplicate = r.readInt(), r.Bool(); c.path.kindIn(r.typ) != kindCounter {
		r.Fail("a cancellation is not for a counter")
	}
}

func (r *decoder) readDeferred(d, _ *deferredRemoval) {
	d.path = r.readPath()
	d.through, _ = r.readDot()
	d.time = int64(r.Uint(math.MaxInt64))
}

// peekLifeStart returns the start of the life from the section of the deferred removals, or 0. It reads a copy of the decoder.
func (r decoder) peekLifeStart() vclock.Time {
	if r.Count(4) == 0 {
		return 0
	}

	var first deferredRemoval
	r.readDeferred(&first, nil)
	if r.Err() != nil || len(first.path) > 0 || !first.through.Actor.IsZero() {
		return 0
	}
	return vclock.Time(first.through.Counter)
}

const minLedgerEntryBytes = 16

func (r *decoder) readLedgerEntry(e, previous *ledgerEntry) {
	if previous == nil {
		e.time = int64(r.Uint(math.MaxInt64))
	} else {
		e.time = previous.time - int64(r.Uint(uint64(previous.time)))
	}
	word := r.Uint(math.MaxUint64)
	if e.dot, e.lasting, e.retry = r.clockEntry(word>>2), word&2 != 0, word&1 != 0; e.dot.Counter == 0 {
		r.Fail("the clock does not cover an operation in the ledger")
		return
	}
	e.dot.Counter -= r.Uint(e.dot.Counter - 1)
	e.request, e.checksum, e.increments = r.Uint64(), r.Uint32(), r.Bytes()
	for list := newDecoder(e.increments); list.Len() > 0; {
		if p := list.readIncrement(e.dot).path; list.Err() != nil || !p.isValidIn(r.typ) || p.kindIn(r.typ) != kindCounter {
			r.Fail("bad increment")
			return
		}
	}
}
