package transport

import (
	"crypto/tls"
	"crypto/x509"
	"sync/atomic"
	"time"
)

// Mode determines when a node uses TLS with its peers.
type Mode string

// A node with a [Trust] accepts TLS in every mode, so that a change of the mode does not fail a
// handshake that is in progress.
const (
	Plain   Mode = "plain"   // connects without TLS
	Prefer  Mode = "prefer"  // uses TLS if the peer's mode is not Plain
	Require Mode = "require" // opens and accepts only TLS connections, and has no UDP socket
)

// Trust decides which peers may connect. Its results may change at any time, and open connections
// react within one heartbeat interval. Its methods are called concurrently and must not block.
type Trust interface {
	Mode() Mode
	// TLS returns a new configuration for either end of a connection. The configuration requests
	// the peer's certificate, but leaves its verification to Check.
	TLS() *tls.Config
	// Check verifies a peer's certificate chain, which may be empty, and returns nil to accept the
	// peer. node is the UUID that the peer claims, or "" if it has claimed none.
	Check(chain []*x509.Certificate, node string) *Refusal
	// Generations returns two change counters. own changes with this node's mode or certificates,
	// and all connections are then replaced. When rules changes, all peers are checked again.
	Generations() (own, rules uint64)
}

func (t *Transport) tlsMode() Mode {
	if t.cfg.Trust == nil {
		return Plain
	}
	return t.cfg.Trust.Mode()
}

// recheckInterval is how often an open connection checks its peer again, for example to notice an
// expired certificate.
const recheckInterval = 10 * time.Second

// session holds the security state of one connection, with or without TLS. After the handshake,
// only one goroutine may call needsRenewal.
type session struct {
	t          *Transport
	remoteAddr string // the address that is dialed, or the host that connected
	mode       Mode   // this node's mode when the connection was opened
	tls        bool
	chain      []*x509.Certificate
	other      authMessage

	connected bool                     // the address that this node dialed has accepted a connection
	onConnect func(took time.Duration) // receives the time that each TCP connection took to open; may be nil

	own, rules uint64 // see Trust.Generations
	checked    time.Time
	outdated   bool                    // the connection should be replaced
	refusal    atomic.Pointer[Refusal] // never cleared once it is set
}

func (t *Transport) newSession(remoteAddr string) *session {
	s := &session{t: t, remoteAddr: remoteAddr, checked: time.Now()}
	if t.cfg.Trust != nil {
		s.own, s.rules = t.cfg.Trust.Generations() // Read these first, so that a concurrent change is noticed later.
	}
	s.mode = t.tlsMode()
	return s
}

// checkPeer checks the peer against the current rules, and returns nil if the peer is acceptable.
func (s *session) checkPeer() *Refusal {
	switch {
	case s.tls:
		return s.t.cfg.Trust.Check(s.chain, s.other.Node)
	case s.t.tlsMode() == Require:
		return plainRefusal()
	}
	return nil
}

// needsRenewal reports whether the connection should be replaced, because this node's TLS settings
// have changed or the peer has gained or lost this node's trust. It checks the peer again if
// necessary, and stores a refusal in the session. The handshake of the new connection reports that
// refusal to both sides.
func (s *session) needsRenewal() (outdated bool) {
	if s.t.cfg.Trust == nil {
		return false
	}
	own, rules := s.t.cfg.Trust.Generations()
	if own == s.own && rules == s.rules && time.Since(s.checked) < recheckInterval {
		return s.outdated
	}
	r := s.checkPeer()
	s.outdated = s.outdated || own != s.own || (r != nil) != s.isRefused()
	// Never overwrite ReasonRemoved, because checkKind would then allow the removed peer's requests
	// again.
	if r != nil && (!s.isRefused() || r.Reason == ReasonRemoved) {
		s.refusal.Store(r)
	}
	s.own, s.rules, s.checked = own, rules, time.Now()
	return s.outdated
}

// isRefused reports whether this node has rejected the session's peer.
func (s *session) isRefused() bool { return s.refusal.Load() != nil }

// checkKind returns a refusal if the peer must not send a request of the given kind. Only a removed
// peer is blocked immediately. Any other distrusted peer may have a new certificate, and gets a few
// seconds to reconnect.
func (s *session) checkKind(k Kind) *Refusal {
	if r := s.refusal.Load(); r != nil && r.Reason == ReasonRemoved && k != s.t.cfg.RemovedPeerKind {
		return r
	}
	return nil
}

// checkHelloIdentity returns an error if the hello names another node than the one whose
// certificate was checked.
func (s *session) checkHelloIdentity(h hello) error {
	if s.tls && h.node != s.other.Node {
		return malformedError("the handshake names node %q, but the TLS introduction named node %q", h.node, s.other.Node)
	}
	return nil
}

// PlainPeers returns the UUIDs of the members that have an unencrypted connection to or from this
// node.
func (t *Transport) PlainPeers() map[string]bool {
	plain := map[string]bool{}
	addIfPlain := func(l *link) {
		if l.peer.Member && !l.session.tls {
			plain[l.peer.Node] = true
		}
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	for c := range t.mu.incoming {
		addIfPlain(c.link)
	}
	for _, p := range t.mu.peers {
		p.mu.Lock()
		if c := p.mu.cur; c != nil {
			addIfPlain(c.link)
		}
		p.mu.Unlock()
	}
	return plain
}
