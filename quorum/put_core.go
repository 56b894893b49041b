package quorum

import (
	"slices"
	"time"
)

// putCore is the state machine of a put that this node coordinates. It decides which owners receive
// the object, which fallback nodes receive a hint, and when to respond. It has no lock, clock or
// goroutine. Each event handler updates the state and returns the actions that [putOp] performs.
//
// In this example W is 2, the owners are n1, n2 and n3, n1 is this node, and n4 is a fallback:
//
//	  0 ms   start           the write is submitted to n1's store
//	  1 ms   onDotAssigned   the object is sent to n2 and n3 while n1 syncs
//	  3 ms   onWriteReply    n1 acknowledges: 1 of 2
//	  4 ms   onWriteReply    n3 acknowledges: 2 of 2, so the put responds
//	251 ms   onTimer         n2 is unresponsive, so n4 is sent a hint for it
//	254 ms   onWriteReply    n4 acknowledges the hint
//	 later   onWriteReply    the call to n2 times out, and the put finishes
type putCore struct {
	route           route
	peers           []*peer // indexed by member
	quorums         writeQuorums
	prefersOwners   bool // see wanted_fallbacks.go
	sloppy          bool
	timeout         time.Duration
	deadline        time.Duration // like all times here, relative to peers.start
	hintAfter       time.Duration // how long to wait for an owner before also using a fallback
	followUpTimeout time.Duration // how long replication may continue after the dot is assigned
	objectBytes     int64
	transferTime    time.Duration // what the size of the object adds to the time limits
	localSlot       int           // index of the slot that the local replica fills
	ownersToSkip    int           // number of overloaded owners that sendToOwners may skip

	slots            []writeSlot // one per member of route.writeOwners()
	dotAssigned      bool
	sentAt           time.Duration // when the object was sent to the owners
	timerFiredEarly  bool          // the timer fired early, so onDotAssigned must set it again
	localDone        bool          // the local store has committed or failed the write
	missedDeferred   bool          // a report to Config.Missed is waiting for localDone
	pending          int           // number of replica calls in flight
	ownNextHints     int           // number of next hints that this node stores although it has voted; see takeHolder
	followUpDeadline time.Duration // when background replication stops
	respondBy        time.Duration // the deadline, or an earlier time once the votes are decisive
	responded        bool
	causes           []error

	slotsBuf [3]writeSlot // avoids allocating slots for the usual N
}

// putStep holds the actions, other than replica calls, that putCore requests after an event.
type putStep struct {
	progress
	err     error // the error of the response; set only with responded
	receipt Receipt
}

// start creates a slot for each owner, and returns the time for which to set the timer. That is the
// first check for unresponsive owners, or the deadline if no hint can be stored.
func (p *putCore) start(now time.Duration) (wakeAt time.Duration) {
	// The write to the local replica is the first pending call.
	p.pending, p.respondBy = 1, p.deadline
	p.slots = p.slotsBuf[:0]
	for _, owner := range p.route.writeOwners() {
		s := writeSlot{owner: owner}
		if p.route.isForceRemoved(owner) {
			// An operator has removed this owner, so skip it and do not schedule a repair for it. A
			// fallback node may still store a hint.
			s.primary, s.missedReported = ackFailed, true
			p.addCause(len(p.slots), errForceRemoved)
		}
		p.slots = append(p.slots, s)
	}
	if s := &p.slots[p.localSlot]; p.coordinatesAsFallback() {
		s.pendingHints = 1
	} else {
		s.primary = ackPending
	}
	// An owner can become unresponsive hintAfter after the object is sent. Set the timer for that
	// time now, because onDotAssigned normally does not set it.
	if len(p.route.allFallbacks()) > 0 || p.mayHintNextOwners() {
		return now + p.hintAfter
	}
	return p.deadline
}

// addCause records the failure of a replica, unless its slot cannot be the cause of a failed quorum.
func (p *putCore) addCause(slot int, err error) {
	if p.route.hasVote(slot) {
		p.causes = append(p.causes, err)
	}
}

// coordinatesAsFallback reports whether the local replica stores the write as a hint for an owner.
func (p *putCore) coordinatesAsFallback() bool {
	return p.slots[p.localSlot].owner != p.route.view.Self
}

