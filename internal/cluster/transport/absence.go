package transport

import "errors"

// Absence is the reason why a member that is connected again could not be reached.
type Absence int

const (
	noAbsence Absence = iota
	// Flapped means that the same process responds again, so the network had failed, or the process
	// was paused or overloaded.
	Flapped
	// Restarted means that another process of the member responds, after a crash or a shutdown.
	Restarted
)

// contact is what a peer remembers about its previous connection to a member. Only peer.run uses it.
type contact struct {
	node        string // the UUID, or "" before the first connection
	incarnation uint64
	wasLost     bool // the peer has since missed its heartbeats, or an attempt to connect has failed
}

// absenceBefore explains the gap between this contact and a new connection with the given hello. A
// connection that was only renewed, or was closed and could be replaced at once, leaves no gap.
func (c contact) absenceBefore(other hello) Absence {
	switch {
	case other.node != c.node:
		return noAbsence
	case other.incarnation != c.incarnation:
		return Restarted
	case c.wasLost:
		return Flapped
	}
	return noAbsence
}

// noteContact records a new connection, and reports a member that has returned. It reports only at
// the advertised address, because this node may also be connected to that member as a seed.
func (p *peer) noteContact(hs handshake) {
	if !hs.peer.Member {
		return // A member that is starting connects again once it knows its cluster.
	}

	absence := p.contact.absenceBefore(hs.other)
	p.contact = contact{node: hs.other.node, incarnation: hs.other.incarnation}

	isAdvertised := p.addr == hs.peer.Addr
	if absence != noAbsence && isAdvertised {
		p.t.cfg.OnReturn(hs.peer.Node, absence)
	}
}

// hasMissedHeartbeats reports whether the link was killed because its peer was unresponsive.
func (l *link) hasMissedHeartbeats() bool {
	select {
	case <-l.dead:
		return errors.Is(l.err, errUnresponsive)
	default:
		return false
	}
}
