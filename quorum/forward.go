package quorum

import (
	"errors"
	"slices"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/vclock"
)

// forward is one put on its way to a node that can mint it: an owner or, where the put allows
// it, a fallback in place of one. They are asked one after the other with one request id: when
// one did not take the put, or was silent for its share of the time. One that was silent may
// have minted; the id keeps a second owner that has heard of it from minting again, and if
// none has, the two siblings are shown as one value and replaced as one.
//
// For example, n5 owns no copy of the key and asks its owners n1, n2 and n3:
//
//	  0 ms   n1 is asked, and is silent
//	1000 ms  n2 is asked as well, with the same id, and refuses: its disk is full
//	1001 ms  n3 is asked at once, and takes the put
//	1005 ms  n3 answers: that is the answer to the client, whatever n1 says later
type forward struct {
	shell
	put  *put // that this node cannot mint
	core forwardCore
}

// newForward takes over a put that this node cannot mint. cause is its own replica's, nil if
// it has none.
func newForward(p *put, cause error) *forward {
	if p.request.RequestID == (vclock.RequestID{}) {
		p.request.RequestID, p.request.Attempt = vclock.NewRequestID(), 1 // more than one node may be asked
	}
	f := &forward{put: p, core: forwardCore{
		route: p.core.route, levels: p.core.levels, timeout: p.request.Timeout, deadline: p.core.deadline,
	}}
	f.c = p.c
	if cause != nil {
		f.core.causes = append(f.core.causes, cause)
	}
	f.core.setOrder(p.mayStandIn())
	return f
}

func (f *forward) start() {
	now := f.c.peers.now()
	f.mu.Lock()
	s := f.core.advance(now)
	if !s.answered {
		f.timer = time.AfterFunc(s.wake-now, f.tick)
	}
	f.mu.Unlock()
	f.do(s, PutResult{})
}

// answer takes a node's answer, this one's as a fallback included.
func (f *forward) answer(result PutResult, err error) {
	now := f.c.peers.now()
	f.mu.Lock()
	s := f.core.reply(err, now)
	f.setTimerLocked(s.wake, now)
	f.mu.Unlock()
	if s.late {
		f.c.stats.late(err)
	}
	f.do(s, result)
}

// tick is called by the timer.
func (f *forward) tick() {
	now := f.c.peers.now()
	f.mu.Lock()
	s := f.core.tick(now)
	f.setTimerLocked(s.wake, now)
	f.mu.Unlock()
	f.do(s, PutResult{})
}

// do carries out a step. result is that of the node whose answer led to it.
func (f *forward) do(s forwardStep, result PutResult) {
	if s.answered {
		// The shortfall may be that of the node that was asked, whose receipt says how far the
		// write got.
		if e, ok := errors.AsType[*UnsatisfiedError](s.err); ok {
			result.Receipt = e.Receipt
		} else if s.err != nil && result.Receipt == (Receipt{}) {
			result.Receipt = f.core.route.receipt(f.core.failedTally().receipt())
		}
		f.put.to.answer(result, s.err)
	}
	if s.ask != nobody {
		f.ask(s.ask, s.first)
	}
	if s.ended {
		f.c.end(&f.core.route)
	}
}

// ask hands the put to a member, which may be this node as a fallback.
func (f *forward) ask(member int, first bool) {
	p, route := f.put, &f.core.route
	left := f.core.deadline - f.c.peers.now()
	r := p.request
	r.Timeout = left
	// What the receiver mints takes the place of what another one may have minted.
	if !first {
		r.Attempt = 2
	}
	// The marks of a repeated request go in the context: the one asked counts the attempts from
	// one.
	r.Context = r.write().Context
	if !route.view.Supports(cluster.CapRequestMarkers) {
		r.Context = r.Context.Unmarked() // the one asked may be who keeps them
	}
	if member == route.view.Self {
		f.c.open.Begin(route.target.Ring) // it has its own calls, and is not counted again among those waiting
		route.hold.Again()
		// This node stands in for an owner. It is a put like any other, whose answer goes to this
		// forward and not to the client.
		here := &put{request: r, standIn: true, to: f}
		here.c, here.core.route, here.core.levels, here.core.deadline = f.c, *route, f.core.levels, f.core.deadline
		here.start()
		return
	}
	f.c.stats.forwarded.Add(1)
	if !first {
		f.c.stats.reforwarded.Add(1)
	}
	route.view.Replicas[member].Forward(Forward{
		Request: r, Ring: route.target.Ring, StandIn: slices.Contains(route.fallbacks, member),
		Budget: left + budgetSlack, Done: func(result PutResult, err error) { f.answer(result, f.unlessGivenUp(member, err)) },
	})
}

// unlessGivenUp returns the error of a member. A member that was given up meanwhile misses every level, since nobody serves
// it. That says nothing about the other owners, so it counts as if the member had not answered.
func (f *forward) unlessGivenUp(member int, err error) error {
	if _, missed := errors.AsType[*UnsatisfiedError](err); !missed {
		return err
	}
	now := f.c.view().Ring
	if i, known := now.Index(f.core.route.view.UUID(member)); known && !now.Members()[i].Dead {
		return err
	}
	return &RefusedError{Reason: Unreachable, Text: "the owner that the write was forwarded to was force-removed from the cluster"}
}
