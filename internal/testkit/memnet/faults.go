package memnet

import (
	"fmt"
	"net"
	"time"
)

var errCrashed = fmt.Errorf("host crashed: %w", net.ErrClosed)

// Cut blocks the direction from one host to another until Heal is called. Data that is already in
// flight still arrives.
func (n *Net) Cut(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.linkLocked(from, to)
	if !l.cut {
		l.cut, l.cutSince = true, time.Now()
	}
	n.wakeLocked(l.from)
}

// Heal restores the direction from one host to another if it was cut. Each stream with held bytes
// either continues or is reset (see Link.ResetOnHeal).
func (n *Net) Heal(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.healLocked(n.linkLocked(from, to))
	n.topologyChanged.broadcast()
}

// HealAll restores all links that were cut.
func (n *Net) HealAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range n.links {
		n.healLocked(l)
	}
	n.topologyChanged.broadcast()
}

// healLocked restores l if it is cut. A stream with held bytes fails if its stall timeout has
// expired, is reset with the probability l.ResetOnHeal, and otherwise continues.
func (n *Net) healLocked(l *link) {
	if !l.cut {
		return
	}
	now := time.Now()
	for c := range l.from.conns {
		if c.link == l {
			// Stall timeouts are detected lazily, so apply them before the streams can continue.
			_ = c.checkBrokenLocked(now)
		}
	}
	l.cut = false
	l.heals++
	for c := range l.from.conns {
		if c.link != l {
			continue
		}
		if c.hasHeldDataLocked() && withProbability(mix(c.seed, mix(4, l.heals)), l.ResetOnHeal) {
			c.resetLocked()
		} else {
			c.sendHeldLocked(now)
		}
	}
}

// Partition creates a network partition by cutting both directions between every host in a and
// every host in b.
func (n *Net) Partition(a, b []string) {
	for _, x := range a {
		for _, y := range b {
			n.Cut(x, y)
			n.Cut(y, x)
		}
	}
}

// Pause holds all traffic from and to a host until Resume is called.
func (n *Net) Pause(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hostLocked(name).paused = true
}

// Resume ends the pause of a host, and releases the traffic that was held.
func (n *Net) Resume(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.resumeLocked(n.hostLocked(name))
	n.topologyChanged.broadcast()
}

// resumeLocked ends the pause of h and sends the traffic that was held. Held packets for a cut link
// are lost.
func (n *Net) resumeLocked(h *host) {
	if !h.paused {
		return
	}
	h.paused = false
	now := time.Now()
	for _, l := range n.links {
		if l.from != h {
			continue
		}
		held := l.held
		l.held = nil
		for _, k := range held {
			if !l.cut {
				n.deliverLocked(l, k, now)
			}
		}
	}
	for c := range h.conns {
		c.sendHeldLocked(now)
	}
	n.wakeLocked(h)
}

// Reset resets all streams between two hosts.
func (n *Net) Reset(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hostLocked(b)
	for c := range n.hostLocked(a).conns {
		if c.peer.host.name == b {
			c.resetLocked()
		}
	}
}

// Crash abruptly closes all connections and listeners of a host, and discards its held traffic. The
// host's own operations fail with net.ErrClosed, and its peers see a reset as soon as the link
// delivers it. Existing [Host] values with this name become unusable, and [Net.Host] returns a new
// one.
func (n *Net) Crash(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.hostLocked(name)
	h.incarnation++
	h.paused = false
	for _, l := range h.listeners {
		l.closeLocked()
	}
	for _, p := range h.packets {
		p.closeLocked()
	}
	for _, l := range n.links {
		if l.from == h {
			l.held = nil
		}
	}
	for c := range h.conns {
		c.breakLocked(errCrashed)
		c.closeLocked()
	}
	n.topologyChanged.broadcast()
}

// wakeLocked wakes all goroutines that are blocked on a host's connections, so that they check
// their condition again.
func (n *Net) wakeLocked(h *host) {
	for c := range h.conns {
		c.wake.broadcast()
	}
	for _, p := range h.packets {
		p.wake.broadcast()
	}
}
