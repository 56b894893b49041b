package cas

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"cartwheel/internal/base/sender"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/model/register"
	"cartwheel/quorum"
	"cartwheel/ring"
)

// These limits bound the requests that wait for a round on one node. Further requests fail at once.
const (
	maxPendingPerKey = 1024
	maxPending       = 16384
	maxPendingBytes  = 64 << 20
)

// After a refusal, a proposer waits for a random time up to a limit that doubles from minBackoff to maxBackoff.
const (
	minBackoff = 2 * time.Millisecond
	maxBackoff = 100 * time.Millisecond
)

// backoffRoundTrips raises that limit on distant links. A rival needs two undisturbed round trips, and
// the pauses must differ by as much if two proposers have refused each other.
const backoffRoundTrips = 4

// pending is a request that this node is to propose.
type pending struct {
	register.Request
	deadline     time.Time
	sender       sender.Sender                     // may be nil
	done         func(Response, *UnavailableError) // called exactly once; must not block
	rounds       int
	needsPrepare bool            // the request must start a new round; see Settle
	winner       *register.State // see Resolve
}

// queue holds the requests for one key that wait for the next round. While a queue exists, one goroutine runs its rounds.
type queue struct {
	key     ring.Key
	name    string
	waiting []*pending // guarded by Service.mu
}

// enqueue adds a request to the queue of its key, or fails it. It does not block.
func (s *Service) enqueue(key ring.Key, p *pending) {
	if err := s.addToQueue(key, p); err != nil {
		p.done(Response{}, &UnavailableError{Causes: []error{err}})
	}
}

func (s *Service) addToQueue(key ring.Key, p *pending) error {
	name := key.Name()
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.mu.queues[name]
	switch {
	case s.mu.closed:
		return quorum.ErrClosed
	case s.mu.pending == maxPending, s.mu.pendingBytes > maxPendingBytes, q != nil && len(q.waiting) == maxPendingPerKey:
		return quorum.ErrOverloaded
	case q == nil:
		q = &queue{key: key, name: name}
		s.mu.queues[name] = q
		s.goroutines.Go(func() { s.runQueue(q) })
	}
	q.waiting = append(q.waiting, p)
	s.mu.pending++
	s.mu.pendingBytes += len(p.Value.Body)
	return nil
}

func (s *Service) runQueue(q *queue) {
	var count, bytes int
	for {
		batch := s.takeBatch(q, count, bytes)
		if batch == nil {
			return
		}
		count, bytes = len(batch), 0
		for _, p := range batch {
			bytes += len(p.Value.Body)
		}
		s.runBatch(q.key, batch)
	}
}

// takeBatch releases the share of the previous batch in the limits, and returns the requests for the next round. If there
// are none, it removes the queue.
func (s *Service) takeBatch(q *queue, finished, finishedBytes int) []*pending {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.pending -= finished
	s.mu.pendingBytes -= finishedBytes
	if len(q.waiting) == 0 {
		delete(s.mu.queues, q.name)
		return nil
	}
	n := 0
	for writes := 0; n < len(q.waiting) && writes < register.MaxWrites; n++ {
		if q.waiting[n].Kind != register.Get {
			writes++
		}
	}
	batch := q.waiting[:n:n]
	q.waiting = slices.Clone(q.waiting[n:]) // Sharing the array would keep the values of the batch in memory.
	return batch
}

// runBatch runs rounds until every request of the batch has a result or has failed.
func (s *Service) runBatch(key ring.Key, batch []*pending) {
	r := round{s: s, batch: batch}
	pauses := timeutil.NewBackoff(minBackoff, maxBackoff, 0)
	for {
		r.failExpired()
		if len(r.batch) == 0 {
			return
		}
		start := time.Now()
		err := r.run(key)
		if !errors.Is(err, errRefused) {
			r.failAll(err)
			return
		}
		r.lastErr = err

		// A prepare overtakes a large proposal, so two proposers would interrupt each other for ever. The rival's proposal
		// needs about as long as the refused one has taken.
		rivalTime := min(time.Since(start), r.transferTime)

		// A quick refusal has not come from a distant owner.
		roundTrip := min(time.Since(start), r.view.LongestRoundTrip(r.owners))
		maxPause := pauses.NextBackOff() + backoffRoundTrips*roundTrip

		select {
		case <-time.After(rivalTime + rand.N(maxPause)):
		case <-s.stop:
			r.failAll(quorum.ErrClosed)
			return
		}
	}
}

// failExpired fails the requests of the batch whose deadline has passed, or whose sender has left.
func (r *round) failExpired() {
	now := time.Now()
	r.batch = slices.DeleteFunc(r.batch, func(p *pending) bool {
		switch {
		case !now.Before(p.deadline):
			p.fail(quorum.ErrTimeout, r.lastErr)
		case sender.HasLeft(p.sender):
			p.fail(sender.ErrLeft)
		default:
			return false
		}
		return true
	})
}

// failAll fails the requests that are left in the batch, if there are any.
func (r *round) failAll(err error) {
	for _, p := range r.batch {
		p.fail(err)
	}
	r.batch = nil
}

// fail responds with the errors that are not nil.
func (p *pending) fail(errs ...error) {
	failure := &UnavailableError{MayBeApplied: p.Proposed}
	for _, err := range errs {
		if e, ok := err.(*UnavailableError); ok {
			failure.Causes = append(failure.Causes, e.Causes...)
		} else if err != nil {
			failure.Causes = append(failure.Causes, err)
		}
	}
	p.done(Response{}, failure)
}

// answerByRead responds to the requests that need no proposal, if that is true of all requests on the local state. Clients
// that wait for a lock therefore cause no writes.
func (r *round) answerByRead(local *register.State) {
	now := r.s.cfg.Now()
	needsProposal := func(p *pending) bool {
		_, ok := local.ResultWithoutChange(&p.Request, now)
		return !ok
	}
	if slices.ContainsFunc(r.batch, needsProposal) {
		return
	}
	r.countRound()
	o, votes, err := r.s.readChosen(context.Background(), r.route, r.deadline)
	if err != nil {
		return // The round that follows settles the state, or reports why it cannot.
	}
	chosen, err := register.StateOf(o)
	if err != nil {
		return // The round reports this error too.
	}
	r.batch = slices.DeleteFunc(r.batch, func(p *pending) bool {
		result, ok := chosen.ResultWithoutChange(&p.Request, now)
		if ok {
			p.done(Response{Result: result, Receipt: r.receipt(votes, false), Rounds: p.rounds}, nil)
		}
		return ok
	})
}