// onDotAssigned starts replication after the local store has assigned the write's dot. It sets the
// deadline for replication, appends to buf the calls that send the new object to the other owners
// or to their fallback nodes, and counts those calls as pending. wakeAt is the new time for the
// timer if the timer fired before the dot was assigned, and otherwise 0.
func (p *putCore) onDotAssigned(buf []putCall, now time.Duration) (calls []putCall, wakeAt time.Duration) {
	p.dotAssigned = true
	p.sentAt = now
	// Replication continues for followUpTimeout even if the request has a shorter timeout.
	p.followUpDeadline = max(p.deadline+budgetSlack, now+p.followUpTimeout+p.transferTime)
	// The hints for owners that are down are sent together with the writes to the other owners.
	calls = p.sendToFallbacks(p.sendToOwners(buf, now), now)
	p.pending += countReplicaCalls(calls)
	if p.timerFiredEarly {
		wakeAt = p.nextWakeTime(now)
	}
	return calls, wakeAt
}

// onLocalRefusal stops the state machine after the local store has refused to assign a dot. late
// reports whether the put had already responded.
func (p *putCore) onLocalRefusal() (late bool) {
	late = p.responded
	p.pending--
	// This core must not respond any more. The shell either fails the put or forwards it.
	p.responded = true
	return late
}

// onWriteReply handles the reply of an owner or a fallback node, which may arrive before or after
// the response to the client. It records the vote, and returns the calls that replace a failed
// replica. The step responds if the votes are decisive.
func (p *putCore) onWriteReply(buf []putCall, call putCall, w WriteReply, now time.Duration) ([]putCall, putStep) {
	// A late reply still updates its slot, because it determines whether the owner needs a hint.
	s := putStep{}
	s.late = p.responded
	p.pending--
	if call.isNextHint {
		p.slots[call.slot].recordNextHintReply(w)
	} else {
		p.slots[call.slot].recordReply(call, w)
	}
	needsFallback := w.Err != nil // a fallback node may have to take the write
	if needsFallback {
		p.addCause(call.slot, w.Err)
	}
	// The local store has finished, so sendToFallbacks may now report the owners that have missed
	// the write.
	if call.member == p.route.view.Self && call.slot == p.localSlot && !p.localDone {
		p.localDone = true
		needsFallback = needsFallback || p.missedDeferred
	}
	calls := buf
	if needsFallback || p.mayHintNextOwners() {
		calls = p.replaceFailedReplicas(buf, now)
	}
	calls = p.askOutvotedOwners(calls, now)
	return calls, p.finishStep(s, len(calls) > 0, now, false)
}

// onTimer handles the expiry of the timer. It sends hints for unresponsive owners, and fails the
// put if respondBy has passed.
func (p *putCore) onTimer(buf []putCall, now time.Duration) ([]putCall, putStep) {
	// The timer fired just before the put finished.
	if p.responded && p.pending == 0 {
		return nil, putStep{}
	}
	p.timerFiredEarly = !p.dotAssigned
	calls := p.replaceFailedReplicas(buf, now)
	calls = p.askOutvotedOwners(calls, now)
	return calls, p.finishStep(putStep{}, len(calls) > 0, now, true)
}

// replaceFailedReplicas appends to buf the calls that substitute for failed or unresponsive
// replicas (see sendToFallbacks), and counts them as pending. It does nothing until the dot is
// assigned.
func (p *putCore) replaceFailedReplicas(buf []putCall, now time.Duration) []putCall {
	// There is no object to send yet.
	if !p.dotAssigned {
		return buf
	}
	calls := p.sendToFallbacks(buf, now)
	p.pending += countReplicaCalls(calls)
	return calls
}

// finishStep fills in the remaining fields of s: whether to respond to the client because the votes
// are decisive or the time is up, whether the put has finished, and when the timer must fire next.
// hasCalls says whether the step makes new replica calls, and fromTimer whether the timer caused
// the step.
func (p *putCore) finishStep(s putStep, hasCalls bool, now time.Duration, fromTimer bool) putStep {
	if !p.responded {
		// evaluateQuorum moves respondBy when a quorum goes out of reach or comes back into reach.
		// The timer must then be set again.
		due := p.respondBy
		s.responded, s.err = p.evaluateQuorum(now, fromTimer && now >= due)
		fromTimer = fromTimer || p.respondBy != due
	}
	if s.responded {
		p.responded = true
		s.receipt = p.buildReceipt()
	}
	switch s.finished = p.responded && p.pending == 0; {
	case s.finished:
		s.wakeAt = stopTimer
	case fromTimer || hasCalls || p.lacksOnlyNextOwners():
		// Set the timer only in these cases. Any other reply that causes no new call makes nothing due
		// earlier, so the old timer causes at most a needless wake-up.
		s.wakeAt = p.nextWakeTime(now)
	}
	return s
}

