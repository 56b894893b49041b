package props

import "bytes"

// IsZoned reports whether q is LocalMajority or EachMajority.
func (q Quorum) IsZoned() bool { return q == LocalMajority || q == EachMajority }

// EffectiveRW returns the quorum of a delete that has no quorum of its own. The default rw=quorum follows a w with zones,
// so that deletes wait for the same zones as other writes.
func (p Properties) EffectiveRW() Quorum {
	if p.RW == Majority && p.W.IsZoned() {
		return p.W
	}
	return p.RW
}

// SetsZonedQuorum returns the name of a property that c would change to local_quorum or each_quorum in s, or "".
func (c Change) SetsZonedQuorum(s *Set) string {
	for _, name := range []string{"r", "w", "rw", dwName} {
		value := c.values[name]
		if q, _ := ParseQuorum(unquote(value)); q.IsZoned() && !bytes.Equal(value, s.JSON(c.key.typ, c.key.bucket)[name]) {
			return name
		}
	}
	return ""
}
