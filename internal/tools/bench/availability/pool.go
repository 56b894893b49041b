package availability

import (
	"sync"

	"cartwheel/internal/tools/bench/load"
)

// clientPool keeps the idle clients of each node. Each client knows only one node, so it cannot
// fail over and hide that node's failures.
type clientPool struct {
	access load.Access

	mu   sync.Mutex
	idle [][]*load.Client // indexed like access.Targets
}

func newClientPool(access load.Access) *clientPool {
	return &clientPool{access: access, idle: make([][]*load.Client, len(access.Targets))}
}

// withClient lends do a client of the given node, and returns the client to the pool afterwards.
func (p *clientPool) withClient(node int, do func(*load.Client) error) error {
	c := p.takeClient(node)
	err := do(c)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle[node] = append(p.idle[node], c)
	return err
}

// takeClient removes an idle client of the given node from the pool, or creates a client if none is
// idle.
func (p *clientPool) takeClient(node int) *load.Client {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := len(p.idle[node]) - 1; last >= 0 {
		c := p.idle[node][last]
		p.idle[node] = p.idle[node][:last]
		return c
	}
	return p.access.PinnedClient(node)
}

// close closes all connections. No client may be in use.
func (p *clientPool) close() {
	for _, clients := range p.idle {
		for _, c := range clients {
			c.Close()
		}
	}
}
