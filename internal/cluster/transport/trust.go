package transport

import (
	"crypto/tls"
	"crypto/x509"
	"sync/atomic"
	"time"
)

// Mode says with whom a node speaks TLS.
type Mode string

// The modes. A node with a [Trust] accepts TLS in each of them, so that no change of the mode fails a handshake under way.
const (
	Plain   Mode = "plain"   // it connects without TLS
	Prefer  Mode = "prefer"  // it asks each peer first
	Require Mode = "require" // it neither makes nor accepts plain connections, and has no packet socket
)

// Trust decides who may connect. Its answers may change at any time, and connections follow within a heartbeat. Its methods
// are called concurrently and must not block.
type Trust interface {
	Mode() Mode
	// TLS returns a new configuration for both ends. It asks for the peer's certificate and leaves the judgement to Check.
	TLS() *tls.Config
	// Check judges the holder of a chain of certificates, which may be empty. node is the uuid that the holder claims, ""
	// if it has claimed none.
	Check(chain []*x509.Certificate, node string) *Refusal
	// Generations returns two numbers. When own changes, all connections are made anew: it stands for this node's mode and
	// certificates. When rules changes, all peers are checked again.
	Generations() (own, rules uint64)
}

func (t *Transport) mode() Mode {
	if t.cfg.Trust == nil {
		return Plain
	}
	return t.cfg.Trust.Mode()
}

// recheckEvery is how soon an open connection notices that a certificate has expired.
const recheckEvery = 10 * time.Second

// session is the security of one connection, with TLS or without. After the handshake one goroutine calls review.
type session struct {
	t     *Transport
	where string // the peer, for messages
	mode  Mode   // when the connection was made
	tls   bool
	chain []*x509.Certificate
	other introduction

	connected bool // the address that this node dialed has accepted a connection

	own, rules uint64 // see Trust.Generations
	checked    time.Time
	outdated   bool                    // a new connection should take its place
	refusal    atomic.Pointer[Refusal] // once set, it stays
}

func (t *Transport) newSession(where string) *session {
	s := &session{t: t, where: where, checked: time.Now()}
	if t.cfg.Trust != nil {
		s.own, s.rules = t.cfg.Trust.Generations() // before all that they stand for is read
	}
	s.mode = t.mode()
	return s
}

// check judges the peer by the present rules.
func (s *session) check() *Refusal {
	switch {
	case s.tls:
		return s.t.cfg.Trust.Check(s.chain, s.other.Node)
	case s.t.mode() == Require:
		return plainRefusal()
	}
	return nil
}

// review reports whether a new connection should take the place of this one. That one's handshake tells both sides of a refusal.
func (s *session) review() (outdated bool) {
	if s.t.cfg.Trust == nil {
		return false
	}
	own, rules := s.t.cfg.Trust.Generations()
	if own == s.own && rules == s.rules && time.Since(s.checked) < recheckEvery {
		return s.outdated
	}
	r := s.check()
	s.outdated = s.outdated || own != s.own || (r != nil) != s.refused()
	// Any other reason would give a removed peer its rights back: see forbids.
	if r != nil && (!s.refused() || r.Reason == ReasonRemoved) {
		s.refusal.Store(r)
	}
	s.own, s.rules, s.checked = own, rules, time.Now()
	return s.outdated
}

func (s *session) refused() bool { return s.refusal.Load() != nil }

// forbids returns why the peer may not send a request of this kind, nil if it may. Only a removed peer loses its rights at
// once. Any other that is no longer trusted may have a new certificate, and gets some seconds to change connections.
func (s *session) forbids(k Kind) *Refusal {
	if r := s.refusal.Load(); r != nil && r.Reason == ReasonRemoved && k != s.t.cfg.Farewell {
		return r
	}
	return nil
}

// vouchesFor returns an error if the hello names another node than the one whose certificate was checked.
func (s *session) vouchesFor(h hello) error {
	if s.tls && h.node != s.other.Node {
		return malformed("the handshake names node %q, but the TLS introduction named node %q", h.node, s.other.Node)
	}
	return nil
}

// PlainPeers returns the uuids of the members that have a connection without TLS to this node or from it.
func (t *Transport) PlainPeers() map[string]bool {
	plain := map[string]bool{}
	note := func(l *link) {
		if l.peer.Member && !l.session.tls {
			plain[l.peer.Node] = true
		}
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	for c := range t.mu.incoming {
		note(c.link)
	}
	for _, p := range t.mu.peers {
		p.mu.Lock()
		if c := p.mu.cur; c != nil {
			note(c.link)
		}
		p.mu.Unlock()
	}
	return plain
}
