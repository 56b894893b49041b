package node

import (
	"cartwheel/gossip"
	"cartwheel/internal/cluster"
	"cartwheel/internal/data/props"
	"cartwheel/internal/data/replica"
	"cartwheel/quorum"
	"cartwheel/ring"
)

// cluster returns the present view of the cluster, nil before the ring is known.
func (n *Node) cluster() *cluster.View {
	if v := n.view.Load(); v != nil {
		return &v.View
	}
	return nil
}

// membersChanged makes a new view. The gossip's one goroutine calls it.
func (n *Node) membersChanged() {
	peers := n.gossip.Load().Peers()
	n.monitor.CheckSettings(peers)
	for _, p := range peers {
		if p.Alive {
			// Gossip may hear of its return before the pause between two attempts is over.
			n.transport.Wake(p.Peer)
		}
	}
	n.renewView()
}

// propsChanged makes a new view if there is one.
func (n *Node) propsChanged() {
	// The lock waits for a first view in the making, which may have the properties as they were before.
	n.viewing.Lock()
	v := n.view.Load()
	n.viewing.Unlock()
	if v != nil {
		n.renewView()
	}
}

// renewView makes the present view of what the ring, gossip and the bucket properties say now, and tells the parts of the
// repair.
func (n *Node) renewView() {
	// These may change at once. The later view must have all of it.
	n.viewing.Lock()
	before, set := n.viewed, n.props.Set()
	rings, g := n.rings.Load(), n.gossip.Load()
	if v := n.view.Load(); v == nil || v.Ring != rings.now {
		g.SetRoster(living(rings.now.Members()))
	}
	// Requests under way keep the view that they began with.
	n.view.Store(n.makeView(rings, g.Peers(), set))
	n.viewed = set
	n.viewing.Unlock()
	// Without the lock: this looks into the store, and no slow disk may keep back the next view, which says who is away.
	if before != nil && n.countedOtherwise(before, set) {
		n.repair.keeper.Rebuild()
	}
	n.repair.keeper.Wake()
	n.repair.handoff.Wake()
}

func (n *Node) makeView(rings *rings, known []gossip.Peer, set *props.Set) *quorum.View {
	peers := map[string]gossip.Peer{}
	for _, p := range known {
		peers[p.UUID] = p
	}
	v := &quorum.View{Local: n.local}
	v.Ring, v.Before, v.Self = rings.now, rings.before, -1
	v.Unsupported = unsupportedCapabilities(known, n.self.UUID)
	//lint:ignore SA1019 Programs outside this module may still read the field.
	v.Unmarked = v.Unsupported.Has(cluster.CapRequestMarkers)
	v.Levels, v.Placement = set.Levels(), set.Placement()
	v.N = func(name string) int { return n.props.NValIn(set, name) }
	// A function and no list like Alive: a breaker opens and closes without a new view.
	v.Answers = func(member int) bool {
		peer, remote := v.Replicas[member].(*replica.Remote)
		return !remote || peer.Usable()
	}
	for i, m := range v.Ring.Members() {
		p := peers[m.UUID]
		to := quorum.Replica(n.local)
		if m.UUID == n.self.UUID {
			v.Self = i
		} else {
			to = replica.NewRemote(n.transport, m.UUID, p.Peer, n.breaker(m))
		}
		v.Replicas = append(v.Replicas, to)
		v.Alive = append(v.Alive, p.Alive && !m.Dead)
		v.Lives = append(v.Lives, uint64(p.Life))
	}
	return v
}

// unsupportedCapabilities returns the capabilities of this node that at least one other live member lacks.
func unsupportedCapabilities(peers []gossip.Peer, self string) (unsupported cluster.Capabilities) {
	for _, p := range peers {
		if p.Alive && p.UUID != self {
			unsupported |= cluster.AllCapabilities &^ cluster.PeerCapabilities(p.Life != 0, p.Announced)
		}
	}
	return unsupported
}

// needsPlainContexts reports whether clients must get contexts in the format of release 0.1.0,
// because a member would reject the current format. It runs for every object request.
func (n *Node) needsPlainContexts() bool {
	v := n.view.Load()
	return v != nil && !v.Supports(cluster.CapBoundContexts)
}

// breaker returns the breaker of the calls to a member, the same in all views.
func (n *Node) breaker(m ring.Member) *replica.Breaker {
	b := n.breakers[m.UUID]
	if b == nil {
		cfg := n.cfg.Breaker
		cfg.Logger = n.log.With("member", m.Name)
		b = replica.NewBreaker(cfg)
		n.breakers[m.UUID] = b
	}
	return b
}

// maxLooks is how many buckets are looked for in the store after a change. Beyond it, counting is cheaper.
const maxLooks = 64

// countedOtherwise reports whether trees may have keys under an n_val that they had in before and not in now.
// Mostly there are none: an n_val changes while the bucket is empty. A commit is visible before it is counted, so
// none that was counted by the old one is overlooked.
func (n *Node) countedOtherwise(before, now *props.Set) bool {
	if before.Placement() == now.Placement() {
		return false
	}
	looks := 0
	for typ, bucket := range now.Moved(before) {
		if looks++; looks > maxLooks {
			return true
		}
		if empty, err := n.propSync.IsEmptyLocally(typ, bucket); err != nil || !empty {
			return true
		}
	}
	return false
}
