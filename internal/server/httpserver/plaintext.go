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
	// maxPlaintextHosts limits the number of remembered hosts. A further host evicts the least
	// recent one.
	maxPlaintextHosts = 16
	// plaintextHostRetention is how long a host is remembered after its last plaintext connection.
	plaintextHostRetention = 10 * time.Minute
)

// plaintextTracker tracks the clients that connect without TLS to a listener that supports TLS. It
// is safe for concurrent use.
type plaintextTracker struct {
	total atomic.Int64

	mu       sync.Mutex
	open     map[*sniffingConn]bool // bounded by the connection limit
	lastSeen map[string]time.Time   // by host
}

// add registers an open plaintext connection. It increases the total only if the client could have
// used TLS.
func (p *plaintextTracker) add(c *sniffingConn, tlsOffered bool) {
	if tlsOffered {
		p.total.Add(1)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open == nil {
		p.open, p.lastSeen = map[*sniffingConn]bool{}, map[string]time.Time{}
	}
	p.open[c] = true
}

// remove unregisters a plaintext connection, and records that its host was seen now. It does
// nothing if c is not registered.
func (p *plaintextTracker) remove(c *sniffingConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open[c] {
		delete(p.open, c)
		p.recordHostLocked(c, time.Now())
	}
}

// recordHostLocked records that the host of c was seen at the given time. The caller must hold
// p.mu.
func (p *plaintextTracker) recordHostLocked(c net.Conn, now time.Time) {
	host := c.RemoteAddr().String()
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	if p.lastSeen[host] = now; len(p.lastSeen) > maxPlaintextHosts {
		delete(p.lastSeen, slices.MinFunc(slices.Collect(maps.Keys(p.lastSeen)), func(a, b string) int { return p.lastSeen[a].Compare(p.lastSeen[b]) }))
	}
}

// PlaintextClients returns the hosts that recently had a connection without TLS, with the time at
// which each was last seen.
func (l *Listener) PlaintextClients() map[string]time.Time {
	p, now := &l.plaintext, time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.open {
		p.recordHostLocked(c, now)
	}
	maps.DeleteFunc(p.lastSeen, func(_ string, at time.Time) bool { return now.Sub(at) > plaintextHostRetention })
	return maps.Clone(p.lastSeen)
}

// PlaintextConns returns the total number of connections that did not use TLS although it was
// offered.
func (l *Listener) PlaintextConns() int64 { return l.plaintext.total.Load() }

// ClosePlaintextConns closes all connections without TLS, even in the middle of a request.
func (l *Listener) ClosePlaintextConns() {
	l.plaintext.mu.Lock()
	defer l.plaintext.mu.Unlock()
	for c := range l.plaintext.open {
		_ = c.Conn.Close() // The server notices the closed socket and cleans up.
	}
}
