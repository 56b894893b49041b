package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"cartwheel/gossip"
	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// join makes doc this node's first ring.
func (n *Node) join(ctx context.Context, doc ring.Document) error {
	if err := n.checkCluster(); err != nil {
		return err
	}
	if err := n.serveBy(doc); err != nil {
		return err
	}
	if err := n.checkMember(doc); err != nil {
		return err
	}
	// Before this the default n_val was the flag's, which is only for making a ring.
	if err := n.props.open(doc.N); err != nil {
		return err
	}
	changer, err := n.newChanger()
	if err != nil {
		return err
	}
	n.changer.Store(changer)
	if err := n.fetchProps(ctx, doc); err != nil {
		return err
	}
	cfg := n.cfg.Gossip
	cfg.Self, cfg.Address, cfg.Cluster, cfg.Roster = n.self, n.former.Address(), doc.Cluster, living(doc.Members)
	cfg.RingVersion, cfg.Seeds, cfg.Settings = n.ringVersion, n.cfg.Join, n.cfg.said()
	cfg.Wire, cfg.Store, cfg.Call, cfg.Logger = n.transport.Gossip(), n.dir, n.call, n.log
	cfg.Documents = map[string]gossip.Document{"ring": ringDocument{n}, "props": n.props}
	if n.keys != nil {
		cfg.Documents["keys"] = n.keys
	}
	cfg.StorageDown = func() bool { return n.store.Fenced() != nil }
	cfg.Changed = n.membersChanged
	g, err := gossip.New(cfg)
	if err != nil {
		return err
	}
	// The order matters: the first view reads the gossip, and once that is started it makes views
	// by itself.
	n.gossip.Store(g)
	n.membersChanged() // once here, from then on by the gossip's one goroutine
	if err := g.Start(); err != nil {
		return err
	}
	n.log.Info("ring joined", "cluster", doc.Cluster, "ring", doc.Version, "members", len(doc.Members))
	if have := len(doc.Members); have < doc.N {
		effect := "one copy only"
		if have > 1 {
			effect = fmt.Sprintf("%d copies only", have)
		}
		// Most likely a mistyped --expect, and easily mended as long as nothing is stored.
		n.log.Warn("the ring has fewer members than replicas", "effect", effect, "members", have, "n", doc.N)
	}
	return nil
}

// checkMember compares how the node was started with what the ring has of it. Another name is
// most likely another member's directory; the rest is fixed since the ring was made.
func (n *Node) checkMember(doc ring.Document) error {
	for _, m := range doc.Members {
		if m.UUID != n.self.UUID {
			continue
		}
		if m.Name != n.self.Name {
			return fmt.Errorf("data directory %s is that of member %s, and the node was started as %s: give it --name %s, or its own directory", n.dir.Path(), m.Name, n.self.Name, m.Name)
		}
		for _, fixed := range []struct {
			what               string
			given, unsaid, now any
		}{
			{"zone", n.self.Zone, "", m.Zone}, {"weight", n.self.Weight, 1, m.Weight},
			{"partitions", n.cfg.Partitions, ring.DefaultPartitions, doc.Partitions}, {"n", n.cfg.N, ring.DefaultN, doc.N},
		} {
			if fixed.given != fixed.now && fixed.given != fixed.unsaid {
				n.log.Warn("setting ignored: the ring was made with another value", "setting", fixed.what, "given", fixed.given, "ring", fixed.now)
			}
		}
	}
	return nil
}

// fetchProps gets the bucket properties before a new member stores anything: they say how many copies there are of a key.
// It waits until a member gives them. One that was a member before has them, and gossip brings what is new.
func (n *Node) fetchProps(ctx context.Context, doc ring.Document) error {
	joins := func(m ring.Member) bool { return m.UUID == n.self.UUID && m.Status == ring.StatusJoining }
	// Copying begins only after every invited node has got them.
	if !doc.Invites() || !slices.ContainsFunc(doc.Members, joins) {
		return nil
	}
	for {
		for _, addr := range n.whereOthersAre(doc) {
			within, cancel := context.WithTimeout(ctx, catchUpWithin)
			data, err := n.call(within, addr, cluster.KindDocument, []byte("props"))
			cancel()
			if err == nil {
				return n.props.Merge(data)
			}
			n.log.Info("the bucket properties are not here yet", "address", addr, "err", err)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second):
		}
	}
}

// whereOthersAre returns addresses at which other members may be. The ring has those of the day when each of them joined.
func (n *Node) whereOthersAre(doc ring.Document) []string {
	addrs, last := slices.Clone(n.cfg.Join), gossip.LastAddresses(n.dir)
	for _, m := range living(doc.Members) {
		if m.UUID != n.self.UUID {
			addrs = append(addrs, cmp.Or(last[m.UUID], m.Peer))
		}
	}
	return addrs
}
