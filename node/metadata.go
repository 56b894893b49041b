package node

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/gossip"
	"cartwheel/internal/base/hostaddr"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/data/props"
	"cartwheel/internal/repair/dataloss"
)

// refetchInterval is the time between the attempts to fetch a member's metadata after a pause.
const refetchInterval = 50 * time.Millisecond

// catchUpDocuments are the documents for which client requests wait, in the order of their fetch.
var catchUpDocuments = []string{"ring", "props", lossDocument}

// gossipDocuments returns the cluster metadata that gossip spreads, by document name.
func (n *Node) gossipDocuments() map[string]gossip.Document {
	all := map[string]gossip.Document{"ring": ringDocument{n}, "props": n.props, lossDocument: n.losses}
	if n.peerKeys != nil {
		all["keys"] = n.peerKeys
	}
	return all
}

// handshakePosition returns the ring version, properties digest and reap epoch that this node
// announces when it connects to a peer.
func (n *Node) handshakePosition() transport.Position {
	// Read the ring version first. A rolled-back node discards its reap epoch before it installs a
	// newer ring, so this order never pairs the old epoch with the new ring.
	pos := transport.Position{RingVersion: n.ringVersion(), Properties: n.props.Digest()}
	pos.ReapEpoch = n.repair.reapEpochs.Announced()
	return pos
}

// onHandshake compares the position that a member has announced with this node's own. It records
// the member's ring version and, unless one of the two nodes is rolled back, its reap epoch, which
// may make the store stale. If the member may have newer metadata, it holds back client requests
// until that metadata has been fetched. The transport calls onHandshake before it exchanges any
// request with the member.
func (n *Node) onHandshake(member transport.Peer, pos transport.Position) {
	n.clocks.MemberConnected()
	for newest := n.newestRingVersion.Load(); pos.RingVersion > newest && !n.newestRingVersion.CompareAndSwap(newest, pos.RingVersion); {
		newest = n.newestRingVersion.Load()
	}
	switch version := n.ringVersion(); {
	case cluster.IsRolledBack(pos.RingVersion, version):
		return // Ignore the reap epoch of a rolled-back member, which may have reaped on its own.
	case cluster.IsRolledBack(version, pos.RingVersion):
		n.catchUpGate.Hold(member.Node, member.Addr) // This node is rolled back. It fetches the reap epochs after the ring.
		return
	}
	n.repair.reapEpochs.Observe(pos.ReapEpoch)
	// Also wait if the data-loss reports have not been fetched yet. A node that was partitioned
	// when it started may be rolled back, and only those reports would reveal it.
	if pos.Properties != 0 && pos.Properties != n.props.Digest() || !n.fetchedLosses.Load() {
		n.catchUpGate.Hold(member.Node, member.Addr)
	}
}

// fetchMetadata fetches and merges the ring, the bucket properties and the data-loss reports from
// members, which maps UUIDs to addresses. A nil map means all other members. If the properties have
// changed, it announces that through gossip. It implements catchup.Fetch.
func (n *Node) fetchMetadata(ctx context.Context, members map[string]string) {
	before := n.props.Digest()
	if members == nil {
		n.fetchFromAllMembers(ctx)
	} else {
		n.fetchDocuments(ctx, nil, slices.Collect(maps.Values(members)), catchUpDocuments...)
	}

	if n.props.Digest() != before {
		n.gossip.Load().Publish()
	}
}

// fetchFromAllMembers fetches the metadata after a pause. The other members have closed their
// connections by then, so the first attempts may fail at once. They are repeated until ctx is done,
// or until this node has the properties of a majority, because other members may have been paused too.
func (n *Node) fetchFromAllMembers(ctx context.Context) {
	members := n.gossip.Load().Peers()
	var missing atomic.Int64 // how many members a majority needs besides this node
	missing.Store(int64(len(members) / 2))

	fetchFrom := func(addr string) {
		for {
			fetched := n.fetchDocuments(ctx, nil, []string{addr}, catchUpDocuments...)
			if slices.Contains(fetched, "props") {
				missing.Add(-1)
				return
			}

			n.transport.Wake(addr)
			err := timeutil.Sleep(ctx, refetchInterval)
			if err != nil || missing.Load() <= 0 {
				return
			}
		}
	}

	var fetching sync.WaitGroup
	for _, m := range members {
		if m.UUID != n.self.UUID {
			fetching.Go(func() { fetchFrom(m.Peer) })
		}
	}
	fetching.Wait()
}

// fetchDocuments requests the named gossip documents from the addresses in members and from every
// address that seeds resolve to, and merges the responses into the local documents. It returns the
// names of the documents that at least one node has supplied. It also compares commit numbers with
// each node, which reveals whether either of the two has been restored from a snapshot.
func (n *Node) fetchDocuments(ctx context.Context, seeds, members []string, names ...string) (fetched []string) {
	documents, supplied := n.gossipDocuments(), make([]atomic.Bool, len(names))
	var fetching sync.WaitGroup
	fetch := func(addr string) {
		fetching.Go(func() {
			if err := n.witness.Compare(ctx, addr); err != nil {
				n.log.Debug("could not compare commit numbers", "address", addr, "err", err)
			}
		})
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
	for _, addr := range slices.Compact(slices.Sorted(slices.Values(members))) {
		fetching.Go(func() { fetch(addr) })
	}
	hostaddr.Lookup(n.names.Lookup).Each(ctx, seeds, func(addr string, err error) {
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

// isDocumentLost reports whether a file of the named gossip document was missing or stale at
// startup.
func (n *Node) isDocumentLost(name string) bool {
	return name == "props" && n.inventory.WasLost(props.SnapshotFile, props.LogFile) || name == lossDocument && n.inventory.WasLost(lossFile)
}

// reportLostMetadata reports data loss for each document that was lost at startup and is not among
// those fetched from other members. It then clears the list of lost files, so that the next start
// does not report them again.
func (n *Node) reportLostMetadata(fetched []string) {
	if n.isDocumentLost("props") && !slices.Contains(fetched, "props") {
		n.losses.ReportMetadata(dataloss.PropertiesLost)
	}
	if n.isDocumentLost(lossDocument) && !slices.Contains(fetched, lossDocument) {
		n.losses.ReportMetadata(dataloss.ReportsLost)
	}
	n.inventory.ResolveLost()
}

// documentBeforeGossip serves a document to another member before this node has started gossip. It
// returns rpc.ErrNoRing if no ring is installed yet, if the name is unknown, or if this node has
// lost the document.
func (n *Node) documentBeforeGossip(name string) ([]byte, error) {
	if d := n.gossipDocuments()[name]; d != nil && n.ringState.Load() != nil && !n.isDocumentLost(name) {
		return d.Encode()
	}
	return nil, rpc.ErrNoRing
}
