package node

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/gossip"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/data/catchup"
	"cartwheel/internal/data/props"
	"cartwheel/internal/repair/dataloss"
	"cartwheel/ring"
)

// documents returns the metadata that gossip spreads, by name.
func (n *Node) documents() map[string]gossip.Document {
	all := map[string]gossip.Document{"ring": ringDocument{n}, "props": n.props, lossDocument: n.losses}
	if n.keys != nil {
		all["keys"] = n.keys
	}
	return all
}

// position returns what this node tells a peer in the handshake.
func (n *Node) position() transport.Position {
	// The ring is read first. An old copy discards its reap number before it installs a newer ring, so
	// this order never pairs the old number with the new ring.
	at := transport.Position{RingVersion: n.ringVersion(), Properties: n.props.Digest()}
	at.ReapNumber = n.repair.ledger.Announced()
	return at
}

// heard takes the position of a member, before any request is exchanged with that member.
func (n *Node) heard(member transport.Peer, at transport.Position) {
	for known := n.newestRing.Load(); at.RingVersion > known && !n.newestRing.CompareAndSwap(known, at.RingVersion); {
		known = n.newestRing.Load()
	}
	switch version := n.ringVersion(); {
	case cluster.FromOldCopy(at.RingVersion, version):
		return // the member may have reaped on its own, so its number does not count
	case cluster.FromOldCopy(version, at.RingVersion):
		n.catchUpGate.Hold(member.Node, member.Addr) // the reap numbers are fetched after the ring
		return
	}
	n.repair.ledger.Hear(at.ReapNumber)
	// A node that was cut off when it started may be an old copy, which only the record of data loss would show.
	if at.Properties != 0 && at.Properties != n.props.Digest() || !n.fetchedLosses.Load() {
		n.catchUpGate.Hold(member.Node, member.Addr)
	}
}

// fetchMetadata implements catchup.Fetch.
func (n *Node) fetchMetadata(ctx context.Context, members map[string]string) {
	var addrs []string
	for _, p := range n.gossip.Load().Peers() {
		if _, named := members[p.UUID]; members == nil && p.UUID != n.self.UUID && !named {
			addrs = append(addrs, p.Peer)
		}
	}
	for _, addr := range members {
		addrs = append(addrs, addr)
	}
	before := n.props.Digest()
	n.fetchDocuments(ctx, nil, addrs, "ring", "props", lossDocument)
	if n.props.Digest() != before {
		n.gossip.Load().Publish()
	}
}

// fetchDocuments asks members, and the nodes at every address of the seeds, for documents, and merges the responses.
// It returns the names of the documents that at least one node has supplied.
func (n *Node) fetchDocuments(ctx context.Context, seeds, members []string, names ...string) (fetched []string) {
	documents, supplied := n.documents(), make([]atomic.Bool, len(names))
	fetch := func(addr string) {
		for i, name := range names {
			data, err := gossip.DocumentEndpoint.Call(ctx, n.peers.CallAddr, addr, name)
			if err == nil {
				err = documents[name].Merge(data)
			}
			if err != nil {
				n.log.Debug("could not fetch cluster metadata", "document", name, "address", addr, "err", err)
				continue
			}
			supplied[i].Store(true)
		}
	}
	var fetching sync.WaitGroup
	for _, addr := range slices.Compact(slices.Sorted(slices.Values(members))) {
		fetching.Go(func() { fetch(addr) })
	}
	n.cfg.Lookup.Each(ctx, seeds, func(addr string, err error) {
		if err != nil {
			n.log.Debug("could not resolve a --join address", "address", addr, "err", err)
		} else if !slices.Contains(members, addr) {
			fetch(addr)
		}
	})
	fetching.Wait()
	for i, name := range names {
		if supplied[i].Load() {
			fetched = append(fetched, name)
		}
	}
	if slices.Contains(fetched, lossDocument) {
		n.fetchedLosses.Store(true)
	}
	return fetched
}

// fetchBeforeServing gets the metadata that has changed while this node was down. A returning member
// tries once, because it has to serve even if it is cut off. A new member waits until it has the bucket
// properties, which say how many replicas each key has. The result reports whether another member responded.
func (n *Node) fetchBeforeServing(ctx context.Context, doc ring.Document) (reachedMember bool, err error) {
	joining, patience := isJoining(n.rings.Load().now, n.self.UUID), catchup.FetchWithin
	// A member that has joined this far on an earlier start has the properties already.
	mustFetch := joining && (doc.Invites() || n.inventory.Previous() == nil || len(n.inventory.Previous().Ring) == 0)
	for {
		within, cancel := context.WithTimeout(ctx, patience)
		fetched := n.fetchDocuments(within, n.cfg.Join, n.whereOthersAre(doc), "props", lossDocument)
		cancel()
		if ctx.Err() != nil {
			return false, ctx.Err()
		}
		if slices.Contains(fetched, "props") || !mustFetch {
			n.reportLostMetadata(fetched)
			return len(fetched) > 0, nil
		}
		n.log.Info("waiting to fetch the bucket properties from another member")
		select {
		case <-ctx.Done():
			return false, ctx.Err()
		case <-time.After(time.Second):
			patience = catchUpWithin
		}
	}
}

// awaitGossip waits briefly until gossip has reported which members are up and which version they run. Without that
// information, the node would treat all members as down, and would hand out contexts that a member on version 0.1.0 rejects.
func awaitGossip(ctx context.Context, g *gossip.Gossip) {
	select {
	case <-g.Introduced():
	case <-time.After(catchup.FetchWithin):
	case <-ctx.Done():
	}
}

// lostDocument reports whether a file of this document was missing or outdated at the start.
func (n *Node) lostDocument(name string) bool {
	return name == "props" && n.inventory.WasLost(props.SnapshotFile, props.LogFile) || name == lossDocument && n.inventory.WasLost(lossFile)
}

// reportLostMetadata reports the files that were lost at the start and that no member has supplied.
func (n *Node) reportLostMetadata(fetched []string) {
	if n.lostDocument("props") && !slices.Contains(fetched, "props") {
		n.losses.ReportMetadata(dataloss.PropertiesLost)
	}
	if n.lostDocument(lossDocument) && !slices.Contains(fetched, lossDocument) {
		n.losses.ReportMetadata(dataloss.ReportsLost)
	}
	n.inventory.ResolveLost()
}

// whereOthersAre returns addresses at which other members may be. The ring has the addresses that the
// members had when they joined.
func (n *Node) whereOthersAre(doc ring.Document) []string {
	var addrs []string
	last := gossip.LastAddresses(n.dir)
	for _, m := range living(doc.Members) {
		if m.UUID != n.self.UUID {
			addrs = append(addrs, cmp.Or(last[m.UUID], m.Peer))
		}
	}
	return addrs
}

// documentBeforeGossip serves a document to another member before this node has started gossip. A
// node that has lost a document offers no copy of it until it has fetched or reported that document.
func (n *Node) documentBeforeGossip(name string) ([]byte, error) {
	if d := n.documents()[name]; d != nil && n.rings.Load() != nil && !n.lostDocument(name) {
		return d.Encode()
	}
	return nil, rpc.ErrNoRing
}
