package node

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
	"cartwheel/ring"
)

// ringState is the installed ring and its predecessor. It is immutable.
type ringState struct {
	current, previous *ring.Ring // previous is nil if the node never had the preceding version
	encoded           []byte     // the encoded document of current
	digest            uint64     // identifies the document in gossip
	installedAt       time.Time
}

// installRing makes doc the ring that this node uses for requests, and sets the transport's cluster
// from it. Once gossip exists, it also passes the ring to the data-loss tracker, rebuilds the view,
// and announces the ring. doc must already be saved on disk. A document that is not newer than the
// installed ring does not replace it.
func (n *Node) installRing(doc ring.Document) error {
	r, err := ring.New(doc)
	if err != nil {
		return fmt.Errorf("invalid ring document: %w", err)
	}
	next := &ringState{current: r, installedAt: time.Now(), digest: ring.Hash(doc.Cluster, doc.Hash())}
	if next.encoded, err = doc.Encode(); err != nil {
		return err
	}
	// The properties get the ring first, so that this node never reports or uses a version whose
	// consistent types it could still take for ordinary ones.
	n.props.SetRing(r)
	n.viewMu.Lock()
	old := n.ringState.Load()
	if old != nil && r.Version() == old.current.Version()+1 {
		next.previous = old.current
		n.feed.RecordRingStep(old.current, r)
	}
	if old == nil || r.Version() > old.current.Version() {
		n.ringState.Store(next)
		n.transport.SetCluster(doc.Part()) // The label changes if this node continues without some members.
	}
	n.viewMu.Unlock()
	// Without gossip the node is still joining, and joinCluster builds the first view.
	if g := n.gossip.Load(); g != nil {
		n.losses.SetRing(r)
		n.updateView()
		g.Publish()
	}
	return nil
}

// withoutForceRemoved returns a copy of members without those that were force-removed.
func withoutForceRemoved(members []ring.Member) []ring.Member {
	return slices.DeleteFunc(slices.Clone(members), func(m ring.Member) bool { return m.Dead })
}

// ringDocument adapts the installed ring to gossip.Document.
type ringDocument struct{ n *Node }

func (d ringDocument) Digest() uint64          { return d.n.ringState.Load().digest }
func (d ringDocument) Encode() ([]byte, error) { return d.n.ringState.Load().encoded, nil }

// Merge adopts the ring of another member if it is newer.
func (d ringDocument) Merge(data []byte) error {
	if bytes.Equal(data, d.n.ringState.Load().encoded) {
		return nil // A node that catches up gets the same ring from every member.
	}
	doc, err := ring.DecodeDocument(data)
	if err != nil {
		return err
	}
	if current := d.n.ringState.Load().current; doc.Cluster == current.Cluster() && doc.Version < current.Version() {
		return nil
	}
	return d.n.reconfigurer.Load().Adopt(doc)
}

// ringFetchTimeout is how long a peer's request that uses a newer ring waits for this node to fetch
// that ring. fetchBeforeServing uses the same timeout for its retries.
const ringFetchTimeout = 2 * time.Second

// fetchRing blocks until this node has installed at least the given ring version. If necessary, it
// fetches the ring from the peer whose request uses that version.
func (n *Node) fetchRing(from transport.Peer, version uint64) error {
	ctx, cancel := context.WithTimeout(context.Background(), ringFetchTimeout)
	defer cancel()
	// Run one fetch at a time. Requests that arrive in the meantime then find the ring installed.
	select {
	case n.ringFetchSem <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("could not fetch ring version %d, which the request uses: %w", version, ctx.Err())
	}
	defer func() { <-n.ringFetchSem }()
	chain := n.bootstrapper.Chain()
	if chain.Document().Version < version {
		data, err := n.peers.CallNodeAt(ctx, from.Node, from.Addr, cluster.KindDocument, []byte("ring"))
		if err != nil {
			return fmt.Errorf("could not fetch ring version %d, which the request uses: %w", version, err)
		}
		if err := (ringDocument{n}).Merge(data); err != nil {
			return err
		}
	}
	// Another goroutine may have saved the ring but not installed it yet.
	if n.view.Load().Ring.Version() < version {
		return n.installRing(*chain.Document())
	}
	return nil
}

// ringVersion returns the version of this node's ring, or 0 if it has none yet.
func (n *Node) ringVersion() uint64 {
	if r := n.ringState.Load(); r != nil {
		return r.current.Version()
	}
	return 0
}

// memberCount returns the number of members of this node's ring, or 0 if it has no ring yet.
func (n *Node) memberCount() int {
	if r := n.ringState.Load(); r != nil {
		return len(r.current.Members())
	}
	return 0
}

// isJoining reports whether the node with the given UUID is a member of r that is still joining.
func isJoining(r *ring.Ring, uuid string) bool {
	i, member := r.Index(uuid)
	return member && r.Members()[i].Status == ring.StatusJoining
}
