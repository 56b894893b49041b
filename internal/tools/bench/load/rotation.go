package load

import (
	"bufio"
	"context"
	"slices"
	"sync/atomic"

	"cartwheel/client"
)

// Rotation sends the requests of all clients to the targets in turn. If each client stayed with one
// target, the fastest targets would supply nearly all samples. The clients share the connections, of
// which a target has at most one for each client. A Rotation is safe for concurrent use.
//
// A target keeps its share however slow it is, and even if its requests time out. It loses its turns
// for the time of a suspension only after a connection attempt has failed.
type Rotation struct {
	targets []memberLinks // indexed like Access.Targets
	// Reads and writes take turns separately, because their latencies are reported separately.
	reads, writes atomic.Uint64
}

// NewRotation returns a Rotation over the targets of a. Each of its connections is closed when the
// context of the request that has opened the connection is canceled.
func (a Access) NewRotation() *Rotation {
	r := &Rotation{targets: make([]memberLinks, len(a.Targets))}
	r.Avoid(nil)
	return r
}

// Avoid leaves out the targets with the given indices until the next call, as a load balancer does
// with nodes that are down. All other targets get their turns again.
func (r *Rotation) Avoid(targets []int) {
	for i := range r.targets {
		wasUsed := r.targets[i].reachable.Swap(!slices.Contains(targets, i))
		if !wasUsed {
			r.targets[i].closeIdle() // The node may have restarted.
		}
	}
}

// next returns the target of a request, with an idle connection or else the zero link. If no target
// is usable, it returns one of them anyway.
func (r *Rotation) next(kind client.RequestKind) (target int, idle link) {
	turns := &r.writes
	if kind == client.ReadRequest {
		turns = &r.reads
	}

	// An unusable target uses up its turn, or else its successor would get a double share.
	for {
		target = int((turns.Add(1) - 1) % uint64(len(r.targets)))
		if r.targets[target].isUsable() || !r.hasUsableTarget() {
			return target, r.targets[target].take()
		}
	}
}

func (r *Rotation) hasUsableTarget() bool {
	for i := range r.targets {
		if r.targets[i].isUsable() {
			return true
		}
	}
	return false
}

// connectTarget prepares a connection to a target. With a Rotation, it borrows the connection, which
// roundTrip returns.
func (c *Client) connectTarget(ctx context.Context, kind client.RequestKind) error {
	r := c.access.Rotation
	if r == nil {
		return c.Connect(ctx)
	}

	target, l := r.next(kind)
	links := &r.targets[target]
	if l.conn == nil {
		l.in = bufio.NewReaderSize(nil, readBufferBytes)
		if err := l.open(ctx, c.access, c.access.Targets[target]); err != nil {
			links.suspend()
			return err
		}
		links.resume()
	}

	c.borrowLink(l, links)
	return nil
}

// shareLink hands the client's own connection over to its Rotation.
func (c *Client) shareLink() {
	if c.access.Rotation != nil && c.conn != nil {
		c.access.Rotation.targets[c.target].put(c.link)
		c.link = link{}
	}
}
