package rpc

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
)

// DefaultTimeout limits a remote call whose context has no deadline.
const DefaultTimeout = 5 * time.Second

// ErrNoRing is returned for a request that needs the ring before the node has one.
var ErrNoRing = errors.New("this node has no ring yet")

// Client sends requests to other nodes. All fields must be set before the first call.
type Client struct {
	Self      string  // this node's UUID
	Local     *Server // serves the requests that this node sends to itself
	Transport *transport.Transport
	// Resolve returns the current peer address of the member with the given UUID.
	Resolve func(member string) (addr string, err error)
	// RingVersion returns the version of this node's ring, or 0 if it has none yet.
	RingVersion func() uint64
}

// Call implements [cluster.Call]. A request to this node itself does not use the network.
func (c *Client) Call(ctx context.Context, member string, kind cluster.Kind, payload []byte) ([]byte, error) {
	if member == c.Self {
		return c.Local.CallLocal(ctx, member, kind, payload)
	}
	addr, err := c.Resolve(member)
	if err != nil {
		return nil, err
	}
	return c.CallNodeAt(ctx, member, addr, kind, payload)
}

// CallAddr sends a request to whichever node is at addr, and waits for the response until ctx is
// done. It implements [cluster.CallAddr].
func (c *Client) CallAddr(ctx context.Context, addr string, kind cluster.Kind, payload []byte) ([]byte, error) {
	return c.CallNodeAt(ctx, "", addr, kind, payload)
}

// CallNodeAt sends a request to addr and waits for the response until ctx is done. The request may
// still be carried out after that. Unless uuid is empty, the call fails if another node is at addr.
func (c *Client) CallNodeAt(ctx context.Context, uuid, addr string, kind cluster.Kind, payload []byte) ([]byte, error) {
	budget := DefaultTimeout
	if deadline, ok := ctx.Deadline(); ok {
		budget = time.Until(deadline)
	}
	type result struct {
		resp transport.Response
		err  error
	}
	done := make(chan result, 1) // buffered, because the response may arrive after ctx is done
	req := transport.Request{Kind: transport.Kind(kind), Ring: c.RingVersion(), Timeout: budget, Node: uuid, Payload: payload}
	countResponses(ctx, c.Transport, addr)
	c.Transport.Call(addr, req, func(resp transport.Response, err error) { done <- result{resp, err} })
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case r := <-done:
		if err := callError(addr, r.resp, r.err); err != nil {
			return nil, err
		}
		return r.resp.Payload, nil
	}
}

// callError translates the outcome of a transport call into the errors that [cluster.CallAddr]
// documents. It returns nil if the call succeeded.
func callError(addr string, resp transport.Response, err error) error {
	switch {
	case errors.Is(err, transport.ErrDuplicateNode):
		return fmt.Errorf("%w (the other process listens at %s)", cluster.ErrDuplicate, addr)
	case errors.Is(err, transport.ErrSelf):
		return cluster.ErrSelf
	case errors.Is(err, transport.ErrNotPeer):
		return notPeerError{err}
	case err != nil:
		return err
	case resp.Status == transport.StatusError:
		return fmt.Errorf("node at %s: %s", addr, resp.Payload)
	case resp.Status == transport.StatusRefused:
		return fmt.Errorf("node at %s: %w", addr, cluster.ErrRefused)
	case resp.Status != transport.StatusOK:
		return fmt.Errorf("node at %s: status %d", addr, resp.Status)
	}
	return nil
}

// notPeerError makes a transport.ErrNotPeer also match cluster.ErrNotPeer, and keeps its text.
type notPeerError struct{ error }

func (e notPeerError) Unwrap() []error { return []error{e.error, cluster.ErrNotPeer} }

// AllMembers returns the UUIDs of the members that have not been force-removed, in ring order. The
// list includes this node, and members that are down.
func AllMembers(v *cluster.View) []string { return membersExcept(v, -1) }

// OtherMembers is like AllMembers, but leaves out this node.
func OtherMembers(v *cluster.View) []string { return membersExcept(v, v.Self) }

// membersExcept returns the UUIDs of all members except the force-removed ones and the member with
// the index skip.
func membersExcept(v *cluster.View, skip int) (uuids []string) {
	for i, m := range v.Ring.Members() {
		if i != skip && !m.Dead {
			uuids = append(uuids, m.UUID)
		}
	}
	return uuids
}

// IsUnresponsive reports whether err means that the member did not respond at all. A response from
// a different node at the member's address does not count as a response.
func IsUnresponsive(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, transport.ErrTimeout) || errors.Is(err, transport.ErrUnreachable) ||
		errors.Is(err, transport.ErrWrongNode) || errors.Is(err, transport.ErrWrongCluster)
}
