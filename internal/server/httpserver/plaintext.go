package httpserver

import (
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// plainHosts is how many hosts of plain clients are kept. A further one takes the place of the least recent.
	plainHosts = 16
	// plainMemory is for how long a host is kept after its last plain connection.
	plainMemory = 10 * time.Minute
)

// plainConns knows who comes without TLS to a listener that has it. It is safe for concurrent use.
type plainConns struct {
	total atomic.Int64

	mu   sync.Mutex
	open map[*eitherConn]bool // bounded by the listener
	last map[string]time.Time // by host
}

// add notes a connection. It counts if the client could have had TLS.
func (p *plainConns) add(c *eitherConn, counts bool) {
	if counts {
		p.total.Add(1)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open == nil {
		p.open, p.last = map[*eitherConn]bool{}, map[string]time.Time{}
	}
	p.open[c] = true
}

func (p *plainConns) remove(c *eitherConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open[c] {
		delete(p.open, c)
		p.seen(c, time.Now())
	}
}

// seen notes the host of a connection. p.mu is held.
func (p *plainConns) seen(c net.Conn, now time.Time) {
	host := c.RemoteAddr().String()
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	if p.last[host] = now; len(p.last) > plainHosts {
		delete(p.last, slices.MinFunc(slices.Collect(maps.Keys(p.last)), func(a, b string) int { return p.last[a].Compare(p.last[b]) }))
	}
}

// PlainClients returns the hosts that had a connection without TLS lately, each with the last time.
func (l *Listener) PlainClients() map[string]time.Time {
	p, now := &l.plain, time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.open {
		p.seen(c, now)
	}
	maps.DeleteFunc(p.last, func(_ string, at time.Time) bool { return now.Sub(at) > plainMemory })
	return maps.Clone(p.last)
}

// Plain returns how many connections came without TLS although it was offered.
func (l *Listener) Plain() int64 { return l.plain.total.Load() }

// EndPlain closes the connections without TLS, also in the middle of a request.
func (l *Listener) EndPlain() {
	l.plain.mu.Lock()
	defer l.plain.mu.Unlock()
	for c := range l.plain.open {
		_ = c.Conn.Close() // net/http notices, and does the rest
	}
}
