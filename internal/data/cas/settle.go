package cas

import (
	"context"
	"math"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/model/register"
	"cartwheel/quorum"
	"cartwheel/ring"
)

// Settle runs a round for a key that this node owns, even if a read would need none. The round is above the promises of
// all owners, and not only of a majority, so every owner that receives the proposal is clean afterwards. The round keeps
// the key's value, unless that value has expired. Settle fails if an owner does not respond before the round.
func (s *Service) Settle(ctx context.Context, key ring.Key, timeout time.Duration) error {
	deadline := time.Now().Add(timeout)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	if err := s.learnPromises(ctx, key, deadline); err != nil {
		return err
	}
	return s.Decide(ctx, key, time.Until(deadline))
}

// Decide runs a round with a majority for a key that this node owns, even if a read would need none. Afterwards, the
// proposal that this node had accepted before has either been chosen, or never will be.
func (s *Service) Decide(ctx context.Context, key ring.Key, timeout time.Duration) error {
	return s.Resolve(ctx, key, timeout, nil)
}

// Resolve is like Decide, and ends a conflict in favour of the winner that [register.FindWinner] has returned.
func (s *Service) Resolve(ctx context.Context, key ring.Key, timeout time.Duration, winner *register.State) error {
	deadline := time.Now().Add(timeout)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	done := make(chan *UnavailableError, 1)
	s.enqueue(key, &pending{
		Request: register.Request{Kind: register.Get}, needsPrepare: true, winner: winner, deadline: deadline,
		done: func(_ Response, err *UnavailableError) { done <- err },
	})
	select {
	case err := <-done:
		if err != nil {
			return err
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// learnPromises makes this node's next rounds start above the promises of all owners of the key.
func (s *Service) learnPromises(ctx context.Context, key ring.Key, deadline time.Time) error {
	rt, err := s.begin(key)
	if err != nil {
		return err
	}
	defer s.end(rt)
	p, request := newPoll(rt), voteRequest{key: rt.key, known: math.MaxUint64}
	p.sendToOthers(cluster.KindPeek, request.encode(), deadline)
	for _, m := range rt.owners {
		if m == rt.view.Self || rt.isForceRemoved(m) {
			continue
		}
		select {
		case reply := <-p.replies:
			if reply.err != nil {
				return rt.describe(reply.member, reply.err)
			}
			s.notePromise(reply.Promise)
		case <-ctx.Done():
			return ctx.Err()
		case <-s.stop:
			return quorum.ErrClosed
		}
	}
	return nil
}
