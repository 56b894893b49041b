package vclock

import (
	"bytes"
	"cmp"
	"slices"
)

// Where the last write wins, a put replaces whatever its replica has. Two requests that are both minted twice can then
// cross: each replaces the other, on one side of a cut each.
//
//	n1 mints X, and Y over it     Y, and the mark that X was replaced
//	n2 mints Y, and X over it     X, and the mark that Y was replaced
//	Merge of the two              nothing
//
// No lawful merge can keep a value here. So a replica that merges crossed copies mints the later value anew, and everybody
// else hands this value on under its old dot.

// crossed reports whether both copies have siblings and their merge m has none.
func crossed(a, b, m Object) bool {
	return len(m.Siblings) == 0 && len(a.Siblings) > 0 && len(b.Siblings) > 0
}

// wroteLater reports whether a has a later winner than b. The request decides before the dot, since a value keeps its
// request when it is minted anew. Any winner is later than none.
func wroteLater(a, b Object) bool {
	s, _ := a.Winner()
	t, _ := b.Winner()
	return cmp.Or(cmp.Compare(s.Time, t.Time), bytes.Compare(s.RequestID[:], t.RequestID[:]), s.Dot.Compare(t.Dot)) > 0
}

// beyond returns o without the siblings whose dots c covers.
func (o Object) beyond(c Clock) Object {
	o.Siblings = slices.DeleteFunc(slices.Clone(o.Siblings), func(s Sibling) bool { return c.Covers(s.Dot) })
	return o
}

// MergeOrLater is [Merge] for callers that cannot mint, such as a read. Of two copies whose values have replaced each other
// it keeps the later write. The clocks join all the same, so that a third copy brings nothing back.
func MergeOrLater(a, b Object) (m Object, changed bool) {
	if m, changed = Merge(a, b); !crossed(a, b, m) {
		return m, changed
	}
	// A value that was replaced under its very dot is the last choice. If it has no request, it would escape under a new dot
	// from whatever has replaced it.
	x, y := a.beyond(b.Clock), b.beyond(a.Clock)
	if len(x.Siblings)+len(y.Siblings) == 0 {
		x, y = a, b
	}
	if m.Siblings = y.Siblings; wroteLater(x, y) {
		m.Siblings = x.Siblings
	}
	return m, !m.Equal(a)
}

// MergeOrMint is [Record.Merge] for a replica. If the values of the two copies have replaced each other, the later one stays
// under a fresh dot. It keeps its time and its request, so it is still the same write.
func (r Record) MergeOrMint(o Object, ids *Actors) (m Record, changed bool) {
	if m, changed = r.Merge(o); !crossed(r.Object, o, m.Object) {
		return m, changed
	}
	later, _ := MergeOrLater(r.Object, o)
	s, _ := later.Winner()
	return m.Put(s.write(), ids), true
}

// write returns the write that mints s anew. It has no context, and so replaces nothing.
func (s *Sibling) write() Write {
	return Write{
		RequestID: s.RequestID, Time: s.Time, Expiry: s.Expiry, Deleted: s.Deleted,
		ContentType: s.ContentType, Meta: s.Meta, Value: s.Value,
	}
}
