package cas

import (
	"context"
	"errors"
	"math"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/model/register"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

const (
	// A read also asks the remaining owners if the first ones take hedgeFactor times their usual latency, or at least
	// minHedgeDelay. It waits as long again for those before it falls back to a round.
	hedgeFactor   = 3
	minHedgeDelay = 20 * time.Millisecond
	// Every probeInterval-th read asks all owners, so that the latency of the owners that are not used stays known.
	probeInterval = 256
)

// get reads a key without a round. ok is false if the read has to be submitted.
func (s *Service) get(ctx context.Context, key ring.Key, deadline time.Time) (response Response, ok bool, err error) {
	rt, err := s.begin(key)
	if err != nil {
		return response, false, &UnavailableError{Causes: []error{err}}
	}
	defer s.end(rt)
	o, votes, err := s.readChosen(ctx, rt, deadline)
	switch {
	case errors.Is(err, errNotChosen), errors.Is(err, errNoMajority): // Another owner may be able to reach a majority.
		return response, false, nil
	case err != nil:
		return response, false, err
	}
	state, err := register.ValueOf(o)
	if err != nil {
		return response, false, &UnavailableError{Causes: []error{err}}
	}
	response = Response{Receipt: rt.receipt(votes, false), Rounds: 1}
	response.Result, ok = state.ResultWithoutChange(&register.Request{Kind: register.Get}, s.cfg.Now())
	return response, ok, nil
}

var errNotChosen = errors.New("the owners have different states")

// read is one read without a round.
type read struct {
	*poll
	s        *Service
	unasked  []int // in the order in which they are asked
	waiting  int   // the owners that were asked and have not replied
	votes    []register.Vote
	objects  []vclock.Object // the states that the owners have sent
	deadline time.Time
	timeout  time.Duration
	peeks    []peek // at most two for each owner
	isLarge  bool   // an owner has withheld its state; see read_large.go
}

// readChosen returns a state that was chosen at some time during the call, and the number of owners that have replied. It
// fails with errNotChosen if only a round can tell the state.
func (s *Service) readChosen(ctx context.Context, rt *route, deadline time.Time) (o vclock.Object, votes int, err error) {
	r := read{poll: newPoll(rt), s: s, deadline: deadline, timeout: time.Until(deadline)}
	r.peeks = make([]peek, 0, len(rt.owners))
	r.votes = make([]register.Vote, 0, len(rt.owners))
	r.objects = make([]vclock.Object, 0, len(rt.owners))
	r.unasked = rt.ownersByHealth(func(m int) int { return s.latencies.rank(rt, m) })
	hedgeDelay := r.askQuorum()
	timer := time.NewTimer(min(hedgeDelay, time.Until(deadline)))
	defer timer.Stop()
	for r.waiting > 0 && r.isPossible() {
		select {
		case reply := <-r.replies:
			if o, ok := r.addReply(reply); ok {
				return o, len(r.votes), nil
			}
			if reply.err != nil || r.waiting == 0 {
				r.askRemaining()
			}
			r.replaceSource()
		case <-timer.C:
			r.replaceSource()
			remaining := time.Until(deadline)
			switch {
			case remaining <= 0:
				return o, 0, r.failure(quorum.ErrTimeout)
			case len(r.unasked) == 0 && r.quorum.IsMet(r.hasVoted) && !r.awaitsLargeState():
				return o, 0, errNotChosen // A round does not have to wait for the slow owner.
			}
			r.askRemaining()
			timer.Reset(min(hedgeDelay, remaining))
		case <-ctx.Done():
			return o, 0, r.failure(ctx.Err())
		case <-s.stop:
			return o, 0, r.failure(quorum.ErrClosed)
		}
	}
	if r.isPossible() {
		return o, 0, errNotChosen
	}
	return o, 0, r.failure(errNoMajority)
}

// askQuorum asks the fewest owners that form a quorum, and returns how long to wait for them. Only the first owner sends
// its state.
func (r *read) askQuorum() (hedgeDelay time.Duration) {
	all, n := r.unasked, 0
	for n < len(all) && !r.quorum.IsMet(func(m int) bool { return slices.Contains(all[:n], m) }) {
		n++
	}
	hedgeDelay = minHedgeDelay
	for _, m := range all[:n] {
		hedgeDelay = max(hedgeDelay, hedgeFactor*r.s.latencies.usual(r.route, m))
	}
	r.unasked = all[n:]
	for i, m := range all[:n] {
		if i == 0 {
			r.ask(m, anyState)
		} else {
			r.ask(m, noState)
		}
	}
	if r.s.latencies.isProbeDue() {
		r.askRemaining()
	}
	return hedgeDelay
}

func (r *read) askRemaining() {
	for _, m := range r.unasked {
		r.ask(m, ordinaryState)
	}
	r.unasked = nil
}

func (r *read) ask(member int, wish stateWish) {
	r.peeks = append(r.peeks, peek{member: member, wish: wish, sentAt: time.Now(), isPending: true})
	if r.waiting++; member == r.view.Self {
		r.s.peekLocal(r.key, r.deliverLocal)
		return
	}
	request := voteRequest{key: r.key}
	switch wish {
	case noState:
		request.known = math.MaxUint64
	case ordinaryState:
		request.round = withholdLargeState
	}
	r.send(member, cluster.KindPeek, request.encode(), r.deadline, r.s.latencies.of(r.route, member))
}

// addReply counts a reply, and returns the chosen state if the votes now prove one.
func (r *read) addReply(reply ownerReply) (o vclock.Object, ok bool) {
	r.finishPeek(reply)
	if r.waiting--; reply.err != nil {
		r.addFailure(reply)
		return o, false
	}

	r.objects = append(r.objects, reply.Object)
	if !r.hasVoted(reply.member) { // A new source replies for the second time.
		r.votes = append(r.votes, register.Vote{Member: reply.member, Replica: reply.Replica})
	}
	ballot, ok := r.quorum.Chosen(r.votes)
	if !ok || ballot == 0 {
		return o, ok
	}
	if i := slices.IndexFunc(r.objects, func(o vclock.Object) bool { return register.BallotOf(o) == ballot }); i >= 0 {
		return r.objects[i], true
	}
	return o, false
}

// latencies tracks how long the other members take for a peek, so that a read asks the nearest ones.
type latencies struct {
	byMember sync.Map // from UUID to *latency
	reads    atomic.Uint64
}

// latency is a moving average in nanoseconds. Concurrent samples may overwrite each other.
type latency struct{ average atomic.Int64 }

func (l *latency) add(sample time.Duration) {
	if old := l.average.Load(); old == 0 {
		l.average.Store(int64(sample))
	} else {
		l.average.Store(old + (int64(sample)-old)/4)
	}
}

func (l *latencies) of(rt *route, member int) *latency {
	found, ok := l.byMember.Load(rt.view.UUID(member))
	if !ok {
		found, _ = l.byMember.LoadOrStore(rt.view.UUID(member), new(latency))
	}
	return found.(*latency)
}

// usual returns the average latency of a member, which is 0 for this node and for a member without samples.
func (l *latencies) usual(rt *route, member int) time.Duration {
	if member == rt.view.Self {
		return 0
	}
	return time.Duration(l.of(rt, member).average.Load())
}

// rank puts this node first, and then the members by their latency. It is coarse, so that members at a similar distance
// share the load.
func (l *latencies) rank(rt *route, member int) int {
	if member == rt.view.Self {
		return -1
	}

	// A member has no samples before the first read, or if it has sent only large states.
	expected := max(l.usual(rt, member), rt.view.RoundTripTo(member))
	return bits.Len64(uint64(expected / (8 * time.Millisecond)))
}

func (l *latencies) isProbeDue() bool { return l.reads.Add(1)%probeInterval == 0 }
