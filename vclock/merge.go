package vclock

// hasSeen reports whether o has already replaced s, which must not be one of o's siblings. That is
// the case if o's clock covers the dot of s, or shows that the same request was replaced under
// another dot.
func (o Object) hasSeen(s *Sibling) bool { return o.Clock.Covers(s.Dot) || o.Replaced(s.RequestID) }

// Merge combines two replicas of one key. A sibling survives if both replicas have its dot, or if
// the other replica has not seen it. The clocks are joined. Two siblings with the same dot but
// different content, which indicates corruption, are both kept and are counted by
// [Object.Conflicts].
//
// Merge is commutative, associative and idempotent. changed reports whether m differs from a. The
// result may share memory with both arguments.
//
// Associativity has two exceptions. If a request was replaced and its marker is missing, the order
// of the merges decides whether a copy of that request under another dot stays (docs/design/causality.md#other-ways-to-merge-two-copies).
// If corruption has given two requests one dot, and one of them was replaced, the order also decides which of their copies stay.
//
// A sibling of a is treated as follows:
//
//	in b   seen by b   result
//	yes                kept
//	no     no          kept, because the write has not reached b yet
//	no     yes         dropped, because b has replaced it
//
// For example, a is {A:2} with A2 "milk", and b is {A:2, B:1} with B1 "bread". b has seen A2 and no
// longer has it, so "bread" replaced "milk". The result is b.
func Merge(a, b Object) (m Object, changed bool) {
	clock := a.Clock.Join(b.Clock).trimMarkers()
	changed = len(clock) != len(a.Clock) || !clock.Equal(a.Clock)
	if len(b.Siblings) == 0 && len(a.Siblings) == 0 {
		return Object{Clock: clock}, changed
	}
	out := make([]Sibling, 0, len(a.Siblings)+len(b.Siblings))
	// Both lists are sorted by dot, so one pass visits every dot once, as in a merge sort.
	as, bs := a.Siblings, b.Siblings
	for len(as) > 0 || len(bs) > 0 {
		switch {
		case len(bs) == 0 || len(as) > 0 && as[0].Dot.Compare(bs[0].Dot) < 0:
			// The dot is only in a. Siblings that share a dot are kept or dropped together.
			if !b.hasSeen(&as[0]) {
				out = append(out, as[0])
			} else {
				changed = true
			}
			as = as[1:]
		case len(as) == 0 || bs[0].Dot.Compare(as[0].Dot) < 0:
			// The dot is only in b.
			if !a.hasSeen(&bs[0]) {
				out = append(out, bs[0])
				changed = true
			}
			bs = bs[1:]
		default:
			// The dot is in both. The two siblings are equal, unless data was corrupted or a dot
			// was used twice.
			n := len(out)
			out, as, bs = mergeDot(out, as, bs)
			// The result differs from a if b contributed another sibling with this dot.
			if len(out)-n != countWithDot(a.Siblings, out[n].Dot) {
				changed = true
			}
		}
	}
	if !changed {
		return a, false
	}
	return Object{Clock: clock, Siblings: out}, true
}

// mergeDot appends to out the union of the leading siblings of as and bs that share a dot, and
// returns the rest of both lists. Both lists must start with the same dot.
func mergeDot(out, as, bs []Sibling) (o, restA, restB []Sibling) {
	// Siblings with the same dot are sorted by content, so this is another merge of sorted lists.
	d := as[0].Dot
	for {
		inA := len(as) > 0 && as[0].Dot == d
		inB := len(bs) > 0 && bs[0].Dot == d
		switch {
		case inA && inB:
			c := as[0].compare(&bs[0])
			if c <= 0 {
				out, as = append(out, as[0]), as[1:]
			} else {
				out = append(out, bs[0])
			}
			// Equal siblings are consumed from both lists, and appended only once.
			if c >= 0 {
				bs = bs[1:]
			}
		case inA:
			out, as = append(out, as[0]), as[1:]
		case inB:
			out, bs = append(out, bs[0]), bs[1:]
		default:
			return out, as, bs
		}
	}
}

// countWithDot returns how many siblings have the dot d. More than one indicates corruption.
func countWithDot(s []Sibling, d Dot) int {
	n := 0
	for i := range s {
		if s[i].Dot == d {
			n++
		}
	}
	return n
}
