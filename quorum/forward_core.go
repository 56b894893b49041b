package quorum

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"cartwheel/internal/cluster/lag"
)

// These constants determine how long a candidate has for a forwarded put before the next candidate
// is also tried. It has at most a second, which is several times as long as the candidate itself
// waits before it contacts fallback nodes. It also has at most a third of the request's timeout,
// because a key usually has three owners. Its share is smaller if time must be left for a fallback
// node.
const (
	maxForwardAttemptTimeout = time.Second
	minForwardShares         = 3
)

// forwardCore is the state machine that decides to which node a put is forwarded, and when to try
// the next one. Like [putCore], it has no lock, clock or goroutine.
type forwardCore struct {
	route          route
	quorums        writeQuorums
	includeSelf    bool          // this node is a candidate if it is an owner, because its store has not been tried
	candidates     []int         // the members to try, in order
	attemptTimeout time.Duration // how long to wait before also trying the next candidate
	hedges         *lag.Budget   // nil if the put must not get an early second attempt
	peers          []*peer       // nil unless the put is an update
	timeout        time.Duration
	deadline       time.Duration // like all times here, relative to peers.start

	next         int           // candidates[:next] have been tried
	lastSentAt   time.Duration // when the put was sent to the latest candidate
	pending      int           // number of candidates that have not replied
	responded    bool
	mayBeWritten bool // some candidate may have applied the write
	causes       []error
}

// forwardStep holds the actions that forwardCore requests after an event.
type forwardStep struct {
	progress
	sendTo int  // the member to forward the put to, or noMember
	first  bool // sendTo is the first candidate
	err    error
}

// orderCandidates chooses the nodes to try, and sets the timeout of each attempt. Owners that are
// up come first. If allowFallbacks is set, the fallback nodes follow, starting with this node.
// Owners that are down come last, because gossip may be wrong about them.
//
// For example, n5 received the request, the owners are n1 to n3, and n3 is down. The order is n1 n2
// n5 n4 n3 with fallbacks, and n1 n2 n3 without them.
func (f *forwardCore) orderCandidates(allowFallbacks bool) {
	self := f.route.view.Self
	f.addOwners(true)
	// Prefer healthy owners, because the client would have to wait for a slow, unresponsive or
	// overloaded one.
	slices.SortStableFunc(f.candidates, func(a, b int) int {
		return cmp.Compare(f.route.coordinatorRank(a), f.route.coordinatorRank(b))
	})
	shares := minForwardShares
	if allowFallbacks && len(f.route.fallbacks) > 0 {
		// Each owner that is up gets a share of the timeout, and one share is left for a fallback
		// node.
		shares = max(shares, len(f.candidates)+1)
		if slices.Contains(f.route.fallbacks, self) {
			f.candidates = append(f.candidates, self)
		}
		for i := f.route.nextFallback(0, self); i < len(f.route.fallbacks); i = f.route.nextFallback(i+1, self) {
			f.candidates = append(f.candidates, f.route.fallbacks[i])
		}
	}
	f.addOwners(false)
	f.attemptTimeout = min(maxForwardAttemptTimeout, f.timeout/time.Duration(shares))
}

// addOwners appends the owners that are up to the candidates, or the owners that are down if up is
// false. It skips force-removed members, and this node unless includeSelf is set.
func (f *forwardCore) addOwners(up bool) {
	for _, i := range f.route.owners {
		if (i != f.route.view.Self || f.includeSelf) && !f.route.isForceRemoved(i) && f.route.isUp(i) == up {
			f.candidates = append(f.candidates, i)
		}
	}
}

