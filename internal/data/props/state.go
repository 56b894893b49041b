package props

import (
	"bytes"
	"cmp"
	"encoding/json"

	"cartwheel/vclock"
)

// stamp orders changes by hybrid logical time, and then by the uuid of the node that made the
// change. The zero stamp precedes all others.
type stamp struct {
	time vclock.Time
	node string
}

func (s stamp) compare(o stamp) int {
	return cmp.Or(cmp.Compare(s.time, o.time), cmp.Compare(s.node, o.node))
}

// register is a last-write-wins register that holds the last change of one property. A nil value
// means the default.
type register struct {
	stamp
	value json.RawMessage
}

// compare orders registers by stamp, and then by value. A node never uses a stamp twice, but a
// restored or cloned node might. The values then break the tie, so that all nodes still converge.
func (r register) compare(o register) int {
	return cmp.Or(r.stamp.compare(o.stamp), bytes.Compare(r.value, o.value))
}

// state is the replicated state of one bucket or type. It is immutable once it is part of a Set.
//
// reset is the stamp of the last reset. It erases every register that is not newer, even one that
// the resetting node had not seen. This marker (about 130 bytes) is kept forever, because a node
// that was down may still have older registers.
type state struct {
	reset stamp
	props map[string]register
}

// merge combines two states of a bucket by taking the later reset, and the later register of each
// property. It is commutative, associative and idempotent. changed reports whether the result
// differs from s. Neither input is modified, but the result may share s's map.
func (s state) merge(o state) (m state, changed bool) {
	m.reset = s.reset
	if o.reset.compare(s.reset) > 0 {
		m.reset, changed = o.reset, true
	}
	var newer []string
	for name, r := range o.props {
		old, known := s.props[name]
		if r.stamp.compare(m.reset) > 0 && (!known || r.compare(old) > 0) {
			newer = append(newer, name)
		}
	}
	if !changed && len(newer) == 0 {
		return s, false
	}
	m.props = make(map[string]register, len(s.props)+len(newer))
	for name, r := range s.props {
		if r.stamp.compare(m.reset) > 0 {
			m.props[name] = r
		}
	}
	for _, name := range newer {
		m.props[name] = o.props[name]
	}
	return m, true
}

// latestTime returns the highest timestamp of the reset and the registers.
func (s state) latestTime() vclock.Time {
	t := s.reset.time
	for _, r := range s.props {
		t = max(t, r.time)
	}
	return t
}

// countExplicit returns the number of properties that s sets to a value, as opposed to the default.
func (s state) countExplicit() int {
	n := 0
	for _, r := range s.props {
		if r.value != nil {
			n++
		}
	}
	return n
}