// evaluateQuorum reports whether the put can respond, and with which error. err is meaningful only
// if decided is true. When a quorum goes out of reach, evaluateQuorum starts failureGracePeriod by
// moving respondBy. timedOut says that respondBy has passed, in which case the put responds unless an outvoted
// owner has shown signs of life meanwhile.
func (p *putCore) evaluateQuorum(now time.Duration, timedOut bool) (decided bool, err error) {
	short, result := p.countVotes(p.slots)
	if p.mayHintNextOwners() && p.countCurrentVotes() == quorumPending {
		result = quorumPending // Next hints are sent only after the current owners have voted.
	}
	switch result {
	case quorumMet:
		due := p.outvotedAcksDue(now)
		if due <= now {
			return true, nil
		}
		p.respondBy = min(due, p.deadline)
		return now >= p.deadline, ErrTimeout // A read of the owners could miss the write.
	case quorumFailed:
		if p.respondBy == p.deadline && now >= p.deadline {
			return true, ErrTimeout // the replica calls timed out before the request's timer ran
		}
		// Fail if no vote is in flight, or if the grace period has expired.
		if !p.hasVotesInFlight() || timedOut {
			return true, p.unsatisfiedError(short)
		}
		// Wait briefly for the calls in flight. If two of three owners have refused and the third
		// has not replied yet, the client then sees "1/2" instead of "0/2".
		p.respondBy = min(p.respondBy, now+failureGracePeriod+p.route.farthestOwner())
		return false, nil
	}
	p.respondBy = p.deadline // an owner that was considered down may have brought the quorum back into reach
	return timedOut, ErrTimeout
}

// unsatisfiedError returns the error that names the quorum that the put has failed to reach.
func (p *putCore) unsatisfiedError(s shortfall) *UnsatisfiedError {
	return &UnsatisfiedError{
		Level: s.level, Got: s.got, Want: s.want,
		Written: p.dotAssigned, Receipt: p.buildReceipt(), Causes: slices.Clone(p.causes),
	}
}

// buildReceipt returns the receipt for the votes so far. During a membership change, it covers only
// the owners that serve reads.
func (p *putCore) buildReceipt() Receipt {
	t := p.tallyPlacement(p.slots[:len(p.route.owners)], p.quorums)
	receipt := t.toReceipt()
	receipt.Zones = p.route.describeZones(receipt, func(owner int) bool { return p.voteOf(p.slots, owner, writeQuorums{w: 1}) == quorumMet })
	return p.route.completeReceipt(receipt)
}

// nextWakeTime returns the time of the put's next timed action, or 0 if there is none. That action
// is either the timeout or the replacement of an unresponsive replica.
func (p *putCore) nextWakeTime(now time.Duration) (at time.Duration) {
	if !p.responded {
		at = p.respondBy
	}
	if !p.dotAssigned || now >= p.followUpDeadline {
		return at
	}
	// Wake up for an unresponsive member only if the put can then use a fallback node, an
	// overloaded owner that it skipped, a next hint, or an owner that is down and was not
	// contacted.
	hasAlternative := !p.responded && p.hasSkippedOwners() || p.mayHintNextOwners()
	for i := range p.slots {
		s := &p.slots[i]
		_, hasFallback := p.nextFallback(i)
		if !s.isUnfilled() || s.noMoreHints || !hasFallback && !hasAlternative && s.primary != ackUnsent {
			continue
		}
		t := p.unresponsiveAt(s, now)
		if t <= now && !hasFallback && s.primary != ackUnsent {
			continue // sendToSkippedOwners has already handled this slot
		}
		if t < p.followUpDeadline && (at == 0 || t < at) {
			at = t
		}
	}
	return at
}

// unresponsiveAt returns the time at which the member that was last contacted for the slot counts
// as unresponsive. For another node, that is the result of peer.unresponsiveAt, but no later than
// half of the put's timeout (or hintAfter, if that is longer) after the call was sent. The usual round
// trip to the node is added to both.
//
// For this node it returns followUpDeadline, when replication ends, because the local store reports
// its own failures and a hint would only add load.
func (p *putCore) unresponsiveAt(s *writeSlot, now time.Duration) time.Duration {
	if s.lastMember == p.route.view.Self {
		return p.followUpDeadline
	}
	// An owner that shows signs of life but acknowledges nothing gets at most half of the timeout,
	// because a fallback node needs the rest.
	lastHeard := p.route.lastHeardFrom(s.lastMember, now)
	at := p.peers[s.lastMember].unresponsiveAt(s.lastSentAt, p.hintAfter, p.transferTime, lastHeard, now)
	return min(at, s.lastSentAt+max(p.hintAfter, p.timeout/2)) + p.route.view.RoundTripTo(s.lastMember)
}
