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

// Refusal says why one node does not accept another. Both learn of it.
type Refusal struct {
	Reason string `json:"reason"` // one of a few words, fit for the label of a metric
	Text   string `json:"text"`   // with the name or date that is wrong
}

// The reasons that the transport knows. A [Trust] has more.
const (
	ReasonPlain     = "plain"     // the peer speaks no TLS
	ReasonHandshake = "handshake" // it speaks another TLS
	ReasonRemoved   = "removed"   // it is still served Config.Farewell
	ReasonByPeer    = "by_peer"   // it has refused this node
)

func (r *Refusal) Error() string {
	if r.Reason == ReasonByPeer {
		return "the peer rejected this node: " + r.Text
	}
	return "this node rejected the peer: " + r.Text
}

func plainRefusal() *Refusal {
	return &Refusal{ReasonPlain, "the peer does not use TLS, but this node requires TLS"}
}

func tlsDemanded() *Refusal {
	return &Refusal{ReasonByPeer, "the peer requires TLS; start this node with --certs and with --tls prefer or require"}
}

// Refused is the latest refusal of one reason between this node and a peer.
type Refused struct {
	Refusal
	Peer   string // the address that this node called, or the host that called
	Last   time.Time
	logged time.Time
}

const (
	// refusalsLast is for how long a refusal is remembered, and not logged again.
	refusalsLast = time.Minute
	// maxRefusals bounds those that are remembered. Further ones are only counted.
	maxRefusals = 32
)

// refusals counts all refusals, and has the latest.
type refusals struct {
	mu     sync.Mutex
	counts map[string]uint64
	latest []Refused
}

// note reports whether the refusal is worth a line in the log.
func (rs *refusals) note(peer string, r Refusal, now time.Time) (news bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.counts[r.Reason]++
	rs.forgetLocked(now)
	i := slices.IndexFunc(rs.latest, func(o Refused) bool { return o.Peer == peer && o.Reason == r.Reason })
	if i < 0 {
		if i = len(rs.latest); i == maxRefusals {
			return false
		}
		rs.latest = append(rs.latest, Refused{Peer: peer})
	}
	known := &rs.latest[i]
	known.Refusal, known.Last = r, now
	if news = now.Sub(known.logged) >= refusalsLast; news {
		known.logged = now
	}
	return news
}

// resolve forgets the refusals of an address after a connection to that address has succeeded. They would otherwise be
// reported as the cause if the peer failed within the next minute.
func (rs *refusals) resolve(peer string) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.latest = slices.DeleteFunc(rs.latest, func(r Refused) bool { return r.Peer == peer })
}

func (rs *refusals) forgetLocked(now time.Time) {
	rs.latest = slices.DeleteFunc(rs.latest, func(r Refused) bool { return now.Sub(r.Last) >= refusalsLast })
}

// Refusals returns the number of refused connections by reason, and the refusals of the last minute, the latest first.
func (t *Transport) Refusals() (counts map[string]uint64, latest []Refused) {
	rs := &t.refusals
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.forgetLocked(time.Now())
	return maps.Clone(rs.counts), slices.SortedFunc(slices.Values(rs.latest), func(a, b Refused) int { return b.Last.Compare(a.Last) })
}

// report counts and logs a refusal, and returns it as an error.
func (s *session) report(r *Refusal) error {
	r = &Refusal{r.Reason, printable(r.Text)}
	switch news := s.t.refusals.note(s.where, *r, time.Now()); {
	case news && r.Reason == ReasonByPeer:
		s.t.log.Warn("a peer rejected the connection with this node", "peer", s.where, "why", r.Text)
	case news:
		s.t.log.Warn("this node rejected the connection with a peer", "peer", s.where, "reason", r.Reason, "why", r.Text)
	}
	return r
}

// printable makes a stranger's words short, and safe for a terminal.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '?'
	}, fmt.Sprintf("%.500s", text))
}

// hostOf leaves out the port, which is another one for each connection of a caller.
func hostOf(addr net.Addr) string {
	if host, _, err := net.SplitHostPort(addr.String()); err == nil {
		return host
	}
	return addr.String()
}
