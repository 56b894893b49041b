package gossip

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cluster"
)

// viewLoop turns sightings into Peers. It waits for nobody, so that a death is known at once
// whatever the other loops wait for.
func (g *Gossip) viewLoop(firstJoin <-chan struct{}) {
	for {
		introduced := false
		select {
		case <-g.ctx.Done():
			return
		case <-g.view:
		case <-firstJoin:
			firstJoin, introduced = nil, true
		}
		if g.snapshot() {
			g.cfg.Changed()
		}
		if introduced {
			close(g.introduced)
		}
		poke(g.news) // only now: the sync loop goes by Peers
	}
}

// syncLoop turns this node's changes into metadata, foreign digests into pulls, and new
// addresses into a saved roster.
func (g *Gossip) syncLoop(list *memberlist.Memberlist) {
	tick := time.NewTicker(g.cfg.PullEvery)
	defer tick.Stop()
	for {
		select {
		case <-g.ctx.Done():
			return
		case <-g.news:
		case <-tick.C:
		}
		// A token says that something changed, and not what: so all three are looked at.
		g.saveRoster()
		if g.publish.Swap(false) {
			// It waits until the word has gone out a few times, which spaces bursts of changes.
			if err := list.UpdateNode(g.cfg.ProbeInterval); err != nil {
				g.cfg.Logger.Debug("the node's gossip metadata has not been broadcast yet", "err", err)
			}
		}
		if g.pull() {
			tick.Reset(min(quiet, g.cfg.PullEvery))
		} else {
			tick.Reset(g.cfg.PullEvery)
		}
	}
}

// rejoinLoop dials every member that is not alive, for ever: memberlist forgets the dead
// after a while and would never heal a longer cut by itself. It calls joined when it has received
// the member list from another node, or has tried all addresses without success.
func (g *Gossip) rejoinLoop(list *memberlist.Memberlist, joined func()) {
	wait := time.NewTimer(0)
	defer wait.Stop()
	for {
		select {
		case <-g.ctx.Done():
			return
		case <-wait.C:
		}
		g.verifyClaims()
		if g.joinAll(list, g.missing(), joined); g.ctx.Err() != nil {
			return
		}
		joined()
		wait.Reset(timeutil.Jitter(g.cfg.RejoinEvery, g.cfg.RejoinEvery/2))
	}
}

// missing returns where members that are not alive may be found: where they were last seen,
// where others have seen them since, and, for a cluster whose nodes have all moved, the seeds.
func (g *Gossip) missing() (addrs []string) {
	for _, p := range g.Peers() {
		if p.Alive || g.isSelf(p) {
			continue
		}
		addrs = append(addrs, p.Peer)
		g.mu.Lock()
		if moved := g.mu.moved[p.UUID]; moved != "" {
			addrs = append(addrs, moved)
		}
		g.mu.Unlock()
	}
	// While all members are alive nobody is looked for, at the seeds either.
	if len(addrs) > 0 {
		addrs = append(addrs, g.cfg.Seeds...)
	}
	slices.Sort(addrs)
	addrs = slices.Compact(addrs)
	return slices.DeleteFunc(addrs, func(a string) bool { return a == "" || a == g.cfg.Self.Peer })
}

// joinAll exchanges member lists with every address of addrs, and calls joined after each exchange with another member.
// The attempts overlap, so that dead addresses do not delay the live ones.
func (g *Gossip) joinAll(list *memberlist.Memberlist, addrs []string, joined func()) {
	slots := make(chan struct{}, maxJoins)
	g.cfg.Lookup.Each(g.ctx, addrs, func(addr string, err error) {
		if err == nil {
			slots <- struct{}{}
			err = g.join(list, addr)
			<-slots
		}
		if err != nil {
			g.cfg.Logger.Debug("could not reach a member", "addr", addr, "err", err)
			return
		}
		if list.NumMembers() > 1 { // A seed can lead to this node itself, which teaches it nothing.
			joined()
		}
	})
}

func (g *Gossip) join(list *memberlist.Memberlist, addr string) error {
	if err := g.ctx.Err(); err != nil {
		return err
	}
	// memberlist would resolve a name, including localhost, in its own way.
	a, err := resolve(g.ctx, g.cfg.Lookup, addr)
	if err != nil {
		return err
	}
	_, err = list.Join([]string{a.String()})
	return err
}

// verifyClaims asks at each address under which this node's uuid was seen whether another
// process is there. Mostly it is the address of an earlier life that others still remember.
func (g *Gossip) verifyClaims() {
	g.mu.Lock()
	claims := g.mu.claims
	g.mu.claims = map[string]bool{}
	g.mu.Unlock()
	for addr := range claims {
		ctx, cancel := context.WithTimeout(g.ctx, claimTimeout)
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
