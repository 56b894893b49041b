package vclock

import (
	"bytes"
	"cmp"
	"slices"
)

// In a last-write-wins bucket, a put replaces everything that its replica has. If two requests are
// each applied by two nodes in opposite order, for example on both sides of a network partition,
// then each request overwrites the other:
//
//	n1 applies X, then Y   Y, and a marker that X was replaced
//	n2 applies Y, then X   X, and a marker that Y was replaced
//	Merge of the two       no value
//
// No merge that is commutative, associative and idempotent can keep a value here. A replica that
// merges such objects therefore writes the later value again under a new dot (MergeOrMint). Callers
// that cannot assign dots keep the later value under its old dot (MergeOrLater).

// isMutualOverwrite reports whether a and b have replaced each other's values: both have siblings,
// but their merge m has none.
func isMutualOverwrite(a, b, m Object) bool {
	return len(m.Siblings) == 0 && len(a.Siblings) > 0 && len(b.Siblings) > 0
}

// hasLaterWinner reports whether the last-write-wins value of a is later than that of b. Equal
// times are ordered by request id before the dot, because a value keeps its request id when it gets
// a new dot. Any value is later than none.
func hasLaterWinner(a, b Object) bool {
	s, _ := a.Winner()
	t, _ := b.Winner()
	return cmp.Or(cmp.Compare(s.Time, t.Time), bytes.Compare(s.RequestID[:], t.RequestID[:]), s.Dot.Compare(t.Dot)) > 0
}

// withoutCovered returns o without the siblings whose dots c covers.
func (o Object) withoutCovered(c Clock) Object {
	o.Siblings = slices.DeleteFunc(slices.Clone(o.Siblings), func(s Sibling) bool { return c.Covers(s.Dot) })
	return o
}

// MergeOrLater is like [Merge], but keeps the later write if the two objects have replaced each
// other's values. It is for callers that cannot assign dots, such as the coordinator of a read. The
// clocks are still joined, so that a third replica cannot resurrect a replaced value.
func MergeOrLater(a, b Object) (m Object, changed bool) {
	if m, changed = Merge(a, b); !isMutualOverwrite(a, b, m) {
		return m, changed
	}
	// Prefer values whose dots the other clock does not cover. A value with a covered dot is the
	// last resort: if it has no request id, a new dot would hide it from the write that replaced
	// it.
	x, y := a.withoutCovered(b.Clock), b.withoutCovered(a.Clock)
	if len(x.Siblings)+len(y.Siblings) == 0 {
		x, y = a, b
	}
	if m.Siblings = y.Siblings; hasLaterWinner(x, y) {
		m.Siblings = x.Siblings
	}
	return m, !m.Equal(a)
}

// MergeOrMint is like [Record.Merge], but if the two objects have replaced each other's values, it
// writes the later value again under a new dot. The value keeps its time and request id, so it
// still counts as the same write. Replicas use it to merge the objects that they receive.
func (r Record) MergeOrMint(o Object, ids *Actors) (m Record, changed bool) {
	if m, changed = r.Merge(o); !isMutualOverwrite(r.Object, o, m.Object) {
		return m, changed
	}
	later, _ := MergeOrLater(r.Object, o)
	s, _ := later.Winner()
	return m.Put(s.asWrite(), ids), true
}

// asWrite returns a Write that stores the content of s under a new dot. The write has no context,
// so it replaces nothing.
func (s *Sibling) asWrite() Write {
	return Write{
		RequestID: s.RequestID, Time: s.Time, Expiry: s.Expiry, Deleted: s.Deleted,
		ContentType: s.ContentType, Meta: s.Meta, Value: s.Value,
	}
}
