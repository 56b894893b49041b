package load

import "sync"

// Pool keeps the idle clients of each target for the probes, so it has at most as many clients of a
// target as were in use at once. Each client knows only one node, so it cannot fail over and hide
// that node's failures. A Pool is safe for concurrent use.
type Pool struct {
	access Access

	mu   sync.Mutex
	idle [][]*Client // indexed like access.Targets
}

// NewPool returns an empty pool, which the caller closes.
func (a Access) NewPool() *Pool {
	return &Pool{access: a, idle: make([][]*Client, len(a.Targets))}
}

// Borrow returns a client of the given target, and a function that returns the client to the pool.
func (p *Pool) Borrow(target int) (c *Client, release func()) {
	c = p.take(target)
	return c, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.idle[target] = append(p.idle[target], c)
	}
}

// take removes an idle client of the given target from the pool, or creates a client if none is idle.
func (p *Pool) take(target int) *Client {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := len(p.idle[target]) - 1; last >= 0 {
		c := p.idle[target][last]
		p.idle[target] = p.idle[target][:last]
		return c
	}
	return p.access.PinnedClient(target)
}

// Close closes all connections. No client may be in use.
func (p *Pool) Close() {
	for _, clients := range p.idle {
		for _, c := range clients {
			c.Close()
		}
	}
}
