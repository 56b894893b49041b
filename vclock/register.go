package vclock

import (
	"cmp"
	"hash/crc32"
)

// The object of a linearizable key (a register) has one clock entry and one sibling, whose counter is a Paxos ballot. Unlike
// an ordinary dot, a ballot does not name the process that has assigned it. A node that starts on an old copy of its data
// directory can therefore use a ballot a second time, for another state. Digest and Merge treat registers specially, so that
// anti-entropy finds two such states and all replicas keep the same one.

// ballotActor must equal the actor of the same name in package register.
var ballotActor = Actor{Run: 1, Epoch: 1 << 49}

func (o Object) isRegister() bool {
	return len(o.Clock) == 1 && o.Clock[0].Actor == ballotActor && len(o.Siblings) == 1
}

// checksum returns a checksum of the sibling's content.
func (s Sibling) checksum() uint32 {
	sum := crc32.Checksum(s.Value, castagnoli)
	s.Value = nil // Avoid a copy of the value, which may be large.
	return crc32.Update(sum, castagnoli, s.appendContent(make([]byte, 0, s.encodedSize(nil))))
}

// mergeSameBallot is Merge for two registers with the same ballot. It keeps the state that was written later.
func mergeSameBallot(a, b Object) (m Object, changed bool) {
	s, t := &a.Siblings[0], &b.Siblings[0]
	if cmp.Or(cmp.Compare(s.Time, t.Time), s.compare(t)) < 0 {
		return b, true
	}
	return a, false
}
