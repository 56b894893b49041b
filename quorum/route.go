package quorum

import (
	"math"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// route holds the members that a request may contact for its key, according to one view of the
// cluster.
//
// For example, a key with n_val 3 has the preference list n2 n4 n1 n5 n3. Its owners are n2, n4 and
// n1. If an owner is down, n5 is the first fallback node and n3 the second.
type route struct {
	view *View
	// owners holds the member indices of the owners that serve reads, and fallbacks those of the
	// fallback nodes. Both slices are in preference order, are shared, and must not be modified.
	owners         []int
	fallbacks      []int
	other          *otherPlacement
	zones          *zoning // nil unless the request has a level with zones
	target         Target
	isLinearizable bool         // the route serves a prediction for a linearizable key, whose quorums never count zones
	lossy          bool         // the bucket uses last write wins
	hold           cluster.Hold // held from startRequest until finishRequest
}

// otherPlacement holds the second set of owners that a write must reach during a membership change,
// in addition to the owners that serve reads. It is nil at all other times.
//
// For example, n4 is replacing n1. Reads use n1 n2 n3 now, and will soon use n2 n3 n4. Writes go to
// all four nodes.
type otherPlacement struct {
	owners    []int        // the owners in this placement; shared and read-only
	allOwners []int        // route.owners, followed by the owners that only this placement has
	quorums   writeQuorums // the write's quorums in this placement
	zone      string       // if not empty, only the owners in this zone count in this placement
	isNext    bool         // these are the next owners, which are still receiving their data
}

// setQuorums resolves the write levels for this placement. The levels must already have been
// validated. A quorum that exceeds the number of owners in this placement is lowered to that
// number.
func (p *otherPlacement) setQuorums(o *Options) {
	p.quorums, _ = o.resolveWriteQuorums(math.MaxInt, len(p.owners))
	p.quorums.clampTo(len(p.owners))
}

// routeFor computes the route for a key in a bucket with n_val n from the current view. It returns
// ErrNotReady if the node has no ring.
func (c *Coordinator) routeFor(key ring.Key, n int) (route, error) {
	view := c.view()
	if view == nil || view.Ring == nil {
		return route{}, ErrNotReady
	}
	name := key.Name()
	partition := view.Ring.Partition(name)
	list := view.Ring.Candidates(partition)
	// A key cannot have more owners than the ring has members, regardless of its n_val.
	owners := view.Ring.EffectiveN(n)
	// The members that may not own partitions are not used
	// as fallback nodes either. A leaving member has to hand off its data. The join of a new member
	// may be cancelled, which would lose its hints.
	r := route{
		view: view, owners: list[:owners], fallbacks: list[owners:],
		target: Target{Name: name, Partition: partition, N: n, Ring: view.Ring.Version()},
	}
	if placement := view.Ring.Also(); placement != nil {
		r.other = &otherPlacement{owners: placement.Owners(partition, n), allOwners: view.Ring.Owners(partition, n)}
		// While the next owners receive their data, the current owners keep all their fallback
		// nodes; see put_next_hint.go. After that stage a hint counts in both placements, so a
		// fallback node must not be an owner in either.
		if r.other.isNext = view.Ring.Stage() == ring.StageCopying; !r.other.isNext {
			r.fallbacks = slices.DeleteFunc(slices.Clone(r.fallbacks), func(m int) bool {
				return slices.Contains(r.other.owners, m) || view.Ring.Members()[m].Status == ring.StatusJoining
			})
		}
	}
	return r, nil
}

// routeForRequest is like routeFor, but refuses a key whose bucket type the ring lists as consistent or reserves for a
// consistent type. A sloppy quorum, a hint or a read repair would break the linearizability of such a key.
func (c *Coordinator) routeForRequest(key ring.Key, n int) (r route, err error) {
	if r, err = c.routeFor(key, n); err != nil || key.Type == ring.DefaultType {
		return r, err
	}
	if _, listed := r.view.Ring.ConsistentType(key.Type); listed {
		return route{}, errConsistentType
	}
	return r, nil
}

// resolveRead adapts the route to the scope of a read, and returns the read's quorums.
func (r *route) resolveRead(o *Options) (readQuorums, error) {
	if err := r.applyScope(o.readScope(), ""); err != nil {
		return readQuorums{}, err
	}
	return o.resolveReadQuorums(r.highestQuorum(), len(r.owners))
}

// highestQuorum returns the highest numeric level that is valid for the key, whether or not the cluster has enough members.
func (r *route) highestQuorum() int { return max(r.view.Ring.Count(r.target.N), len(r.owners)) }

// resolveWrite is like resolveRead for a write, and also sets the quorums of the other placement. zone is PutRequest.Zone.
func (r *route) resolveWrite(o *Options, zone string) (writeQuorums, error) {
	if err := r.applyScope(o.writeScope(), zone); err != nil {
		return writeQuorums{}, err
	}
	if r.zones != nil {
		r.zones.ownersOnly = o.PW == LevelQuorum || o.PW.IsZoned() || r.isPerZone() && int(o.PW) > r.view.Ring.N()/2
	}
	quorums, err := o.resolveWriteQuorums(r.highestQuorum(), len(r.owners))
	if err == nil && r.other != nil {
		r.other.setQuorums(o)
	}
	return quorums, err
}

// writeOwners returns the owners that receive a write, which includes the owners in both
// placements and in all zones. The slice is shared and must not be modified.
func (r *route) writeOwners() []int {
	switch {
	case r.zones != nil:
		return r.zones.writeOwners
	case r.other != nil:
		return r.other.allOwners
	}
	return r.owners
}

// mayUseFallback reports whether a fallback node may store a hint for the given index into
// writeOwners. Next owners that are still receiving their data get next hints instead.
func (r *route) mayUseFallback(slot int) bool {
	return slot < len(r.owners) || r.zones != nil && slot < r.zones.readOwners || !r.other.isNext
}

// isForceRemoved reports whether an operator has force-removed the member. Such a member is never
// contacted, regardless of what gossip reports.
func (r *route) isForceRemoved(member int) bool { return r.view.Ring.Members()[member].Dead }

// isUp reports whether the member is this node, or is up according to gossip and has not been
// force-removed. Gossip may be wrong.
func (r *route) isUp(member int) bool {
	return member == r.view.Self || r.view.Alive[member] && !r.isForceRemoved(member)
}

// lastHeardFrom returns the time at which anything last arrived from the member, or 0 if that is
// unknown.
func (r *route) lastHeardFrom(member int, now time.Duration) time.Duration {
	if m, ok := r.view.Replicas[member].(PeerHealth); ok {
		return max(0, now-m.Quiet())
	}
	return 0
}

// isOverloaded reports whether the member shows signs of life but has too many calls in flight.
func (r *route) isOverloaded(member int) bool {
	m, ok := r.view.Replicas[member].(PeerHealth)
	return ok && m.Behind() && !r.isForceRemoved(member)
}

// hintTarget returns the target that addresses a fallback node's hint for the given owner.
func (r *route) hintTarget(owner int) Target {
	t := r.target
	t.For = r.view.UUID(owner)
	return t
}

// nextFallback returns the index of the first fallback node at or after from that is up and is not
// the member except. It returns len(r.fallbacks) if there is none. Members that are down are
// skipped, because a hint is useful only on a node that readers can reach.
func (r *route) nextFallback(from, except int) int {
	for ; from < len(r.fallbacks); from++ {
		if m := r.fallbacks[from]; m != except && r.isUp(m) {
			break
		}
	}
	return from
}

// completeReceipt adds the ring version and the last-write-wins flag to the receipt of a tally. It
// returns an empty receipt if the node has no ring.
func (r *route) completeReceipt(receipt Receipt) Receipt {
	if r.view == nil {
		return Receipt{}
	}
	receipt.Ring, receipt.Lossy, receipt.Local = r.target.Ring, r.lossy, r.isLocalByDefault()
	return receipt
}

// tooFewOwnersError returns the error for a quorum that exceeds the number of owners. Such a
// request contacts no replica, and Got is the number of owners.
//
// For example, w=3 in a cluster of two nodes fails with "W-value unsatisfied: 2/3".
func (r *route) tooFewOwnersError(s shortfall, receipt Receipt) error {
	if zone := r.localZone(); zone != "" && !r.isPerZone() {
		return zoneErrorf("%s=%d is larger than the key's %d owners in the zone %q, and a request with local_quorum counts only that zone",
			strings.ToLower(s.level), s.want, len(r.owners), zone)
	}
	return &UnsatisfiedError{Level: s.level, Got: len(r.owners), Want: s.want, Receipt: receipt}
}
