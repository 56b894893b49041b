package quorum

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"cartwheel/internal/base/valuesize"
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

// minStallForLargeHedge is how long a candidate must have been silent, or have waited for its disk, before a large value gets
// an early second attempt. The value itself delays the probes on a slow link, and a second copy would make that link slower.
const minStallForLargeHedge = 250 * time.Millisecond

// forwardCore is the state machine that decides to which node a put is forwarded, and when to try
// the next one. Like [putCore], it has no lock, clock or goroutine. Two rules keep a put from
// taking effect twice (docs/design/causality.md#repeats-of-forwarded-writes):
//
//   - A candidate gets the put only if it has just been heard, and is otherwise pinged first. A node
//     that has already failed therefore cannot have stored the put.
//   - While the outcome of any attempt is unknown, each further attempt is a repeat. A node stores a
//     repeat only after it has read a majority of the owners.
type forwardCore struct {
	route          route
	quorums        writeQuorums
	includeSelf    bool          // this node is a candidate if it is an owner, because its store has not been tried
	prefersHeard   bool          // a healthy owner that needs no ping comes first
	candidates     []int         // the members to try, in order; a member that responds late is added again
	attemptTimeout time.Duration // how long to wait before also trying the next candidate
	hedges         *lag.Budget   // nil if the put must not get an early second attempt
	peers          []*peer       // nil unless the put is an update
	valueBytes     int64
	timeout        time.Duration
	deadline       time.Duration // like all times here, relative to peers.start

	next         int           // candidates[:next] have been tried
	latest       latestState   // of candidates[next-1]
	lastSentAt   time.Duration // when the ping or the put was sent to that candidate
	pendingPings int
	pendingPuts  int
	repeats      int32 // how many attempts were repeats
	hasLostReply bool  // an attempt has ended with an unknown outcome
	responded    bool
	causes       []error
}

// latestState says what a forwarded put awaits from its latest candidate.
type latestState uint8

const (
	awaitsNothing latestState = iota
	awaitsPing
	awaitsPut
)

// forwardStep holds the actions that forwardCore requests after an event.
type forwardStep struct {
	progress
	action  forwardAction
	member  int   // the target of the action
	repeats int32 // how many repeats the core has decided on, including this step
	err     error
}

type forwardAction uint8

const (
	sendNothing forwardAction = iota
	sendPing
	sendPut
	sendRepeat
)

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
	if f.prefersHeard {
		f.moveHeardOwnerToFront()
	}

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

// moveHeardOwnerToFront makes the first healthy owner that needs no ping the first candidate.
func (f *forwardCore) moveHeardOwnerToFront() {
	for i, owner := range f.candidates {
		if !f.route.needsPing(owner) && f.route.isGoodCoordinator(owner) {
			copy(f.candidates[1:], f.candidates[:i])
			f.candidates[0] = owner
			return
		}
	}
}

// mayBeWritten reports whether some candidate may have applied the write, or may still do so.
func (f *forwardCore) mayBeWritten() bool { return f.hasLostReply || f.pendingPuts > 0 }

func (f *forwardCore) hasCallsInFlight() bool { return f.pendingPings > 0 || f.pendingPuts > 0 }

func (f *forwardCore) latestCandidate() int { return f.candidates[f.next-1] }

// tryNextCandidate returns the step that sends a ping or the put to the next candidate. If all
// candidates have failed, the step responds with an UnsatisfiedError.
func (f *forwardCore) tryNextCandidate(now time.Duration) forwardStep {
	if f.next == len(f.candidates) {
		if f.hasCallsInFlight() {
			return forwardStep{} // The timer is already set to the deadline.
		}
		return f.respondWith(f.unsatisfiedError())
	}

	f.next++
	if !f.route.needsPing(f.latestCandidate()) {
		return f.sendPutToLatest(now)
	}

	f.pendingPings++
	f.latest = awaitsPing
	return f.callLatest(sendPing, now)
}

// sendPutToLatest returns the step that sends the put to the latest candidate, which has just been heard.
func (f *forwardCore) sendPutToLatest(now time.Duration) forwardStep {
	action := sendPut
	if f.mayBeWritten() {
		action = sendRepeat
		f.repeats++
	}

	f.pendingPuts++
	f.latest = awaitsPut
	return f.callLatest(action, now)
}

