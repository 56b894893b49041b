package node

import (
	"context"
	"fmt"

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
	if err := n.props.Reopen(doc.N); err != nil {
		return err
	}
	changer, err := n.newChanger()
	if err != nil {
		return err
	}
	n.changer.Store(changer)
	reachedMember, err := n.fetchBeforeServing(ctx, doc)
	if err != nil {
		return err
	}
	cfg := n.cfg.Gossip
	cfg.Self, cfg.Address, cfg.Cluster, cfg.Roster = n.self, n.former.Address(), doc.Cluster, living(doc.Members)
	cfg.RingVersion, cfg.Seeds, cfg.Lookup, cfg.Settings = n.ringVersion, n.cfg.Join, n.cfg.Lookup, n.monitor.GossipSettings()
	cfg.Wire, cfg.Store, cfg.Call, cfg.Logger = n.transport.Gossip(), n.dir, n.peers.CallAddr, n.log
	cfg.Capabilities = cluster.AnnouncedCapabilities
	cfg.Documents = n.documents()
	cfg.StorageDown = func() bool { return n.store.Fenced() != nil }
	cfg.Changed = n.membersChanged
	g, err := gossip.New(cfg)
	if err != nil {
		return err
	}
	if reachedMember {
		n.catchUpGate.HoldUntilRun() // Client requests wait until awaitGossip has returned.
	}
	// The order matters: the first view reads the gossip, and once that is started it makes views
	// by itself.
	n.gossip.Store(g)
	n.losses.SetRing(n.rings.Load().now)
	n.membersChanged() // once here, from then on by the gossip's one goroutine
	if err := g.Start(); err != nil {
		return err
	}
	if reachedMember {
		awaitGossip(ctx, g)
	}
	n.log.Info("joined the ring", "cluster", doc.Cluster, "ring", doc.Version, "members", len(doc.Members))
	if have := len(doc.Members); have < doc.N {
		effect := "each key has only 1 replica"
		if have > 1 {
			effect = fmt.Sprintf("each key has only %d replicas", have)
		}
		// Most likely a mistyped --expect, and easily mended as long as nothing is stored.
		n.log.Warn("the cluster has fewer members than the replication factor", "effect", effect, "members", have, "n", doc.N)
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
			return fmt.Errorf("data directory %s belongs to member %s, but the node was started as %s; "+
				"start it with --name %s, or use a different data directory", n.dir.Path(), m.Name, n.self.Name, m.Name)
		}
		for _, fixed := range []struct {
			what               string
			given, unsaid, now any
		}{
			{"zone", n.self.Zone, "", m.Zone}, {"weight", n.self.Weight, 1, m.Weight},
			{"partitions", n.cfg.Partitions, ring.DefaultPartitions, doc.Partitions}, {"n", n.cfg.N, ring.DefaultN, doc.N},
		} {
			if fixed.given != fixed.now && fixed.given != fixed.unsaid {
				n.log.Warn("ignoring a setting because the ring already has a different value",
					"setting", fixed.what, "given", fixed.given, "ring", fixed.now)
			}
		}
	}
	return nil
}
