package hintedhandoff

import (
	"slices"

	"cartwheel/internal/cluster"
)

// targets returns the members, as indices, that a hint of owner goes to: the owner if it still owns
// the key, else all owners. The slice is the caller's.
//
//	the hint's owner                    the hint goes to
//	still owns the key                  the owner
//	is a member, but not of this key    all owners of the key
//	has left the ring, or is dead       all owners of the key that are not dead
//
// While owners change, these are the present and the next ones.
func targets(v *cluster.View, owner string, partition uint16, n int) []int {
	members := v.Ring.Members()
	if i, ok := v.Ring.Index(owner); ok && !members[i].Dead && v.Ring.Owns(i, partition, n) {
		return []int{i}
	}
	return slices.Clone(v.Ring.Holders(partition, n))
}

// safeWith reports whether a hint of owner may go once these members have it. If all owners were given up, there are none,
// or only next owners. A cancelled change sends those away that were joining, with all that they have. A hint for a next
// owner itself may go: its write has met its level among the present owners too.
func safeWith(v *cluster.View, members []int, owner string, partition uint16, n int) bool {
	return slices.ContainsFunc(members, func(m int) bool { return v.UUID(m) == owner || !v.Ring.Gains(m, partition, n) })
}

// usable reports whether a member can be reached now. It is false for a uuid that is no member.
func usable(v *cluster.View, uuid string) bool {
	i, ok := v.Ring.Index(uuid)
	return ok && v.Usable(i)
}

// worthwhile reports whether a pass could deliver anything. It could
//
//   - if no pass has seen all of the owner's hints under this ring;
//   - if a member is alive again that some of them wait for;
//   - if there are more hints than the last pass left behind, and their owner is not known to be
//     away. Hints for an absent owner grow with every write, and reading them again and again would
//     find nothing to send.
func worthwhile(o *owner, count int64, v *cluster.View) bool {
	reachable := func(uuid string) bool { return usable(v, uuid) }
	if o.seen != v.Ring.Version() || slices.ContainsFunc(o.waiting, reachable) {
		return true
	}
	// Hints behind the cursor have not been looked at yet.
	more := count > o.left || o.cursor != position{}
	return more && (len(o.waiting) == 0 || reachable(o.uuid))
}
