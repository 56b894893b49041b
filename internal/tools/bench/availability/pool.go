package availability

import (
	"sync"

	"cartwheel/internal/tools/bench/load"
)

// pool keeps the idle clients of each node. A client knows only its own node, so it cannot fail over to another one.
type pool struct {
	access load.Access

	mu   sync.Mutex
	idle [][]*load.Client // by target
}

func newPool(access load.Access) *pool {
	return &pool{access: access, idle: make([][]*load.Client, len(access.Targets))}
}

func (p *pool) size() int { return len(p.access.Targets) }

// with calls do with a client of the node that is not in use elsewhere.
func (p *pool) with(node int, do func(*load.Client) error) error {
	c := p.take(node)
	err := do(c)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle[node] = append(p.idle[node], c)
	return err
}

func (p *pool) take(node int) *load.Client {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := len(p.idle[node]) - 1; last >= 0 {
		c := p.idle[node][last]
		p.idle[node] = p.idle[node][:last]
		return c
	}
	one := p.access
	one.Targets = one.Targets[node : node+1]
	return one.Client(0)
}

// close closes all connections. No client may be in use.
func (p *pool) close() {
	for _, clients := range p.idle {
		for _, c := range clients {
			c.Close()
		}
	}
}
