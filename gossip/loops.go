package gossip

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cluster"
)

// peersLoop rebuilds Peers and calls Config.Changed whenever a node's state changes. It does no
// I/O, so a failure becomes visible immediately even while the other loops are blocked. After each
// rebuild it wakes syncLoop. It closes the channel of Introduced once firstJoin is closed.
func (g *Gossip) peersLoop(firstJoin <-chan struct{}) {
	for {
		introduced := false
		select {
		case <-g.ctx.Done():
			return
		case <-g.wakePeers:
		case <-firstJoin:
			firstJoin, introduced = nil, true
		}
		if g.rebuildPeers() {
			g.cfg.Changed()
		}
		if introduced {
			close(g.introduced)
		}
		concurrent.Wake(g.wakeSync) // syncLoop reads Peers, so wake it only after the rebuild.
	}
}

// syncLoop saves changed member addresses, publishes this node's metadata, and pulls the documents
// whose digests differ.
func (g *Gossip) syncLoop(list *memberlist.Memberlist) {
	tick := time.NewTicker(g.cfg.PullEvery)
	defer tick.Stop()
	for {
		select {
		case <-g.ctx.Done():
			return
		case <-g.wakeSync:
		case <-tick.C:
		}
		// The signal does not say what has changed, so check all three.
		g.saveRoster()
		if g.needsPublish.Swap(false) {
			// UpdateNode waits until the update has been sent a few times, which limits the rate
			// during a burst of changes.
			if err := list.UpdateNode(g.cfg.ProbeInterval); err != nil {
				g.cfg.Logger.Debug("the node's gossip metadata has not been broadcast yet", "err", err)
			}
		}
		if g.pullDocuments() {
			tick.Reset(min(pushGracePeriod, g.cfg.PullEvery))
		} else {
			tick.Reset(g.cfg.PullEvery)
		}
	}
}

// rejoinLoop runs checkConflicts and then tries to join the members that are down (see
// rejoinAddresses). It does so immediately and then about every RejoinEvery, until the Gossip
// stops. memberlist forgets dead nodes after a while, and would never recover from a longer network
// partition by itself.
//
// The loop calls joined after each exchange of member lists with another node, and again at the end
// of every round, whether or not any node was reached.
func (g *Gossip) rejoinLoop(list *memberlist.Memberlist, joined func()) {
	wait := time.NewTimer(0)
	defer wait.Stop()
	for {
		select {
		case <-g.ctx.Done():
			return
		case <-wait.C:
		}
		g.checkConflicts()
		if g.joinAll(list, g.rejoinAddresses(), joined); g.ctx.Err() != nil {
			return
		}
		joined()
		wait.Reset(timeutil.Jitter(g.cfg.RejoinEvery, g.cfg.RejoinEvery/2))
	}
}

// rejoinAddresses returns the addresses at which the members that are down may be found. These are
// their last known addresses, any new addresses that other members have reported, and the seeds,
// which help if all nodes have moved.
func (g *Gossip) rejoinAddresses() (addrs []string) {
	up := 0
	for _, p := range g.Peers() {
		if p.Alive || g.isSelf(p) {
			up++
			continue
		}
		addrs = append(addrs, p.Peer)
		g.mu.Lock()
		if moved := g.mu.moved[p.UUID]; moved != "" {
			addrs = append(addrs, moved)
		}
		g.mu.Unlock()
	}
	// The seeds are not needed while all members are up. Each join makes a seed send the whole member list, so
	// only some of the nodes that see each other as up try the seeds in one round.
	if len(addrs) > 0 && rand.IntN(max(up, 1)) < seedJoinsPerRound {
		addrs = append(addrs, g.cfg.Seeds...)
	}
	slices.Sort(addrs)
	addrs = slices.Compact(addrs)
	return slices.DeleteFunc(addrs, func(a string) bool { return a == "" || a == g.cfg.Self.Peer })
}

// joinAll exchanges member lists with the node at each address, and waits for all attempts. After
// each successful exchange it calls joined, unless memberlist still knows only this node. The
// attempts run in parallel, so that dead addresses do not delay live ones.
func (g *Gossip) joinAll(list *memberlist.Memberlist, addrs []string, joined func()) {
	slots := make(chan struct{}, maxJoins)
	g.cfg.Lookup.Each(g.ctx, addrs, func(addr string, err error) {
		if err == nil {
			slots <- struct{}{}
			err = g.joinAddress(list, addr)
			<-slots
		}
		if err != nil {
			g.cfg.Logger.Debug("could not reach a member", "addr", addr, "err", err)
			return
		}
		if list.NumMembers() > 1 { // A seed may be this node itself, which does not count.
			joined()
		}
	})
}

// joinAddress resolves addr and swaps member lists with the node there.
func (g *Gossip) joinAddress(list *memberlist.Memberlist, addr string) error {
	if err := g.ctx.Err(); err != nil {
		return err
	}
	// memberlist would resolve a name, including localhost, in its own way.
	a, err := resolveWith(g.ctx, g.cfg.Lookup, addr)
	if err != nil {
		return err
	}
	_, err = list.Join([]string{a.String()})
	return err
}

// checkConflicts contacts each other address that was reported for this node's UUID, and calls
// Config.Conflict if a second process with that UUID responds. Usually the address is only this
// node's previous address, which other members still remember.
func (g *Gossip) checkConflicts() {
	g.mu.Lock()
	claims := g.mu.conflicts
	g.mu.conflicts = map[string]bool{}
	g.mu.Unlock()
	for addr := range claims {
		ctx, cancel := context.WithTimeout(g.ctx, conflictTimeout)
		_, err := g.cfg.Call(ctx, addr, cluster.KindHello, []byte("{}"))
		cancel()
		if errors.Is(err, cluster.ErrDuplicate) {
			g.cfg.Logger.Error("another process is using this node's uuid; check whether the data directory was copied", "addr", addr)
			g.cfg.Conflict(addr)
			continue
		}
		g.cfg.Logger.Info("other members still list this node under its previous address", "addr", addr)
	}
}
