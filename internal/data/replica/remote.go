package replica

import (
	"errors"
	"fmt"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
	"cartwheel/quorum"
)

// Caller sends requests to peers: see [transport.Transport].
type Caller interface {
	Call(addr string, req transport.Request, done func(transport.Response, error))
	Quiet(addr string) time.Duration
}

// Remote is the replica of one peer. It is safe for concurrent use and holds no goroutine.
type Remote struct {
	calls   Caller
	node    string
	addr    string
	breaker *Breaker
}

var _ quorum.Replica = (*Remote)(nil)

// NewRemote returns the replica of the node with this uuid, reached at addr. If another node
// answers at that address, calls fail. breaker is the peer's own.
func NewRemote(calls Caller, node, addr string, breaker *Breaker) *Remote {
	p := &Remote{calls: calls, node: node, addr: addr, breaker: breaker}
	breaker.setQuiet(p.Quiet)
	return p
}

// Via returns the same replica, reached through another caller.
func (p *Remote) Via(calls Caller) *Remote {
	via := *p
	via.calls = calls
	return &via
}

// Usable reports whether a call would be made now. If not, it would fail at once.
func (p *Remote) Usable() bool { return p.breaker.usable() }

// Answering reports whether the peer has answered lately, as far as it was asked: its breaker is closed.
func (p *Remote) Answering() bool { return p.breaker.closed.Load() }

// Quiet returns how long the peer has been silent: see [transport.Transport.Quiet].
func (p *Remote) Quiet() time.Duration { return p.calls.Quiet(p.addr) }

// Behind reports whether the peer is alive but has so much to do that clients should wait.
func (p *Remote) Behind() bool { return p.breaker.behind.Load() && p.Quiet() < p.breaker.cfg.Patience }

// refused begins the statuses of refusals: the status is refused plus the reason, the payload is
// the text.
const refused = transport.StatusHandler

// lastReason is the highest [quorum.Reason].
const lastReason = quorum.OtherWrite

// Read implements [quorum.Replica].
func (p *Remote) Read(q quorum.Read) {
	f, err := p.registerCall(reads, 0, false) // a read request is small; the transport bounds its answer
	if err != nil {
		q.Done(quorum.ReadReply{Err: err})
		return
	}
	req := transport.Request{
		Kind: transport.Kind(cluster.KindRead), Ring: q.Ring, Budget: q.Budget, Node: p.node, Payload: encodeRead(q),
	}
	done, digest, did := q.Done, q.Digest, asksDid(q)
	p.calls.Call(p.addr, req, func(resp transport.Response, err error) {
		f.finish(err)
		if err := p.check(resp, err); err != nil {
			done(quorum.ReadReply{Err: err})
			return
		}
		a, err := decodeReadReply(resp.Payload, digest, did)
		if err != nil {
			a.Err = p.malformed(err)
		}
		done(a)
	})
}

// Merge implements [quorum.Replica].
func (p *Remote) Merge(m quorum.Merge) {
	f, err := p.registerCall(writes, len(m.Encoded), false)
	if err != nil {
		m.Done(quorum.WriteReply{Err: err})
		return
	}
	req := transport.Request{
		Kind: transport.Kind(cluster.KindMerge), Ring: m.Ring, Budget: m.Budget, Node: p.node,
		Payload: encodeMerge(m),
	}
	// The callback keeps done alone: m has the object, which would stay in memory until the answer.
	done := m.Done
	p.calls.Call(p.addr, req, func(resp transport.Response, err error) {
		f.finish(err)
		if err := p.check(resp, err); err != nil {
			done(quorum.WriteReply{Err: err})
			return
		}
		a, err := decodeWriteReply(resp.Payload)
		if err != nil {
			a.Err = p.malformed(err)
		}
		done(a)
	})
}

// Forward implements [quorum.Replica].
func (p *Remote) Forward(q quorum.Forward) {
	// patient: the peer answers when the other owners have.
	f, err := p.registerCall(writes, len(q.Request.Value), true)
	if err != nil {
		q.Done(quorum.PutResult{}, err)
		return
	}
	req := transport.Request{
		Kind: transport.Kind(cluster.KindForward), Ring: q.Ring, Budget: q.Budget, Node: p.node,
		Payload: encodeForward(&q.Request, q.StandIn),
	}
	done := q.Done
	p.calls.Call(p.addr, req, func(resp transport.Response, err error) {
		f.finish(err)
		if err := p.check(resp, err); err != nil {
			done(quorum.PutResult{}, err)
			return
		}
		res, err, malformed := decodeResult(resp.Payload)
		if malformed != nil {
			res, err = quorum.PutResult{}, p.malformed(malformed)
		}
		done(res, err)
	})
}

// registerCall asks the breaker whether a call may be made, and translates its refusal. Busy means that
// the peer is alive; either way the call was not made.
func (p *Remote) registerCall(kind, size int, patient bool) (flight, error) {
	f, err := p.breaker.registerCall(kind, size, patient)
	switch {
	case err == nil:
		return f, nil
	case errors.Is(err, errFull):
		return flight{}, &quorum.RefusedError{Reason: quorum.Busy, Text: fmt.Sprintf("replica %s: %v", p.addr, err)}
	}
	return flight{}, &quorum.RefusedError{Reason: quorum.Unreachable, Text: fmt.Sprintf("replica %s: %v", p.addr, err)}
}

// malformed returns the refusal for an answer that cannot be read. It counts as no answer: a write
// may have been carried out.
func (p *Remote) malformed(err error) error {
	return &quorum.RefusedError{Reason: quorum.Unreachable, Text: fmt.Sprintf("replica %s: %v", p.addr, err)}
}

// check returns why a call brought no usable answer, nil if it did. If it is not certain that the
// peer refused, check returns Unreachable: the request may have been carried out.
//
// Example: n2 merges a write, and the connection breaks before its answer. To the coordinator this is
// no vote, but it must not tell the client that nothing was written.
func (p *Remote) check(resp transport.Response, err error) error {
	if err == nil && resp.Status == transport.StatusOK {
		return nil // most calls end here, before any text is formatted
	}
	reason, text := quorum.Unreachable, fmt.Sprintf("replica %s: status %d: %s", p.addr, resp.Status, resp.Payload)
	switch {
	case errors.Is(err, transport.ErrBusy):
		reason, text = quorum.Busy, err.Error()
	case errors.Is(err, transport.ErrTooLarge):
		reason, text = quorum.TooLarge, err.Error()
	case err != nil:
		text = err.Error()
	case resp.Status == transport.StatusBusy:
		reason, text = quorum.Busy, fmt.Sprintf("replica %s: too many requests are in flight", p.addr)
	case resp.Status == transport.StatusRefused:
		reason = quorum.Failed
		text = fmt.Sprintf("replica %s: the peer does not recognise this node as a member of its cluster", p.addr)
	case resp.Status == transport.StatusTooLarge:
		text = fmt.Sprintf("replica %s: the response exceeds the message size limit", p.addr)
	case resp.Status > refused && resp.Status <= refused+transport.Status(lastReason):
		reason, text = quorum.Reason(resp.Status-refused), string(resp.Payload)
	}
	return &quorum.RefusedError{Reason: reason, Text: text}
}
