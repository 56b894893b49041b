package node

import (
	"context"
	"fmt"

	"cartwheel/gossip"
	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// joinCluster installs doc as the first ring of this process, fetches the current metadata from the
// other members, and starts gossip. The node has a view when joinCluster returns nil.
func (n *Node) joinCluster(ctx context.Context, doc ring.Document) error {
	if err := n.checkCertCluster(); err != nil {
		return err
	}
	if err := n.installRing(doc); err != nil {
		return err
	}
	if err := n.checkSettingsAgainstRing(doc); err != nil {
		return err
	}
	// Until now the default n_val came from the flag, which only applies to a new cluster.
	if err := n.props.Reopen(doc.N); err != nil {
		return err
	}
	reconfigurer, err := n.newReconfigurer()
	if err != nil {
		return err
	}
	n.reconfigurer.Store(reconfigurer)
	reachedMember, err := n.fetchBeforeServing(ctx, doc)
	if err != nil {
		return err
	}
	cfg := n.cfg.Gossip
	cfg.Self, cfg.Address, cfg.Cluster, cfg.Roster = n.self, n.bootstrapper.Address(), doc.Cluster, withoutForceRemoved(doc.Members)
	cfg.RingVersion, cfg.Seeds, cfg.Lookup, cfg.Settings = n.ringVersion, n.cfg.Join, n.cfg.Lookup, n.monitor.GossipSettings()
	cfg.Wire, cfg.Store, cfg.Call, cfg.Logger = n.transport.Gossip(), n.dir, n.peers.CallAddr, n.log
	cfg.Capabilities = cluster.AnnouncedCapabilities
	cfg.Documents = n.gossipDocuments()
	cfg.StorageDown = func() bool { return n.store.Fenced() != nil }
	cfg.Changed = n.onMembersChanged
	g, err := gossip.New(cfg)
	if err != nil {
		return err
	}
	if reachedMember {
		n.catchUpGate.HoldUntilRun() // Client requests wait until awaitGossip has returned.
	}
	// The order matters. Building the first view needs n.gossip, and a started gossip builds
	// further views by itself.
	n.gossip.Store(g)
	n.losses.SetRing(n.ringState.Load().current)
	n.onMembersChanged() // After this call, only gossip's goroutine calls onMembersChanged.
	if err := g.Start(); err != nil {
		return err
	}
	if reachedMember {
		awaitGossip(ctx, g)
	}
	n.log.Info("joined the ring", "cluster", doc.Cluster, "ring", doc.Version, "members", len(doc.Members))
	if members := len(doc.Members); members < doc.N {
		effect := "each key has only 1 replica"
		if members > 1 {
			effect = fmt.Sprintf("each key has only %d replicas", members)
		}
		// The likely cause is a mistyped --expect, which is easy to fix while the cluster is empty.
		n.log.Warn("the cluster has fewer members than the replication factor", "effect", effect, "members", members, "n", doc.N)
	}
	return nil
}

// checkSettingsAgainstRing compares the node's settings with those recorded in the ring. A
// different name is an error, because the data directory probably belongs to another member. The
// zone, weight, partitions and n cannot change after joining, so a different value only causes a
// warning.
func (n *Node) checkSettingsAgainstRing(doc ring.Document) error {
	for _, m := range doc.Members {
		if m.UUID != n.self.UUID {
			continue
		}
		if m.Name != n.self.Name {
			return fmt.Errorf("data directory %s belongs to member %s, but the node was started as %s; "+
				"start it with --name %s, or use a different data directory", n.dir.Path(), m.Name, n.self.Name, m.Name)
		}
		for _, setting := range []struct {
			what               string
			given, unsaid, now any
		}{
			{"zone", n.self.Zone, "", m.Zone}, {"weight", n.self.Weight, 1, m.Weight},
			{"partitions", n.cfg.Partitions, ring.DefaultPartitions, doc.Partitions}, {"n", n.cfg.N, ring.DefaultN, doc.N},
		} {
			if setting.given != setting.now && setting.given != setting.unsaid {
				n.log.Warn("ignoring a setting because the ring already has a different value",
					"setting", setting.what, "given", setting.given, "ring", setting.now)
			}
		}
	}
	return nil
}
