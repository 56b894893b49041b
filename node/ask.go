package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
)

// errNoRing is the answer to what needs the ring before it is known.
var errNoRing = errors.New("this node has no ring yet")

// askMember asks a member of the ring, wherever it is now.
func (n *Node) askMember(ctx context.Context, member string, kind cluster.Kind, payload []byte) ([]byte, error) {
	g := n.gossip.Load()
	if g == nil {
		return nil, errNoRing
	}
	for _, p := range g.Peers() {
		if p.UUID == member {
			return n.ask(ctx, member, p.Peer, kind, payload)
		}
	}
	return nil, fmt.Errorf("there is no member %s", member)
}

// callBudget bounds a call whose context has no deadline.
const callBudget = 5 * time.Second

// call asks whichever node is at addr and waits: see [cluster.CallAddr].
func (n *Node) call(ctx context.Context, addr string, kind cluster.Kind, payload []byte) ([]byte, error) {
	return n.ask(ctx, "", addr, kind, payload)
}

// ask asks the node with this uuid, "" for any, at addr and waits for its answer until ctx
// ends; what it asked for may then still happen.
func (n *Node) ask(ctx context.Context, uuid, addr string, kind cluster.Kind, payload []byte) ([]byte, error) {
	budget := callBudget
	if deadline, ok := ctx.Deadline(); ok {
		budget = time.Until(deadline)
	}
	type result struct {
		resp transport.Response
		err  error
	}
	done := make(chan result, 1) // room for the answer that comes after ctx ended
	n.transport.Call(addr, transport.Request{Kind: transport.Kind(kind), Ring: n.ringVersion(), Budget: budget, Node: uuid, Payload: payload},
		func(resp transport.Response, err error) { done <- result{resp, err} })
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case r := <-done:
		switch {
		case errors.Is(r.err, transport.ErrDuplicateNode):
			return nil, fmt.Errorf("%w (the other process listens at %s)", cluster.ErrDuplicate, addr)
		case errors.Is(r.err, transport.ErrSelf):
			return nil, cluster.ErrSelf
		case errors.Is(r.err, transport.ErrNotPeer):
			return nil, notPeerError{r.err}
		case r.err != nil:
			return nil, r.err
		case r.resp.Status == transport.StatusError:
			return nil, fmt.Errorf("node at %s: %s", addr, r.resp.Payload)
		case r.resp.Status == transport.StatusRefused:
			return nil, fmt.Errorf("node at %s: %w", addr, cluster.ErrRefused)
		case r.resp.Status >= transport.StatusHandler: // so the first version says that it does not know a kind
			return nil, fmt.Errorf("node at %s: status %d, %.200q", addr, r.resp.Status, r.resp.Payload)
		case r.resp.Status != transport.StatusOK:
			return nil, fmt.Errorf("node at %s: status %d", addr, r.resp.Status)
		}
		return r.resp.Payload, nil
	}
}

// notPeerError makes a transport.ErrNotPeer also match cluster.ErrNotPeer, and keeps its text.
type notPeerError struct{ error }

func (e notPeerError) Unwrap() []error { return []error{e.error, cluster.ErrNotPeer} }

// ringVersion returns the version of the ring that this node has, 0 before it is known.
func (n *Node) ringVersion() uint64 {
	if r := n.rings.Load(); r != nil {
		return r.now.Version()
	}
	return 0
}
