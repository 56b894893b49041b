package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/repair/rebalance"
	"cartwheel/ring"
)

// rings is the ring that this node serves by, and the one before.
type rings struct {
	now, before *ring.Ring // before is nil if the node never had the version before
	encoded     []byte     // the document of now
	digest      uint64     // of encoded
	since       time.Time  // when the node got it
}

// serveBy makes doc, which is on the disk, the ring that this node serves by. An older one changes nothing.
func (n *Node) serveBy(doc ring.Document) error {
	r, err := ring.New(doc)
	if err != nil {
		return fmt.Errorf("invalid ring document: %w", err)
	}
	next := &rings{now: r, since: time.Now(), digest: ring.Hash(doc.Cluster, doc.Hash())}
	if next.encoded, err = doc.Encode(); err != nil {
		return err
	}
	n.viewing.Lock()
	old := n.rings.Load()
	if old != nil && r.Version() == old.now.Version()+1 {
		next.before = old.now
	}
	if old == nil || r.Version() > old.now.Version() {
		n.rings.Store(next)
		n.transport.SetCluster(doc.Part()) // another one if this node goes on with some members alone
	}
	n.viewing.Unlock()
	// Without gossip the node is just joining, and makes its first view soon.
	if g := n.gossip.Load(); g != nil {
		n.losses.SetRing(r)
		n.renewView()
		g.Publish()
	}
	return nil
}

// living returns the members that were not given up.
func living(members []ring.Member) []ring.Member {
	return slices.DeleteFunc(slices.Clone(members), func(m ring.Member) bool { return m.Dead })
}

// ringDocument is the ring as gossip spreads it.
type ringDocument struct{ n *Node }

func (d ringDocument) Digest() uint64          { return d.n.rings.Load().digest }
func (d ringDocument) Encode() ([]byte, error) { return d.n.rings.Load().encoded, nil }

// Merge takes the ring of another member if it is newer.
func (d ringDocument) Merge(data []byte) error {
	doc, err := ring.DecodeDocument(data)
	if err != nil {
		return err
	}
	if now := d.n.rings.Load().now; doc.Cluster == now.Cluster() && doc.Version < now.Version() {
		return nil
	}
	return d.n.changer.Load().Take(doc)
}

// catchUpWithin is how long a request of a newer ring waits for that ring.
const catchUpWithin = 2 * time.Second

// catchUp returns when this node serves by the ring of that version, which it fetches from the member that has it.
func (n *Node) catchUp(from transport.Peer, version uint64) error {
	ctx, cancel := context.WithTimeout(context.Background(), catchUpWithin)
	defer cancel()
	// One at a time: the requests that come meanwhile find that the ring is here.
	select {
	case n.catching <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("could not fetch ring version %d, which the request uses: %w", version, ctx.Err())
	}
	defer func() { <-n.catching }()
	chain := n.former.Chain()
	if chain.Document().Version < version {
		data, err := n.peers.CallNodeAt(ctx, from.Node, from.Addr, cluster.KindDocument, []byte("ring"))
		if err != nil {
			return fmt.Errorf("could not fetch ring version %d, which the request uses: %w", version, err)
		}
		if err := (ringDocument{n}).Merge(data); err != nil {
			return err
		}
	}
	// Another goroutine may have taken the ring, and not have come to serve by it yet.
	if n.view.Load().Ring.Version() < version {
		return n.serveBy(*chain.Document())
	}
	return nil
}

// newChanger returns what decides with the other members which ring comes next.
func (n *Node) newChanger() (*membership.Changer, error) {
	return membership.NewChanger(membership.ChangerConfig{
		Self: n.self.UUID, Chain: n.former.Chain(), Store: n.dir, Call: n.peers.Call, Alive: n.isAlive, State: n.progress.Report, Logger: n.log,
		RemovalRisk: n.removalRisk, CallAddr: n.peers.CallAddr,
		Paced: func(p membership.Pace) { n.repair.throttle.Hold(p.Paused, p.Rate) },
		Taken: func(doc ring.Document) {
			if err := n.serveBy(doc); err != nil {
				n.log.Error("could not apply a new ring version", "err", err)
			}
		},
	})
}

// isAlive reports whether gossip sees a member.
func (n *Node) isAlive(uuid string) bool {
	v := n.view.Load()
	if v == nil {
		return false
	}
	i, member := v.Ring.Index(uuid)
	return member && (i == v.Self || v.Alive[i])
}

// errLeft ends a node that has left the cluster in order.
var errLeft = errors.New("the node has left the cluster")

// newProgressReporter returns the source of this node's progress reports during a membership change.
func (n *Node) newProgressReporter() *rebalance.Reporter {
	return rebalance.NewReporter(rebalance.Config{
		View: n.cluster, Store: n.store, AntiEntropy: n.repair.keeper, OpenIncidents: n.losses.OpenDigest,
		Drained: func(version uint64) bool {
			return n.coord.Drained(version) && n.repair.sender.Drained(version) && n.endpoints.Drained(version)
		},
		Retire: func() bool {
			drained := n.drainer.Retire(time.Now())
			if drained {
				n.coord.Close() // This rejects new requests, and finishes those in flight.
			}
			return drained
		},
	})
}
