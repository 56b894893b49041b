package props

import (
	"bytes"
	"maps"
)

// zonedProperties names the properties that accept local_quorum and each_quorum.
var zonedProperties = [...]string{"r", "w", "rw", dwName}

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
	for _, name := range zonedProperties {
		value := c.values[name]
		if q, _ := ParseQuorum(unquote(value)); q.IsZoned() && !bytes.Equal(value, s.JSON(c.key.typ, c.key.bucket)[name]) {
			return name
		}
	}
	return ""
}

// WithoutZonedQuorums returns a copy of c that sets quorum wherever c sets local_quorum or each_quorum. replaced lists
// those properties with their values in c.
func (c Change) WithoutZonedQuorums() (_ Change, replaced []string) {
	c.values = maps.Clone(c.values)
	for _, name := range zonedProperties {
		level := unquote(c.values[name])
		if q, _ := ParseQuorum(level); q.IsZoned() {
			c.values[name] = mustMarshal("quorum")
			replaced = append(replaced, name+"="+level)
		}
	}
	return c, replaced
}
