package quorum

import (
	"slices"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// route says whom a request may ask about its key, by one view of the cluster.
//
// For example, of the nodes n1 to n5 a key with n_val 3 has the preference list n2 n4 n1 n5 n3. The
// owners are n2, n4 and n1. If one of them is away, n5 is the first to stand in, and n3 the next.
type route struct {
	view      *View
	owners    []int // whom reads ask, as indices of members, nearest first; shared, read-only
	fallbacks []int // who may stand in for an owner, nearest first; shared, read-only
	other     *otherPlacement
	target    Target
	lossy     bool         // the bucket shows one value and drops concurrent ones
	hold      cluster.Hold // from the begin of the request to its end
}

// otherPlacement is what writes need beside the owners that reads ask. There is one only while owners change.
//
// For example, n4 is to take the place of n1. Now reads ask n1 n2 n3, and soon n2 n3 n4. Writes go to all four.
type otherPlacement struct {
	owners []int       // in the other placement; shared, read-only
	both   []int       // the owners that reads ask, and then those that are owners only in the other placement
	levels writeLevels // of a write, among owners
	isNext bool        // these are the next owners, and they are still copying
}

// setLevels resolves the levels of a write whose levels are known to be possible. A number that is out of reach in this
// placement alone is met by all owners here.
func (p *otherPlacement) setLevels(o *Options) {
	p.levels, _ = o.writeLevels(len(p.owners))
	p.levels.limit(len(p.owners))
}

func (c *Coordinator) route(key ring.Key, n int) (route, error) {
	view := c.view()
	if view == nil || view.Ring == nil {
		return route{}, ErrNotReady
	}
	name := key.Name()
	partition := view.Ring.Partition(name)
	list := view.Ring.Preference(partition)
	// A ring of two nodes has two owners for a key, whatever the n_val.
	owners := min(view.Ring.EffectiveN(n), len(list))
	// The list ends with the members that may own nothing, and these are no fallbacks either. A leaving member has to hand
	// over what it has. A joining member may be sent away again, and its hints would be lost.
	r := route{
		view: view, owners: list[:owners], fallbacks: list[owners:max(owners, view.Ring.EffectiveN(len(list)))],
		target: Target{Name: name, Partition: partition, N: n, Ring: view.Ring.Version()},
	}
	if also := view.Ring.Also(); also != nil {
		r.other = &otherPlacement{owners: also.Owners(partition, n), both: view.Ring.Owners(partition, n)}
		// While the next owners copy, the present owners keep all their fallbacks: see putlocalhint.go.
		// Afterwards a hint counts in both placements, so its holder must be an owner in neither.
		if r.other.isNext = view.Ring.Stage() == ring.StageCopying; !r.other.isNext {
			r.fallbacks = slices.DeleteFunc(slices.Clone(r.fallbacks), func(m int) bool {
				return slices.Contains(r.other.owners, m) || view.Ring.Members()[m].Status == ring.StatusJoining
			})
		}
	}
	return r, nil
}

// writeTo returns the members that a write goes to: the owners in both placements. Shared, read-only.
func (r *route) writeTo() []int {
	if r.other != nil {
		return r.other.both
	}
	return r.owners
}

// mayUseFallback reports whether a fallback may take a hint for this index of writeTo.
func (r *route) mayUseFallback(slot int) bool { return slot < len(r.owners) || !r.other.isNext }

// dead reports whether an operator has given the member up. It is asked for nothing, whatever gossip says.
func (r *route) dead(member int) bool { return r.view.Ring.Members()[member].Dead }

// alive reports whether a member is up, as gossip has it. Else the member is away. Gossip may be wrong.
func (r *route) alive(member int) bool {
	return member == r.view.Self || r.view.Alive[member] && !r.dead(member)
}

// heard returns when something came from a member last, 0 if that is not known.
func (r *route) heard(member int, now time.Duration) time.Duration {
	if m, ok := r.view.Replicas[member].(Circuit); ok {
		return max(0, now-m.Quiet())
	}
	return 0
}

// behind reports whether a member is alive and has too much to do.
func (r *route) behind(member int) bool {
	m, ok := r.view.Replicas[member].(Circuit)
	return ok && m.Behind() && !r.dead(member)
}

// hintTarget returns the target that asks a fallback for the copy that it keeps for an owner.
func (r *route) hintTarget(owner int) Target {
	t := r.target
	t.For = r.view.UUID(owner)
	return t
}

// nextFallback returns the index in fallbacks, not before from, of the next member that may
// be asked to stand in, which except is not; len(fallbacks) if there is none. Members that are
// away are not asked: what is kept for others is of use where it can be found.
func (r *route) nextFallback(from, except int) int {
	for ; from < len(r.fallbacks); from++ {
		if m := r.fallbacks[from]; m != except && r.alive(m) {
			break
		}
	}
	return from
}

// receipt completes a tally's receipt. Without a ring there is nothing to attest.
func (r *route) receipt(of Receipt) Receipt {
	if r.view == nil {
		return Receipt{}
	}
	of.Ring, of.Lossy = r.target.Ring, r.lossy
	return of
}

// unreachable returns the error for levels that the ring has too few members for. Nothing is
// sent for such a request; got is how many replicas there are.
//
// For example w=3 on a ring of two nodes: "W-value unsatisfied: 2/3".
func (r *route) unreachable(s shortfall, receipt Receipt) *UnsatisfiedError {
	return &UnsatisfiedError{Level: s.level, Got: len(r.owners), Want: s.want, Receipt: receipt}
}
