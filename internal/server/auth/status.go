package auth

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxObservedClients = 16        // clients that Status lists separately; see clientEntry
	observedRetention  = time.Hour // how long Status lists a client after its last request
)

// Status describes the policy that a gate enforces, which may differ from the configuration if a
// reload has failed.
type Status struct {
	Mode        Mode
	Tokens      int
	Digest      string           // fingerprint of the tokens; empty if Mode is Off
	TokensError string           // why the current tokens file was rejected
	AuditError  string           // why the audit log cannot be written
	Observed    uint64           // requests that were served in mode Observe, but that Require would refuse
	Sightings   []ObservedClient // the senders of those requests, most recent first; only in mode Observe
}

// ObservedClient is a client whose requests mode Require would refuse.
type ObservedClient struct {
	Client
	Why      string // why its last request would be refused
	Requests uint64
	Last     time.Time
}

// Status returns a snapshot of the gate's state. It does not block on file I/O.
func (g *Gate) Status() Status {
	p := g.policy.Load()
	s := Status{Mode: p.Mode, Tokens: len(p.byName), Digest: p.digest, TokensError: g.reloadErr.String(),
		AuditError: cmp.Or(g.audit.writeErr.String(), g.audit.openErr.String()), Observed: g.observed.total.Load()}
	if p.Mode == Observe {
		s.Sightings = g.observed.sortedClients()
	}
	return s
}

// Observed records a request that is served only because the mode is Observe.
func (g *Gate) Observed(c Client, reason string, now time.Time) {
	o := &g.observed
	o.total.Add(1)
	o.mu.Lock()
	defer o.mu.Unlock()
	s := clientEntry(o.clients, c, maxObservedClients)
	s.Why, s.Requests, s.Last = reason, s.Requests+1, now
}

// observedClients tracks the clients whose requests are served only because the mode is Observe.
type observedClients struct {
	total   atomic.Uint64
	mu      sync.Mutex
	clients map[Client]*ObservedClient
}

// sortedClients returns the clients that were served only because the mode is Observe, most
// recently seen first.
func (o *observedClients) sortedClients() (list []ObservedClient) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for c, s := range o.clients {
		list = append(list, ObservedClient{c, s.Why, s.Requests, s.Last})
	}
	slices.SortFunc(list, func(a, b ObservedClient) int {
		return cmp.Or(b.Last.Compare(a.Last), cmp.Compare(a.Address, b.Address))
	})
	return list
}

// pruneExpired removes the clients that have not been seen for observedRetention.
func (o *observedClients) pruneExpired(now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.clients, func(_ Client, s *ObservedClient) bool { return now.Sub(s.Last) >= observedRetention })
}
