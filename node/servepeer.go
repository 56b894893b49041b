package node

import (
	"context"
	"fmt"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/repair/cleanup"
	"cartwheel/ring"
)

// servePeer takes a peer's request. It runs on the connection's reader: what may wait for
// a disk or another node gets a goroutine, bounded by the transport's inbound limit.
//
//	the sender                     the request
//	has a newer ring               waits until this node has fetched that ring (catchUp)
//	is no member of the ring       is refused
//	is two or more rings behind    is refused, because it runs on an old copy of its data directory
//
// Hellos, first rings, joins and requests for a document skip these checks: a node needs them to get a ring.
func (n *Node) servePeer(from transport.Peer, req transport.Request, reply func(transport.Response)) {
	v := n.view.Load()
	switch kind := cluster.Kind(req.Kind); {
	// Without a view each part says that there is no ring yet.
	case v == nil, kind == cluster.KindHello, kind == cluster.KindForm, kind == cluster.KindJoin, kind == cluster.KindDocument:
		n.serve(from, req, reply)
	case req.Ring > v.Ring.Version():
		hold := n.repair.grace.Hold()
		n.requests.Go(func() {
			defer hold.Release()
			if err := n.catchUp(from, req.Ring); err != nil {
				answer(reply, nil, err)
				return
			}
			n.serveMember(from, req, reply)
		})
	default:
		n.serveMember(from, req, reply)
	}
}

// serveMember serves a request if it is a member's. A member that was removed or given up may still run, and nobody counts
// on what it has under way.
func (n *Node) serveMember(from transport.Peer, req transport.Request, reply func(transport.Response)) {
	r := n.enter()
	defer n.entering.End(r.Version())
	if i, member := r.Index(from.Node); !member || r.Members()[i].Dead {
		answer(reply, nil, fmt.Errorf("node %s is not a member in ring version %d", from.Node, r.Version()))
		return
	}
	// Package replica refuses its own requests in a form that coordinators understand.
	if kind := cluster.Kind(req.Kind); cluster.FromOldCopy(req.Ring, r.Version()) &&
		kind != cluster.KindRead && kind != cluster.KindMerge && kind != cluster.KindForward {
		answer(reply, nil, fmt.Errorf("the request was sent with ring version %d, and this node has version %d", req.Ring, r.Version()))
		return
	}
	n.serve(from, req, reply)
}

// enter counts a request as entering under the present ring, and returns that.
func (n *Node) enter() *ring.Ring {
	for {
		r := n.view.Load().Ring
		if n.entering.Begin(r.Version()); n.view.Load().Ring == r { // see [cluster.UnderWay]
			return r
		}
		n.entering.End(r.Version())
	}
}

// serve hands a request to the part that serves its kind. serve must not block, as it may run on the connection's reader.
func (n *Node) serve(from transport.Peer, req transport.Request, reply func(transport.Response)) {
	if _, _, registered := n.endpoints.Lookup(cluster.Kind(req.Kind)); registered {
		n.endpoints.Dispatch(from, req, reply)
		return
	}
	switch kind := cluster.Kind(req.Kind); kind {
	case cluster.KindRead, cluster.KindMerge:
		// Clients of other nodes wait for this replica, so repair has to slow down for them, too.
		began := time.Now()
		n.server.ServeTraced(n.tracer, from, req, func(resp transport.Response) {
			n.repair.throttle.Foreground(time.Since(began))
			reply(resp)
		})
	// The throttle is not told: a forwarded put waits for other nodes, and its sender counts that time.
	case cluster.KindForward:
		hold := n.repair.grace.Hold() // the put has its own only later, on another goroutine
		n.server.ServeTraced(n.tracer, from, req, func(resp transport.Response) {
			hold.Release()
			reply(resp)
		})
	case cluster.KindTrace:
		answer(reply, nil, n.tracer.Hear(from.Node, req.Payload))
	case cluster.KindItems:
		n.repair.receiver.Serve(req.Payload, func(payload []byte, err error) { answer(reply, payload, err) })
	case cluster.KindBackupItems:
		n.backups.unpaced.Serve(req.Payload, func(payload []byte, err error) { answer(reply, payload, err) })
	case cluster.KindPage:
		n.requests.Go(func() { n.servePage(req, reply) })
	default:
		n.requests.Go(func() {
			payload, err := n.serveQuestion(from.Node, kind, req.Payload)
			answer(reply, payload, err)
		})
	}
}

// serveQuestion answers what may wait for a disk or another node.
func (n *Node) serveQuestion(from string, kind cluster.Kind, payload []byte) ([]byte, error) {
	switch kind {
	case cluster.KindHello, cluster.KindForm, cluster.KindReplace:
		return n.former.Serve(kind, payload)
	case cluster.KindJoin, cluster.KindBallot, cluster.KindDone:
		if c := n.changer.Load(); c != nil {
			return c.Serve(from, kind, payload)
		}
		return nil, rpc.ErrNoRing
	case cluster.KindDocument, cluster.KindPush:
		return n.serveGossip(kind, payload)
	case cluster.KindRoots, cluster.KindBranches, cluster.KindLeaves, cluster.KindRescan, cluster.KindDirty, cluster.KindEnd:
		return n.repair.keeper.Serve(from, kind, payload)
	case cluster.KindKeys, cluster.KindFetch:
		return n.repair.giveAway(func() ([]byte, error) { return n.repair.keeper.Serve(from, kind, payload) })
	case cluster.KindReapStep, cluster.KindReapBarrier, cluster.KindReapVouch, cluster.KindReapDrop,
		cluster.KindReapNumbers, cluster.KindReapWitness, cluster.KindTombstones:
		return n.repair.reaper.Serve(context.Background(), kind, payload)
	case cluster.KindBucketEmpty:
		return n.buckets.serve(string(payload))
	case cluster.KindBackupStanding, cluster.KindBackupScan, cluster.KindBackupCopies:
		defer n.repair.grace.Hold().Release() // no sifting ends between its read and its last look for doubts
		return n.backups.Serve(kind, payload)
	case cluster.KindBehind:
		return n.serveBehind(payload)
	case cluster.KindHas:
		return n.repair.giveAway(func() ([]byte, error) { return cleanup.Answer(n.cluster(), n.copies, payload) })
	case cluster.KindScrub, cluster.KindScrubNow:
		return n.serveScrub(kind)
	case cluster.KindOwners:
		return n.serveOwners()
	case cluster.KindTell:
		return n.api.Tell(payload)
	}
	return nil, fmt.Errorf("%w %d: this node may be running an older version", cluster.ErrUnknownKind, kind)
}

func (n *Node) serveGossip(kind cluster.Kind, payload []byte) ([]byte, error) {
	if g := n.gossip.Load(); g != nil {
		return g.Serve(kind, payload)
	}
	// Members that start at the same time fetch the metadata from each other before they start gossip.
	// A node that has lost a document has no copy to offer until it has fetched or reported that document.
	name := string(payload)
	if d := n.documents()[name]; kind == cluster.KindDocument && d != nil && n.rings.Load() != nil && !n.lostDocument(name) {
		return d.Encode()
	}
	return nil, rpc.ErrNoRing
}

func answer(reply func(transport.Response), payload []byte, err error) {
	if err != nil {
		reply(transport.Response{Status: transport.StatusError, Payload: []byte(err.Error())})
		return
	}
	reply(transport.Response{Payload: payload})
}