// callLatest returns the step that calls the latest candidate, and sets the timer for that call.
func (f *forwardCore) callLatest(action forwardAction, now time.Duration) forwardStep {
	f.lastSentAt = now

	// The last candidate gets all the remaining time.
	until := f.deadline
	if f.next < len(f.candidates) {
		until = min(now+f.attemptTimeout, f.deadline)
	}

	s := forwardStep{action: action, member: f.latestCandidate(), repeats: f.repeats}
	s.wakeAt = f.withStallCheck(until, now)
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
	if !f.isWatchingFirst() {
		return false
	}

	hasStalled := f.route.view.Lag.HasStalled(f.candidates[0], f.route.owners, now-f.lastSentAt)
	if !hasStalled || !f.route.isGoodCoordinator(f.candidates[1]) {
		return false
	}

	// The first candidate does not have the put yet, so moving on causes no second attempt.
	if f.latest == awaitsPing {
		return true
	}

	heardAt := max(f.lastSentAt, f.route.lastHeardFrom(f.candidates[0], now))
	silence := now - heardAt - f.route.view.RoundTripTo(f.candidates[0])
	stall := max(silence, f.route.view.Lag[f.candidates[0]].StoreLag())
	if valuesize.IsLarge(f.valueBytes) && stall < minStallForLargeHedge {
		return false
	}
	return f.hedges != nil && f.hedges.Spend()
}

// onPingReply handles a candidate's reply to a ping, or the failure of that ping.
func (f *forwardCore) onPingReply(member int, err error, now time.Duration) forwardStep {
	f.pendingPings--

	switch {
	case f.responded:
		return f.afterResponse()
	case err != nil:
		return f.onFailure(member, err, now)
	}
	return f.onAvailable(member, now)
}

// onWithdrawal handles a candidate that has not stored the put, because a repeat has overtaken its attempt.
func (f *forwardCore) onWithdrawal(member int, now time.Duration) forwardStep {
	f.pendingPuts--

	if f.responded {
		return f.afterResponse()
	}
	return f.onAvailable(member, now)
}

// onAvailable handles a candidate that has just responded, and does not have the put.
func (f *forwardCore) onAvailable(member int, now time.Duration) forwardStep {
	if member == f.latestCandidate() {
		return f.sendPutToLatest(now)
	}

	// The put has moved on, so the member becomes the next candidate. It waits for its turn only if
	// another candidate is working on the put.
	f.candidates = slices.Insert(f.candidates, f.next, member)
	if f.latest == awaitsPut {
		return f.waitUntil(f.attemptDeadline(now), now)
	}

	f.next++
	return f.sendPutToLatest(now)
}

// onReply handles a candidate's reply to the put. err is nil if the candidate has coordinated the put
// successfully. The step responds to the client after a success or a final error.
func (f *forwardCore) onReply(member int, err error, now time.Duration) forwardStep {
	f.pendingPuts--

	switch {
	case f.responded:
		return f.afterResponse()
	case f.isFinal(err):
		return f.respondWith(f.withUnknownOutcome(err))
	}

	if isOutcomeUnknown(err) {
		f.hasLostReply = true
	}
	return f.onFailure(member, err, now)
}

// isOutcomeUnknown reports whether a candidate whose attempt has ended with err may have applied the write.
func isOutcomeUnknown(err error) bool {
	if e, ok := err.(*RefusedError); ok {
		return e.Reason == Unreachable && !e.NotSent
	}

	// A node that is shutting down returns ErrClosed even for a write that it has started.
	return errors.Is(err, ErrClosed)
}

// onFailure handles a candidate that has failed. The next candidate is tried immediately, unless the
// put has already moved on to a candidate that may still reply.
func (f *forwardCore) onFailure(member int, err error, now time.Duration) forwardStep {
	f.causes = append(f.causes, err)
	if member == f.latestCandidate() {
		f.latest = awaitsNothing
	}

	if f.latest != awaitsNothing {
		return forwardStep{}
	}
	return f.tryNextCandidate(now)
}

// afterResponse returns the step for a reply that is late, because another candidate was faster or
// the request has timed out.
func (f *forwardCore) afterResponse() forwardStep {
	var s forwardStep
	s.late = true
	s.finished = !f.hasCallsInFlight()
	return s
}

