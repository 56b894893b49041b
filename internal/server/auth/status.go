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
	maxSightings = 16        // clients that a status names; see entry for more
	sightingsFor = time.Hour // after its last request a client is named so long
)

// Status says what a gate enforces, which may be less than it was told.
type Status struct {
	Mode        Mode
	Tokens      int
	Digest      string     // of the tokens; empty if Mode is Off
	TokensError string     // why the file's present content does not hold
	AuditError  string     // why the audit log cannot be written
	Observed    uint64     // requests that Observe has served and Require would have refused
	Sightings   []Sighting // their clients, the latest first; only if Mode is Observe
}

// Sighting is a client that Require would refuse.
type Sighting struct {
	Client
	Why      string // of its last request
	Requests uint64
	Last     time.Time
}

// Status returns a snapshot. It waits for no file.
func (g *Gate) Status() Status {
	p := g.policy.Load()
	s := Status{Mode: p.Mode, Tokens: len(p.byName), Digest: p.digest, TokensError: g.failure.get(),
		AuditError: cmp.Or(g.audit.unwritten.get(), g.audit.unopened.get()), Observed: g.observed.total.Load()}
	if p.Mode == Observe {
		s.Sightings = g.observed.list()
	}
	return s
}

// Observed notes a request that is served only because the mode is Observe.
func (g *Gate) Observed(c Client, why string, now time.Time) {
	o := &g.observed
	o.total.Add(1)
	o.mu.Lock()
	defer o.mu.Unlock()
	s := entry(o.clients, c, maxSightings)
	s.Why, s.Requests, s.Last = why, s.Requests+1, now
}

type observed struct {
	total   atomic.Uint64
	mu      sync.Mutex
	clients map[Client]*Sighting
}

func (o *observed) list() (list []Sighting) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for c, s := range o.clients {
		list = append(list, Sighting{c, s.Why, s.Requests, s.Last})
	}
	slices.SortFunc(list, func(a, b Sighting) int { return cmp.Or(b.Last.Compare(a.Last), cmp.Compare(a.Address, b.Address)) })
	return list
}

func (o *observed) forget(now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.clients, func(_ Client, s *Sighting) bool { return now.Sub(s.Last) >= sightingsFor })
}

// trouble is the last error of something that is tried again and again.
type trouble struct{ text atomic.Value }

// set notes how an attempt has ended, and reports whether that is a new error.
func (t *trouble) set(err error) bool {
	if err == nil {
		t.text.Store("")
		return false
	}
	return t.text.Swap(err.Error()) != err.Error()
}

func (t *trouble) get() string {
	text, _ := t.text.Load().(string)
	return text
}