// tryNextCandidate returns the step that forwards the put to the next candidate. If all candidates
// have failed, the step responds with an UnsatisfiedError. If no candidate is left but some may
// still reply, the step does nothing.
func (f *forwardCore) tryNextCandidate(now time.Duration) forwardStep {
	if f.next == len(f.candidates) {
		// All candidates have been tried, but some may still reply. The timer is already set to the
		// deadline.
		if f.pending > 0 {
			return forwardStep{sendTo: noMember}
		}
		return f.respondWith(f.unsatisfiedError())
	}
	s := forwardStep{sendTo: f.candidates[f.next], first: f.next == 0}
	s.wakeAt = f.deadline
	// The last candidate gets all the remaining time.
	if f.next < len(f.candidates)-1 {
		s.wakeAt = min(now+f.attemptTimeout, f.deadline)
	}
	f.lastSentAt = now
	f.next++
	f.pending++
	s.wakeAt = f.withStallCheck(s.wakeAt, now)
	return s
}

// isWatchingFirst reports whether the put is waiting only for its first candidate, and has a second one.
func (f *forwardCore) isWatchingFirst() bool {
	return f.next == 1 && len(f.candidates) > 1 && f.route.view.Lag != nil
}

// withStallCheck returns wakeAt, or the time of the next call of shouldHedge if that is earlier.
func (f *forwardCore) withStallCheck(wakeAt, now time.Duration) time.Duration {
	if !f.isWatchingFirst() {
		return wakeAt
	}
	return min(wakeAt, now+lag.NextCheck(now-f.lastSentAt))
}

// shouldHedge reports whether to try the second candidate early, and charges the budget if so. Even a put that must wait
// checks its first candidate, because the probe lets later puts avoid that node.
func (f *forwardCore) shouldHedge(now time.Duration) bool {
	return f.isWatchingFirst() && f.route.view.Lag.HasStalled(f.candidates[0], f.route.owners, now-f.lastSentAt) &&
		f.hedges != nil && f.route.isGoodCoordinator(f.candidates[1]) && f.hedges.Spend()
}

// onReply handles the reply of a candidate. err is nil if the candidate has coordinated the put
// successfully. The step responds to the client after a success or a final error, and otherwise
// tries the next candidate.
func (f *forwardCore) onReply(err error, now time.Duration) forwardStep {
	f.pending--
	switch {
	// Another candidate was faster, or the request has timed out.
	case f.responded:
		s := forwardStep{sendTo: noMember}
		s.late, s.finished = true, f.pending == 0
		return s
	case hasReason(err, ReadFirst):
		return f.respondWith(f.readFirstError(err))
	case err == nil || f.isFinal(err):
		return f.respondWith(f.withUnknownOutcome(err))
	}
	f.causes = append(f.causes, err)
	if e, ok := errors.AsType[*RefusedError](err); ok && e.Reason == Unreachable || errors.Is(err, ErrClosed) {
		// The outcome is unknown. An unreachable node may have applied the write, and a node that
		// is shutting down returns ErrClosed even for a write that it has started.
		f.mayBeWritten = true
	}
	// Try the next candidate immediately, without waiting for the attempt's timeout.
	return f.tryNextCandidate(now)
}

// onTimer handles the expiry of the latest attempt's timeout or of the request's deadline. The step
// fails the put with ErrTimeout at the deadline. Before that it tries the next candidate, unless
// the latest one still shows signs of life.
func (f *forwardCore) onTimer(now time.Duration) forwardStep {
	switch {
	case f.responded:
		return forwardStep{sendTo: noMember}
	case f.deadline <= now:
		if f.isWatchingFirst() {
			f.route.view.Lag.ProbeAfterTimeout(f.candidates[0])
		}
		return f.respondWith(ErrTimeout)
	}
	// Keep waiting if the latest candidate has shown signs of life since the timer was set.
	if until := f.attemptDeadline(now); until > now && !f.shouldHedge(now) {
		s := forwardStep{sendTo: noMember}
		s.wakeAt = f.withStallCheck(until, now)
		return s
	}
	return f.tryNextCandidate(now)
}