// waitUntil returns the step that only sets the timer.
func (f *forwardCore) waitUntil(until, now time.Duration) forwardStep {
	var s forwardStep
	s.wakeAt = f.withStallCheck(until, now)
	return s
}

// onTimer handles the expiry of the latest attempt's timeout or of the request's deadline. The step
// fails the put with ErrTimeout at the deadline. Before that it tries the next candidate, unless
// the latest one still shows signs of life.
func (f *forwardCore) onTimer(now time.Duration) forwardStep {
	switch {
	case f.responded:
		return forwardStep{}
	case f.deadline <= now:
		if f.isWatchingFirst() {
			f.route.view.Lag.ProbeAfterTimeout(f.candidates[0])
		}
		return f.respondWith(ErrTimeout)
	}
	// Keep waiting if the latest candidate has shown signs of life since the timer was set.
	if until := f.attemptDeadline(now); until > now && !f.shouldHedge(now) {
		return f.waitUntil(until, now)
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
//
// For the same reason, each other update that the candidate completes restarts the wait. The first attempt is then
// probably in its queue, where the read of a repeat cannot find it, and a second copy could survive a later remove.
func (f *forwardCore) attemptDeadline(now time.Duration) time.Duration {
	if f.next == len(f.candidates) { // no other candidate is left
		return f.deadline
	}

	last := f.latestCandidate()
	wait := f.attemptTimeout
	progressAt := f.lastSentAt
	if f.peers != nil && f.latest == awaitsPut {
		wait = max(wait, f.peers[last].timeForUpdate(now))
		progressAt = max(progressAt, time.Duration(f.peers[last].lastUpdateAt.Load()))
	}
	travelTime := f.transferTime() + forwardRoundTrips*f.route.farthestOwner()
	if last == f.route.view.Self { // the local node reports no signs of life
		return min(progressAt+min(wait, hangTimeout)+travelTime, f.deadline)
	}
	unresponsiveAt := max(f.lastSentAt, f.route.lastHeardFrom(last, now)) + min(wait, maxForwardAttemptTimeout)
	unresponsiveAt += f.route.view.RoundTripTo(last)
	hungAt := progressAt + min(max(wait, f.timeout/minForwardShares), hangTimeout) + travelTime
	return min(unresponsiveAt, hungAt, f.deadline)
}

// transferTime returns the additional time that a candidate gets for a large value, which travels once to each owner. A third
// of the timeout at most leaves time for another candidate.
func (f *forwardCore) transferTime() time.Duration {
	transfers := time.Duration(len(f.route.owners))
	return min(transfers*valuesize.TransferTime(f.valueBytes), f.timeout/minForwardShares)
}

// respondWith returns the step that responds to the client with err, which is nil for a success.
func (f *forwardCore) respondWith(err error) forwardStep {
	f.responded = true

	s := forwardStep{err: err}
	s.responded = true
	s.finished = !f.hasCallsInFlight()
	s.wakeAt = stopTimer
	return s
}

// isFinal reports whether a candidate's result should be returned to the client instead of trying
// the next candidate, as a success always is. A permanent refusal such as TooLarge implies that nothing
// was written, so it is final only if no other candidate may have applied the write.
func (f *forwardCore) isFinal(err error) bool {
	// For example, n1 has not responded and may have stored the write. If n2 now reports TooLarge,
	// returning that error would wrongly tell the client that nothing was written.
	//
	// Do not use errors.AsType here, because it would also match a refusal among the causes of an
	// UnsatisfiedError.
	if _, refused := err.(*RefusedError); refused && isPermanentRefusal(err) {
		return !f.mayBeWritten()
	}

	// After ReadFirst from the local store, runWrite starts again as if no attempt had been made.
	if hasReason(err, ReadFirst) {
		return !f.mayBeWritten()
	}
	return !mayTryNext(err)
}

// withUnknownOutcome returns a candidate's final error. If that candidate has failed a quorum without
// writing anything, but another candidate may have applied the write, the result says so.
func (f *forwardCore) withUnknownOutcome(err error) error {
	e, ok := errors.AsType[*UnsatisfiedError](err)
	if !ok || e.Written || !f.mayBeWritten() {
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
		Written: f.mayBeWritten(), Receipt: f.route.completeReceipt(t.toReceipt()), Causes: slices.Clone(f.causes),
	}
}
