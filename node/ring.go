package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/cluster/transport"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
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
		Self: n.self.UUID, Chain: n.former.Chain(), Store: n.dir, Call: n.peers.Call, Alive: n.isAlive, State: n.progress, Logger: n.log,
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

// progress says what this node has done of what the next ring waits for. all says that every member has drained version.
func (n *Node) progress(version uint64, all bool) membership.Report {
	v := n.view.Load()
	if v == nil {
		return membership.Report{Waits: "it has no ring yet"}
	}
	disk := n.room()
	r := membership.Report{Version: v.Ring.Version(), Disk: &disk, NVals: v.Placement, Incidents: n.losses.OpenDigest()}
	if r.Version != version {
		r.Waits = fmt.Sprintf("it still has ring version %d", r.Version)
		return r
	}
	if err := n.drained(version); err != nil {
		r.Waits = err.Error()
		return r
	}
	r.Drained, r.JoinerHints = true, n.hintsForJoiners(v.Ring)
	lacks := 0
	if all {
		lacks = n.repair.keeper.Copied(version)
	}
	r.Copied = all && lacks == 0
	unclean := n.unclean(v)
	if all && unclean == "" && left(v) && !n.retire(time.Now()) {
		unclean = "it is waiting for its clients to move to other members"
	}
	// Until all have drained, a late hint may come to somebody who has left and was clean before.
	r.Clean = all && unclean == ""
	switch {
	case lacks > 0:
		r.Waits, r.Lacks = n.copying(v)
	case !all:
		r.Waits = "other members still have requests in flight that started before the change"
	default:
		r.Waits = unclean
	}
	if lacks > 0 || unclean != "" {
		if err := n.store.Failed(); err != nil {
			r.Waits += "; its store has failed: " + err.Error()
		} else if err := n.store.LowOnSpace(); err != nil {
			r.Waits += "; it is in read-only mode: " + err.Error()
		}
	}
	return r
}

// hintsForJoiners counts the hints that this node stores for joining members that have not been force-removed.
func (n *Node) hintsForJoiners(r *ring.Ring) (count int64) {
	for _, h := range n.store.Hints() {
		if i, member := r.Index(h.Owner); member && r.Members()[i].Status == ring.StatusJoining && !r.Members()[i].Dead {
			count += h.Count
		}
	}
	return count
}

// copying says what this node still has to get before it can be one of the next owners.
func (n *Node) copying(v *quorum.View) (waits string, keys int64) {
	c := n.repair.keeper.Copying()
	var from []string
	for _, m := range v.Ring.Members() {
		if slices.Contains(c.From, m.UUID) {
			from = append(from, m.Name)
		}
	}
	return fmt.Sprintf("it is copying %s from %s, with about %s left",
		plural(int64(c.Partitions), "partition"), strings.Join(from, ", "), plural(c.Keys, "key")), c.Keys
}

// plural returns a count with its noun, such as "1 hint" or "2 hints".
func plural(n int64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

var errUnderWay = errors.New("requests that started before the last ring change are still in flight")

// drained returns why something that began here under an older ring may be under way, nil if nothing is.
func (n *Node) drained(version uint64) error {
	if !n.coord.Drained(version) || !n.repair.sender.Drained(version) || !n.entering.Drained(version) {
		return errUnderWay
	}
	// What others sent under the older ring may wait in the store's queue. Members that were removed with it are not
	// asked whether they are done, so nobody else knows of their writes.
	if n.flushed.Load() < version {
		if err := n.store.Names(true, func(*storage.Names) error { return nil }); err != nil {
			return fmt.Errorf("could not flush its pending writes: %w", err)
		}
		n.flushed.Store(version)
	}
	return nil
}

// left reports whether this node has left, and owns nothing any more.
func left(v *quorum.View) bool {
	return v.Self >= 0 && v.Ring.Members()[v.Self].Status == ring.StatusLeft
}

// unclean returns what this node still has for others, "" if nothing. One that has left may not keep hints either.
func (n *Node) unclean(v *quorum.View) string {
	strays, counted := n.repair.keeper.Strays()
	var records, hints int64
	for _, s := range strays {
		records += s.Keys
	}
	if left(v) {
		for _, h := range n.store.Hints() {
			hints += h.Count
		}
	}
	switch {
	case records > 0:
		return fmt.Sprintf("it is transferring %s to the owners", plural(records, "misplaced record"))
	case hints > 0:
		return fmt.Sprintf("it has %s left to deliver", plural(hints, "hint"))
	case !counted:
		return "the node is still scanning its store for records that it has to hand off"
	}
	return ""
}

// errLeft ends a node that has left the cluster in order.
var errLeft = errors.New("the node has left the cluster")

// hasLeft reports whether this node had nothing left for others when it was removed.
func (n *Node) hasLeft() bool {
	// A node retires once it has handed everything over. The rings do not tell: it may be given up before, or miss a ring.
	n.front.mu.RLock()
	defer n.front.mu.RUnlock()
	return !n.front.until.IsZero()
}
