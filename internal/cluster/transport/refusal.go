package transport

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"
)

// Refusal is the reason why one node rejects a connection with another. Both nodes receive it.
type Refusal struct {
	Reason string `json:"reason"` // a fixed word that is suitable as a metric label
	Text   string `json:"text"`   // the details, such as the name or date that is wrong
}

// These are the transport's own reasons for a refusal. A [Trust] may define more.
const (
	ReasonPlain     = "plain"     // the peer does not use TLS
	ReasonHandshake = "handshake" // the TLS handshake failed
	ReasonRemoved   = "removed"   // the peer was removed, and may only send Config.RemovedPeerKind
	ReasonByPeer    = "by_peer"   // the peer has refused this node
)

func (r *Refusal) Error() string {
	if r.Reason == ReasonByPeer {
		return "the peer rejected this node: " + r.Text
	}
	return "this node rejected the peer: " + r.Text
}

// plainRefusal returns the refusal for a peer that does not use TLS when this node requires it.
func plainRefusal() *Refusal {
	return &Refusal{ReasonPlain, "the peer does not use TLS, but this node requires TLS"}
}

// tlsRequiredByPeer returns the refusal for a peer that requires TLS when this node does not use
// it.
func tlsRequiredByPeer() *Refusal {
	return &Refusal{ReasonByPeer, "the peer requires TLS; start this node with --certs and with --tls prefer or require"}
}

// RefusalRecord is the latest refusal for one peer and one reason.
type RefusalRecord struct {
	Refusal
	Peer   string // the address that this node dialed, or the host that connected
	Last   time.Time
	logged time.Time
}

const (
	// refusalTTL is how long a refusal is remembered, and the minimum time between two log messages
	// for it.
	refusalTTL = time.Minute
	// maxRefusals limits the remembered refusals. Further refusals are only counted.
	maxRefusals = 32
)

// refusalLog counts all refusals by reason, and keeps the recent ones.
type refusalLog struct {
	mu     sync.Mutex
	counts map[string]uint64
	latest []RefusalRecord
}

// recordRefusal counts and remembers a refusal, and reports whether it should be logged.
func (rs *refusalLog) recordRefusal(peer string, r Refusal, now time.Time) (shouldLog bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.counts[r.Reason]++
	rs.dropExpiredLocked(now)
	i := slices.IndexFunc(rs.latest, func(o RefusalRecord) bool { return o.Peer == peer && o.Reason == r.Reason })
	if i < 0 {
		if i = len(rs.latest); i == maxRefusals {
			return false
		}
		rs.latest = append(rs.latest, RefusalRecord{Peer: peer})
	}
	known := &rs.latest[i]
	known.Refusal, known.Last = r, now
	if shouldLog = now.Sub(known.logged) >= refusalTTL; shouldLog {
		known.logged = now
	}
	return shouldLog
}

// clearPeer forgets the refusals of an address after a connection to that address has succeeded. They would otherwise be
// reported as the cause if the peer failed within the next minute.
func (rs *refusalLog) clearPeer(peer string) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.latest = slices.DeleteFunc(rs.latest, func(r RefusalRecord) bool { return r.Peer == peer })
}

func (rs *refusalLog) dropExpiredLocked(now time.Time) {
	rs.latest = slices.DeleteFunc(rs.latest, func(r RefusalRecord) bool { return now.Sub(r.Last) >= refusalTTL })
}

// Refusals returns the number of refused connections by reason, and the refusals of the last minute
// with the newest first.
func (t *Transport) Refusals() (counts map[string]uint64, latest []RefusalRecord) {
	rs := &t.refusals
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.dropExpiredLocked(time.Now())
	return maps.Clone(rs.counts), slices.SortedFunc(slices.Values(rs.latest), func(a, b RefusalRecord) int { return b.Last.Compare(a.Last) })
}

// reportRefusal records a refusal for [Transport.Refusals], and returns it as an error with its
// text sanitized. It logs the refusal at most once a minute for each peer and reason.
func (s *session) reportRefusal(r *Refusal) error {
	r = &Refusal{r.Reason, sanitizeText(r.Text)}
	switch shouldLog := s.t.refusals.recordRefusal(s.remoteAddr, *r, time.Now()); {
	case shouldLog && r.Reason == ReasonByPeer:
		s.t.log.Warn("a peer rejected the connection with this node", "peer", s.remoteAddr, "why", r.Text)
	case shouldLog:
		s.t.log.Warn("this node rejected the connection with a peer", "peer", s.remoteAddr, "reason", r.Reason, "why", r.Text)
	}
	return r
}

// sanitizeText truncates untrusted text and replaces unprintable characters, so that the text is
// safe to show in a terminal.
func sanitizeText(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '?'
	}, fmt.Sprintf("%.500s", text))
}

// hostOf returns the host of addr without the port, which differs for each connection of a caller.
func hostOf(addr net.Addr) string {
	if host, _, err := net.SplitHostPort(addr.String()); err == nil {
		return host
	}
	return addr.String()
}