// attemptDeadline returns the time at which the next candidate is also tried. Signs of life from
// the latest candidate extend the wait, because that node is probably just busy and a second
// attempt would double the work.
//
// An update also waits while its delay is usual for the candidate, even if that uses up a short timeout. Each second
// attempt makes the key's state larger, and so slows down all later updates. If mere queueing caused second attempts,
// a busy key would never recover from an overload.
func (f *forwardCore) attemptDeadline(now time.Duration) time.Duration {
	if f.next == len(f.candidates) { // no other candidate is left
		return f.deadline
	}
	last, wait := f.candidates[f.next-1], f.attemptTimeout
	if f.peers != nil {
		wait = max(wait, f.peers[last].timeForUpdate(now))
	}
	if last == f.route.view.Self { // the local node reports no signs of life
		return min(f.lastSentAt+min(wait, hangTimeout), f.deadline)
	}
	unresponsiveAt := max(f.lastSentAt, f.route.lastHeardFrom(last, now)) + min(wait, maxForwardAttemptTimeout)
	hungAt := f.lastSentAt + min(max(wait, f.timeout/minForwardShares), hangTimeout)
	return min(unresponsiveAt, hungAt, f.deadline)
}

// respondWith returns the step that responds to the client with err, which is nil for a success.
func (f *forwardCore) respondWith(err error) forwardStep {
	f.responded = true
	s := forwardStep{sendTo: noMember, err: err}
	s.responded, s.finished, s.wakeAt = true, f.pending == 0, stopTimer
	return s
}

// isFinal reports whether a candidate's error should be returned to the client instead of trying
// the next candidate. A permanent refusal such as TooLarge implies that nothing was written, so it
// is final only if no other candidate may have applied the write.
func (f *forwardCore) isFinal(err error) bool {
	// For example, n1 has not responded and may have stored the write. If n2 now reports TooLarge,
	// returning that error would wrongly tell the client that nothing was written.
	//
	// Do not use errors.AsType here, because it would also match a refusal among the causes of an
	// UnsatisfiedError.
	if _, refused := err.(*RefusedError); refused && isPermanentRefusal(err) {
		return !f.mayBeWritten && f.pending == 0
	}
	return !mayTryNext(err)
}

// readFirstError returns the error with which runUpdate learns that this node's store has refused an
// update with ReadFirst. If an earlier candidate may have applied the update, the refusal is the last
// cause of an UnsatisfiedError.
func (f *forwardCore) readFirstError(refusal error) error {
	if !f.mayBeWritten && f.pending == 0 {
		return refusal
	}
	f.causes, f.mayBeWritten = append(f.causes, refusal), true
	return f.unsatisfiedError()
}

// withUnknownOutcome returns a candidate's final error. If that candidate has failed a quorum without
// writing anything, but another candidate may have applied the write, the result says so.
func (f *forwardCore) withUnknownOutcome(err error) error {
	e, ok := errors.AsType[*UnsatisfiedError](err)
	if !ok || e.Written || !f.mayBeWritten && f.pending == 0 {
		return err
	}
	unknown := *e
	unknown.Written = true
	return &unknown
}

// mayTryNext reports whether a put that failed with err on one candidate may be sent to another. It
// returns false for a quorum failure, because the candidate has then already sent the write to the
// replicas.
func mayTryNext(err error) bool {
	if _, ok := errors.AsType[*UnsatisfiedError](err); ok {
		return false
	}
	if _, ok := errors.AsType[*RefusedError](err); ok {
		return !isPermanentRefusal(err)
	}
	return errors.Is(err, ErrOverloaded) || errors.Is(err, ErrNotReady) || errors.Is(err, ErrClosed)
}

// failedTally returns the tally of a put that no candidate has accepted, in which all slots have
// failed.
func (f *forwardCore) failedTally() *writeTally {
	return &writeTally{slots: len(f.route.owners), quorums: f.quorums, failed: len(f.route.owners)}
}

// unsatisfiedError returns the error for a put that no candidate has accepted.
func (f *forwardCore) unsatisfiedError() *UnsatisfiedError {
	t := f.failedTally()
	s := t.failedQuorum()
	return &UnsatisfiedError{
		Level: s.level, Got: s.got, Want: s.want,
		Written: f.mayBeWritten, Receipt: f.route.completeReceipt(t.toReceipt()), Causes: slices.Clone(f.causes),
	}
}
