package vclock

import (
	"bytes"
	"cmp"
)

// Where the last write wins, a put replaces whatever its replica has. Two requests that are both minted twice can then
// cross: each replaces the other, on one side of a cut each.
//
//	n1 mints X, and Y over it     Y, and the mark that X was replaced
//	n2 mints Y, and X over it     X, and the mark that Y was replaced
//	Merge of the two              nothing
//
// No lawful merge can keep a value here. So a replica that merges crossed copies mints the later value anew, and everybody
// else hands on the copy that has this value.

// crossed reports whether both copies have siblings and their merge m has none.
func crossed(a, b, m Object) bool {
	return len(m.Siblings) == 0 && len(a.Siblings) > 0 && len(b.Siblings) > 0
}

// wroteLater reports whether a has a later winner than b. The request decides before the dot, since a value keeps its
// request when it is minted anew.
func wroteLater(a, b Object) bool {
	s, _ := a.Winner()
	t, _ := b.Winner()
	return cmp.Or(cmp.Compare(s.Time, t.Time), bytes.Compare(s.RequestID[:], t.RequestID[:]), s.Dot.Compare(t.Dot)) > 0
}

// MergeOrLater is [Merge] for callers that cannot mint, such as a read. Of two copies whose values have replaced each other
// it returns the one with the later write.
func MergeOrLater(a, b Object) (m Object, changed bool) {
	switch m, changed = Merge(a, b); {
	case !crossed(a, b, m):
		return m, changed
	case wroteLater(a, b):
		return a, false
	}
	return b, true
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
