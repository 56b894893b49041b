package replica

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"sync"
	"time"

	"cartwheel/internal/base/sender"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
	"cartwheel/quorum"
)

// On a full link, a lease expires while its value travels, and a second copy would fill the link further. The owner therefore
// keeps such a write, and asks the forwarding node whether the client still waits. A ticket before the lease names the write:
//
//	write      0 0 0 ticket[8] lease request   (no lease has the length 0)
//	question   ticket[8] time length           (the new lease, which starts when the owner asks)
//	response   1 if the client still waits, and otherwise 0
//
// After any response but 1, the owner refuses the write like one without a ticket.

// minTicketBytes is the size from which a write gets a ticket. A smaller write is as cheap to send again as the question.
const minTicketBytes = 4 << 10

var (
	ticketMark   = []byte{leaseMark, 0, 0}
	senderWaits  = []byte{1}
	senderIsGone = []byte{0}
)

// tickets holds the senders of the writes in flight to one peer. The zero value is empty.
type tickets struct {
	senders sync.Map // by ticket
}

// issue returns a new ticket, which is never 0. It is random, so that a restarted node does not vouch for an older write.
func (t *tickets) issue(s sender.Sender) uint64 {
	ticket := rand.Uint64() | 1
	t.senders.Store(ticket, s)
	return ticket
}

func (t *tickets) revoke(ticket uint64) { t.senders.Delete(ticket) }

// isAwaited reports whether the write with the ticket is in flight, and its sender has not left.
func (t *tickets) isAwaited(ticket uint64) bool {
	stored, isInFlight := t.senders.Load(ticket)
	s, _ := stored.(sender.Sender) // A nil sender never leaves.
	return isInFlight && !sender.HasLeft(s)
}

func appendTicket(b []byte, ticket uint64) []byte {
	b = append(b, ticketMark...)
	return binary.BigEndian.AppendUint64(b, ticket)
}

// cutTicket splits a write into its ticket, which is 0 if it has none, and the rest.
func cutTicket(payload []byte) (ticket uint64, rest []byte, err error) {
	after, hasTicket := bytes.CutPrefix(payload, ticketMark)
	if !hasTicket {
		return 0, payload, nil
	}

	r := newDecoder(after)
	ticket = r.Uint64()
	rest = r.Rest()
	return ticket, rest, r.Err()
}

// IsRenewable reports whether the write has a ticket.
func (l *Lease) IsRenewable() bool { return l != nil && l.ticket != 0 }

// Renew asks the member with the UUID from for a new lease. It does not block. It calls done once, with nil if there is none.
func (l *Lease) Renew(view *quorum.View, from string, done func(*Lease)) {
	peer := remoteOf(view, from)
	if !l.IsRenewable() || peer == nil {
		done(nil)
		return
	}

	// The new lease must start before the forwarding node checks its client.
	next := l.next()
	question := next.appendTerms(binary.BigEndian.AppendUint64(nil, l.ticket))

	req := transport.Request{Kind: transport.Kind(cluster.KindRenewLease), Timeout: maxLease, Node: from, Payload: question}
	peer.caller.Call(peer.addr, req, func(resp transport.Response, err error) {
		if err != nil || resp.Status != transport.StatusOK || !bytes.Equal(resp.Payload, senderWaits) {
			done(nil)
			return
		}
		done(next)
	})
}

// serveRenewal answers an owner's question. As after a refusal, later writes to that owner use the new terms.
func (s *Server) serveRenewal(from transport.Peer, req transport.Request, reply func(transport.Response)) {
	r := newDecoder(req.Payload)
	ticket := r.Uint64()
	terms := r.readTerms()
	if err := r.End(); err != nil {
		sendRefusal(reply, 0, err)
		return
	}

	owner := remoteOf(s.view(), from.Node)
	if owner == nil || !owner.breaker.tickets.isAwaited(ticket) {
		reply(transport.Response{Payload: senderIsGone})
		return
	}

	owner.breaker.leaseTerms.Store(terms)
	reply(transport.Response{Payload: senderWaits})
}

// awaitRenewal is like [Lease.Renew], but returns the result. No lease is renewed after the write's deadline.
func (s *Server) awaitRenewal(l *Lease, from string, deadline time.Time) *Lease {
	if time.Now().After(deadline) {
		return nil
	}

	result := make(chan *Lease, 1)
	l.Renew(s.view(), from, func(next *Lease) { result <- next })
	return <-result
}

// remoteOf returns the replica on another member, or nil.
func remoteOf(view *quorum.View, uuid string) *Remote {
	if view == nil {
		return nil
	}

	member, isMember := view.Ring.Index(uuid)
	if !isMember {
		return nil
	}

	remote, _ := view.Replicas[member].(*Remote)
	return remote
}
