package cas

import (
	"errors"
	"slices"
	"time"

	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/lag"
	"cartwheel/internal/data/replica"
	"cartwheel/quorum"
	"cartwheel/storage"
)

var (
	errNoMajority = errors.New("no majority of the key's owners is available")
	errRefused    = errors.New("another owner is proposing for the same key")
	errWrongRing  = errors.New("the node does not own the key in the sender's ring version")
)

// ownerReply is an owner's reply to a peek, a prepare or an accept.
type ownerReply struct {
	member int
	storage.VoteResult
	err error
}

// poll collects the replies of the owners to one step of the protocol.
type poll struct {
	*route
	replies chan ownerReply // has room for all owners, so that a late reply does not block
	failed  []int
	causes  []error
}

func newPoll(rt *route) *poll {
	return &poll{route: rt, replies: make(chan ownerReply, len(rt.owners))}
}

// send sends a request to another owner. Its reply arrives in p.replies. If latency is not nil, it gets a sample.
func (p *poll) send(member int, kind cluster.Kind, payload []byte, deadline time.Time, latency *latency) {
	// The message may wait in a send queue after the round has ended.
	hold, replies, sentAt := p.hold.Again(), p.replies, time.Now()
	p.peer(member).Send(replica.Message{
		Kind: kind, Ring: p.view.Ring.Version(), Budget: deadline.Sub(sentAt), Payload: payload,
		Done: func(response []byte, err error) {
			hold.Release()
			reply := ownerReply{member: member, err: err}
			if err == nil {
				reply.VoteResult, reply.err = decodeVoteReply(response)
			}
			// The time for a large state says nothing about the distance of its sender.
			if err == nil && latency != nil && !valuesize.IsLarge(int64(len(response))) {
				latency.add(time.Since(sentAt))
			}
			replies <- reply
		},
	})
}

// sendToOthers sends a request to all other owners that are not force-removed.
func (p *poll) sendToOthers(kind cluster.Kind, payload []byte, deadline time.Time) {
	for _, m := range p.owners {
		if m != p.view.Self && !p.isForceRemoved(m) {
			p.send(m, kind, payload, deadline, nil)
		}
	}
}

// deliverLocal passes on the reply of the local store.
func (p *poll) deliverLocal(result storage.VoteResult, err error) {
	p.replies <- ownerReply{p.view.Self, result, err}
}

// addFailure records that an owner cannot vote.
func (p *poll) addFailure(r ownerReply) {
	p.failed, p.causes = append(p.failed, r.member), append(p.causes, p.describe(r.member, r.err))
}

// isPossible reports whether the owners that have not failed can still form a quorum.
func (p *poll) isPossible() bool {
	return p.quorum.IsMet(func(m int) bool { return !p.isForceRemoved(m) && !slices.Contains(p.failed, m) })
}

// failure returns the error of a step that has no quorum for the given reason, with the errors of the owners.
func (p *poll) failure(reason error) error {
	return &UnavailableError{Causes: append([]error{reason}, p.causes...)}
}

// voteLocally passes a vote to the local store, and measures how long the store takes.
func (s *Service) voteLocally(vote storage.Vote) {
	view := s.cfg.View()
	call, done := view.Lag.Begin(view.Self, lag.Writes), vote.Done
	vote.Done = func(result storage.VoteResult, err error) {
		call.End(err)
		if err == nil && result.Granted && s.cfg.Voted != nil {
			s.cfg.Voted()
		}
		done(result, err)
	}
	s.cfg.Store.Vote(vote)
}

// maxDiskReads limits the peeks that wait for the local disk.
const maxDiskReads = 4096

// peekLocal calls done with the local replica of a key, and does not block. If the record is in memory, it calls done
// before it returns.
func (s *Service) peekLocal(key storage.Key, done func(storage.VoteResult, error)) {
	if result, ok, err := s.cfg.Store.PeekCached(key); ok {
		done(result, err)
		return
	}
	if err := s.startDiskRead(func() { done(s.cfg.Store.Peek(key)) }); err != nil {
		done(storage.VoteResult{}, err)
	}
}

func (s *Service) startDiskRead(read func()) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.mu.closed:
		return quorum.ErrClosed
	case s.mu.diskReads == maxDiskReads:
		return quorum.ErrOverloaded
	}
	s.mu.diskReads++
	s.goroutines.Go(func() {
		read()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.mu.diskReads--
	})
	return nil
}
