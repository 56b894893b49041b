package load

import (
	"bufio"
	"bytes"
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/client"
)

const (
	// suspension is how long requests avoid a member after a connection to it has failed.
	suspension = 5 * time.Second
	// maxIdleTime is how long a shared connection is kept without a request. It is well below the nodes' limit.
	maxIdleTime = 10 * time.Second
)

// Routing lets the clients of a load send each request to an owner of its key, as a ring-aware Go client does. The clients
// share their connections to the members, so that the number of connections stays near the number of clients. A request
// goes to a target if no owner is reachable, or if the ring has changed. Routing is safe for concurrent use.
type Routing struct {
	routes  *client.Routes
	members []memberLinks // parallel to routes.Members
	stale   atomic.Bool   // a receipt has shown a newer ring
}

// memberLinks holds the idle connections to one member.
type memberLinks struct {
	reachable atomic.Bool // the member was reachable when the Routing was created, and has not been excluded

	mu             sync.Mutex
	idle           []link // the most recently used connection is last
	suspendedUntil time.Time
}

// NewRouting checks which members are reachable at their advertised addresses, and returns a Routing that uses only those.
// A connection of a Routing is closed when the context of the request that has opened it is canceled.
func (a Access) NewRouting(ctx context.Context, routes *client.Routes) *Routing {
	r := &Routing{routes: routes, members: make([]memberLinks, len(routes.Members))}
	var checks sync.WaitGroup
	for i, m := range routes.Members {
		if m.Up && m.AllowsToken(a.Token, a.TLS != nil) {
			checks.Go(func() {
				l, err := a.connectMember(ctx, m)
				r.members[i].reachable.Store(err == nil)
				l.close()
			})
		}
	}
	checks.Wait()
	return r
}

// Reachable returns the members that receive requests.
func (r *Routing) Reachable() (members []client.RouteMember) {
	for i, m := range r.routes.Members {
		if r.members[i].reachable.Load() {
			members = append(members, m)
		}
	}
	return members
}

// Exclude stops sending requests to a member.
func (r *Routing) Exclude(m client.RouteMember) {
	if i := slices.Index(r.routes.Members, m); i >= 0 {
		r.members[i].reachable.Store(false)
	}
}

// connectMember opens a connection on which the member has identified itself.
func (a Access) connectMember(ctx context.Context, m client.RouteMember) (link, error) {
	l := link{in: bufio.NewReaderSize(nil, readBufferBytes)}
	if err := l.open(ctx, a, m.HTTP); err != nil {
		return link{}, err
	}
	limited, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	if err := m.Identify(limited, l.conn); err != nil {
		l.close()
		return link{}, err
	}
	return l, nil
}

// connectFor prepares the connection for a request. With a Routing, it borrows a connection to an owner of the key, which
// roundTrip returns. Otherwise it connects to a target.
func (c *Client) connectFor(ctx context.Context, key string, kind client.RequestKind) error {
	r := c.access.Routing
	if r == nil || r.stale.Load() {
		return c.connectTarget(ctx, kind)
	}
	if kind == client.WriteRequest && c.access.Linearizable {
		kind = client.SerializedRequest
	}
	var buf [3]int
	for _, i := range r.routes.AppendCoordinators(buf[:0], client.Key{Type: c.bucketType, Bucket: c.access.Bucket, Key: key}, c.access.N, kind) {
		member := &r.members[i]
		if !member.isUsable() {
			continue
		}
		l := member.take()
		if l.conn == nil {
			var err error
			if l, err = c.access.connectMember(ctx, r.routes.Members[i]); err != nil && ctx.Err() == nil {
				member.suspend()
			}
		}
		if l.conn != nil {
			c.borrowLink(l, member)
			return nil
		}
	}
	return c.connectTarget(ctx, kind)
}

// borrowLink makes the next request use l, which returnLink then gives back to from.
func (c *Client) borrowLink(l link, from *memberLinks) {
	c.own = c.link
	c.link = l
	c.borrowedFrom = from
}

// returnLink gives back the connection that connectFor has borrowed. failed means that the connection broke or timed out.
func (c *Client) returnLink(failed bool) {
	switch {
	case failed && c.access.Routing == nil: // A target of a Rotation keeps its share.
		c.borrowedFrom.closeIdle()
	case failed && c.ctx.Err() == nil:
		c.borrowedFrom.suspend()
	case c.conn != nil:
		c.borrowedFrom.put(c.link)
	}
	c.link, c.borrowedFrom = c.own, nil
}

// observeReceipt stops the routing if the receipt has a newer ring. r may be nil.
func (r *Routing) observeReceipt(receipt []byte) {
	if r == nil {
		return
	}
	_, rest, _ := bytes.Cut(receipt, []byte(" ring="))
	text, _, _ := bytes.Cut(rest, []byte(" "))
	if version, err := strconv.ParseUint(string(text), 10, 64); err == nil && version > r.routes.RingVersion {
		r.stale.Store(true)
	}
}

// take returns an idle connection, or the zero link if there is none.
func (m *memberLinks) take() (l link) {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	for len(m.idle) > 0 {
		l, m.idle = m.idle[len(m.idle)-1], m.idle[:len(m.idle)-1]
		if l.ctx.Err() == nil && now.Sub(l.idleSince) < maxIdleTime {
			return l
		}
		l.close()
	}
	return link{}
}

func (m *memberLinks) put(l link) {
	l.idleSince = time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.idle = append(m.idle, l)
}

// suspend makes requests avoid the member for a while, and closes its idle connections, which are probably broken too.
func (m *memberLinks) suspend() {
	m.closeIdle()

	m.mu.Lock()
	defer m.mu.Unlock()
	m.suspendedUntil = time.Now().Add(suspension)
}

// resume ends a suspension.
func (m *memberLinks) resume() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.suspendedUntil = time.Time{}
}

func (m *memberLinks) isUsable() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.reachable.Load() && !time.Now().Before(m.suspendedUntil)
}

func (m *memberLinks) closeIdle() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range m.idle {
		m.idle[i].close()
	}
	m.idle = nil
}
