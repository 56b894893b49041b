package quorum

import (
	"cmp"
	"errors"
	"slices"
	"time"
)

// maxForwardShare and forwardShares bound how long one node has for a forwarded put before
// the next is asked as well: a second, some times what it waits itself before it asks
// fallbacks; or a third of the request's time, since three owners are usual, and less where a
// fallback comes after them.
const (
	maxForwardShare = time.Second
	forwardShares   = 3
)

// forwardCore decides which node is asked to mint a put, and when the next one is. Like [putCore] it has no lock, no
// clock and no goroutine.
type forwardCore struct {
	route    route
	levels   writeLevels
	order    []int         // members; owners among them do not stand in
	share    time.Duration // for how long one is waited for alone
	timeout  time.Duration
	deadline time.Duration // as all times here, on the peers' clock

	next     int           // order[:next] have been asked
	since    time.Duration // when the last of them was
	out      int           // of them have not answered
	answered bool
	written  bool // some node may have minted
	causes   []error
}

// forwardStep is what follows from an event.
type forwardStep struct {
	progress
	ask   int  // the member to send the put to, or nobody
	first bool // nobody was asked before
	err   error
}

// setOrder decides who is asked, one after the other. Owners believed alive come first; then fallbacks, of which this
// node is the nearest; owners that are away come last, as they may be alive all the same.
//
// For example, n5 took the request, the owners are n1 to n3 and n3 is away. With fallbacks
// the order is n1 n2 n5 n4 n3, else n1 n2 n3.
func (f *forwardCore) setOrder(mayStandIn bool) {
	self, view := f.route.view.Self, f.route.view
	f.addOwners(true)
	// A put does not try out a peer that has not answered lately, and does not queue at one that is behind: its client
	// would wait for it.
	slices.SortStableFunc(f.order, func(a, b int) int {
		return cmp.Compare(keepsWaiting(view.Replicas[a]), keepsWaiting(view.Replicas[b]))
	})
	shares := forwardShares
	if mayStandIn && len(f.route.fallbacks) > 0 {
		// Each owner that seems alive has its share of the time, and one is left for a fallback.
		shares = max(shares, len(f.order)+1)
		if slices.Contains(f.route.fallbacks, self) {
			f.order = append(f.order, self)
		}
		for i := f.route.nextFallback(0, self); i < len(f.route.fallbacks); i = f.route.nextFallback(i+1, self) {
			f.order = append(f.order, f.route.fallbacks[i])
		}
	}
	f.addOwners(false)
	f.share = min(maxForwardShare, f.timeout/time.Duration(shares))
}

// addOwners adds the owners that are believed to be alive, or those that are away.
func (f *forwardCore) addOwners(alive bool) {
	for _, i := range f.route.owners {
		if i != f.route.view.Self && !f.route.dead(i) && f.route.alive(i) == alive {
			f.order = append(f.order, i)
		}
	}
}

// advance asks the next node, or gives up if all have refused.
func (f *forwardCore) advance(now time.Duration) forwardStep {
	if f.next == len(f.order) {
		// All were asked, and some may still answer. The timer stands at the deadline.
		if f.out > 0 {
			return forwardStep{ask: nobody}
		}
		return f.answer(f.unsatisfied())
	}
	s := forwardStep{ask: f.order[f.next], first: f.next == 0}
	s.wake = f.deadline
	// The last one has all the time that is left.
	if f.next < len(f.order)-1 {
		s.wake = min(now+f.share, f.deadline)
	}
	f.since = now
	f.next++
	f.out++
	return s
}

// reply takes a node's answer: nil if it has coordinated the put.
func (f *forwardCore) reply(err error, now time.Duration) forwardStep {
	f.out--
	switch {
	// Another node was faster, or the time was up.
	case f.answered:
		s := forwardStep{ask: nobody}
		s.late, s.ended = true, f.out == 0
		return s
	case err == nil || f.isFinal(err):
		return f.answer(err)
	}
	f.causes = append(f.causes, err)
	if e, ok := errors.AsType[*RefusedError](err); ok && e.Reason == Unreachable || errors.Is(err, ErrClosed) {
		f.written = true // no answer is not a no, and an owner that stops answers so whatever it had begun
	}
	// The refusal came before the node's share of the time was over: the next one is asked at once.
	return f.advance(now)
}

// tick takes the news that the node asked last had its share, or that the time is up.
func (f *forwardCore) tick(now time.Duration) forwardStep {
	switch {
	case f.answered:
		return forwardStep{ask: nobody}
	case f.deadline <= now:
		return f.answer(ErrTimeout)
	}
	// Something has come from the node asked last since the timer was set.
	if until := f.patience(now); until > now {
		s := forwardStep{ask: nobody}
		s.wake = until
		return s
	}
	return f.advance(now)
}

// patience returns until when the node asked last is to be waited for alone. One that is alive
// has much to do, and to ask another as well would double it.
func (f *forwardCore) patience(now time.Duration) time.Duration {
	last := f.order[f.next-1]
	switch {
	case f.next == len(f.order): // nobody is left to ask
		return f.deadline
	case last == f.route.view.Self: // there are no signs of life to go by
		return f.since + f.share
	}
	silent := max(f.since, f.route.heard(last, now)) + f.share
	return min(silent, f.since+max(f.share, min(hangAfter, f.timeout/forwardShares)), f.deadline)
}

func (f *forwardCore) answer(err error) forwardStep {
	f.answered = true
	s := forwardStep{ask: nobody, err: err}
	s.answered, s.ended, s.wake = true, f.out == 0, never
	return s
}

// isFinal reports whether a node's error is the answer to the request. A refusal that is
// the client's to mend says that nothing was written, so it is the answer only if no other
// node may have minted.
func (f *forwardCore) isFinal(err error) bool {
	// For example, n1 was silent and may have stored the write. If n2 says "too large" now, that is no
	// answer for the client, who would take it that nothing was written.
	//
	// Not by errors.AsType: a refusal among the causes of an owner's shortfall is another thing.
	if _, refused := err.(*RefusedError); refused && refusedEverywhere(err) {
		return !f.written && f.out == 0
	}
	return !mayTryNext(err)
}

// mayTryNext reports whether another node may still take a put that ended with err. One that
// coordinated and missed a level ends it: its write is out.
func mayTryNext(err error) bool {
	if _, ok := errors.AsType[*UnsatisfiedError](err); ok {
		return false
	}
	if _, ok := errors.AsType[*RefusedError](err); ok {
		return !refusedEverywhere(err)
	}
	return errors.Is(err, ErrOverloaded) || errors.Is(err, ErrNotReady) || errors.Is(err, ErrClosed)
}

// failedTally is the tally of a put that no node has taken.
func (f *forwardCore) failedTally() *writeTally {
	return &writeTally{slots: len(f.route.owners), levels: f.levels, failed: len(f.route.owners)}
}

// unsatisfied is the error when no node took the put.
func (f *forwardCore) unsatisfied() *UnsatisfiedError {
	t := f.failedTally()
	s := t.shortfall()
	return &UnsatisfiedError{
		Level: s.level, Got: s.got, Want: s.want,
		Written: f.written, Receipt: f.route.receipt(t.receipt()), Causes: slices.Clone(f.causes),
	}
}
