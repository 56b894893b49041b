package hintedhandoff

import (
	"slices"

	"cartwheel/internal/cluster"
)

// hintRecipients returns the ring indices of the members that must receive a hint that was stored
// for owner. If owner still owns the key, it is the only recipient. Otherwise the recipients are
// all owners of the key that have not been force-removed, including the next owners during a
// membership change. The caller may modify the result.
func hintRecipients(v *cluster.View, owner string, partition uint16, n int) []int {
	if i, isOwner := currentOwner(v, owner, partition, n); isOwner {
		return []int{i}
	}
	return slices.Clone(v.Ring.Holders(partition, n))
}

// currentOwner returns the ring index of the member for which a hint was stored, and whether that
// member still owns the key.
func currentOwner(v *cluster.View, owner string, partition uint16, n int) (member int, isOwner bool) {
	i, isMember := v.Ring.Index(owner)
	return i, isMember && !v.Ring.Members()[i].Dead && v.Ring.Owns(i, partition, n)
}

// mayDeleteAfterDelivery reports whether a hint for owner may be deleted once the given members
// have stored it.
//
// If all current owners were force-removed, the recipients are only next owners, or there are none.
// Cancelling the membership change would discard a joining node with all its data, so the hint must
// be kept. A hint that was stored for a next owner may still be deleted, because its write has also
// met its quorum among the current owners.
func mayDeleteAfterDelivery(v *cluster.View, members []int, owner string, partition uint16, n int) bool {
	return slices.ContainsFunc(members, func(m int) bool { return v.UUID(m) == owner || !v.Ring.Gains(m, partition, n) })
}

// isReachable reports whether the member with the given UUID is up. It returns false if the UUID is
// not in the ring.
func isReachable(v *cluster.View, uuid string) bool {
	i, ok := v.Ring.Index(uuid)
	return ok && v.Usable(i)
}

// needsPass reports whether a pass over the owner's count stored hints could deliver anything. That
// is the case if:
//
//   - no pass has scanned all of the owner's hints under the current ring;
//   - a recipient that was down has come back; or
//   - new hints have arrived since the last pass, and the owner is not known to be down. The hints
//     for a down owner grow with every write, and scanning them repeatedly would be wasted work.
func needsPass(o *ownerState, count int64, v *cluster.View) bool {
	reachable := func(uuid string) bool { return isReachable(v, uuid) }
	if o.scannedRing != v.Ring.Version() || slices.ContainsFunc(o.waiting, reachable) {
		return true
	}
	// A cursor that is not at the start means that some hints have not been scanned yet.
	more := count > o.undeliverable || o.cursor != position{}
	return more && (len(o.waiting) == 0 || reachable(o.uuid))
}
