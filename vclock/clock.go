package vclock

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"slices"
)

// Actor is the identity under which a replica assigns dots. Run is a random number that identifies
// one incarnation of a process, and Epoch numbers the actors of that run, starting at 1. The zero
// Actor means none.
type Actor struct{ Run, Epoch uint64 }

// IsZero reports whether a is the zero Actor.
func (a Actor) IsZero() bool { return a == Actor{} }

// Compare orders actors by run, then epoch.
func (a Actor) Compare(b Actor) int {
	if c := cmp.Compare(a.Run, b.Run); c != 0 {
		return c
	}
	return cmp.Compare(a.Epoch, b.Epoch)
}

// Dot is the unique version of one write: the Counter-th write of Actor. Counters start at 1.
type Dot struct {
	Actor   Actor
	Counter uint64
}

// Compare orders dots by actor, then counter. The order has no causal meaning.
func (d Dot) Compare(e Dot) int {
	if c := d.Actor.Compare(e.Actor); c != 0 {
		return c
	}
	return cmp.Compare(d.Counter, e.Counter)
}

// Tag encodes the dot as a short string of letters, digits, '-' and '_'. Clients use the tag to
// identify a sibling.
func (d Dot) Tag() string {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, 28), d.Actor.Run)
	b = binary.AppendUvarint(b, d.Actor.Epoch)
	b = binary.AppendUvarint(b, d.Counter)
	return base64.RawURLEncoding.EncodeToString(b)
}

// Clock is a version vector. It has the highest counter seen for each actor, which implies all
// lower counters of that actor. It is sorted by actor, has one entry per actor, and has no zero
// counters. nil is the empty clock. Clocks are immutable by convention.
//
// In the examples of this package, A and B are actors, and A3 is the dot of A's third write. The
// clock {A:3, B:1} has seen A1, A2, A3 and B1, but not B2.
type Clock []Dot

// find returns the index of a's entry and true, or the index at which to insert it and false.
func (c Clock) find(a Actor) (int, bool) {
	// Most clocks have one to four entries, for which a scan is faster than a binary search.
	if len(c) <= 8 {
		for i := range c {
			switch o := c[i].Actor.Compare(a); {
			case o == 0:
				return i, true
			case o > 0:
				return i, false
			}
		}
		return len(c), false
	}
	return slices.BinarySearchFunc(c, a, func(d Dot, a Actor) int { return d.Actor.Compare(a) })
}

// Get returns the counter of a, or 0 if the clock has no entry for a.
func (c Clock) Get(a Actor) uint64 {
	if i, ok := c.find(a); ok {
		return c[i].Counter
	}
	return 0
}

// Covers reports whether the clock has seen d. A clock covers no dot of an actor for which it has
// no entry, because counters start at 1.
func (c Clock) Covers(d Dot) bool { return d.Counter <= c.Get(d.Actor) }

// Descends reports whether c has seen every dot that o has seen. Every clock descends itself and
// the empty clock. Request markers are ignored, because clocks drop old markers.
func (c Clock) Descends(o Clock) bool {
	for _, d := range o {
		if !d.IsMark() && !c.Covers(d) {
			return false
		}
	}
	return true
}

// coversAll reports whether c covers every entry of o. Unlike Descends it includes request markers,
// because Join must not lose them.
func (c Clock) coversAll(o Clock) bool {
	for _, d := range o {
		if !c.Covers(d) {
			return false
		}
	}
	return true
}

// Equal reports whether both clocks have the same entries.
func (c Clock) Equal(o Clock) bool { return slices.Equal(c, o) }

// Join returns the least clock that descends both c and o, which is their pointwise maximum. It
// returns c or o itself if that clock already covers the other.
func (c Clock) Join(o Clock) Clock {
	// Avoid an allocation in the common cases: a client writes with the context that it has just
	// read, or a replica receives an object that it already has.
	if c.coversAll(o) {
		return c
	}
	if o.coversAll(c) {
		return o
	}
	// Both clocks are sorted by actor, so one pass merges them. For example, {A:3, B:1} and {B:2,
	// C:1} give {A:3, B:2, C:1}.
	j := make(Clock, 0, len(c)+len(o))
	for len(c) > 0 && len(o) > 0 {
		switch a := c[0].Actor.Compare(o[0].Actor); {
		case a < 0:
			j, c = append(j, c[0]), c[1:]
		case a > 0:
			j, o = append(j, o[0]), o[1:]
		default:
			d := c[0]
			d.Counter = max(d.Counter, o[0].Counter)
			j, c, o = append(j, d), c[1:], o[1:]
		}
	}
	return append(append(j, c...), o...)
}

// withDot returns a copy of c in which the entry for d's actor is d. It must not modify c, which is
// shared with readers and with objects that are being sent to other nodes.
func (c Clock) withDot(d Dot) Clock {
	i, ok := c.find(d.Actor)
	if ok {
		n := slices.Clone(c)
		n[i].Counter = d.Counter
		return n
	}
	n := make(Clock, 0, len(c)+1)
	n = append(n, c[:i]...)
	n = append(n, d)
	return append(n, c[i:]...)
}
