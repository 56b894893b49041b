package quorum

import (
	"slices"
	"time"

	"cartwheel/vclock"
)

// replicaState is what a read knows about one replica.
type replicaState uint8

const (
	stateIdle      replicaState = iota // not queried
	stateReading                       // a digest or the full object has been requested
	stateRepairing                     // the response is waiting for the repair of this replica
	stateFound                         // the replica has the key
	stateNotFound                      // the replica does not have the key
	stateFailed                        // the read or the repair has failed
)

// readReplica is a read's state for one owner or fallback node. It has these transitions:
//
//	idle ──> reading ──> found ──> reading        the digest differs, so the object is fetched
//	            │          └─────> repairing      the replica is stale, and RepairBefore is set
//	            ├──────> not found ──> repairing  likewise
//	            └──────> failed
//	repairing ──> found or failed
//
// Only stateFound and stateNotFound count as votes, so a replica has no vote while it is being read
// again or repaired.
type readReplica struct {
	member           int32
	slot             int32 // index in getCore.replicas of this owner, or of the owner that it replaces
	state            replicaState
	isFallback       bool
	down             bool          // an owner that is down, for which the read does not wait
	full             bool          // the pending or latest reply includes the object
	mayWithhold      bool          // the pending full read may return only a digest
	repairable       bool          // the failure is of a kind that a read repair can fix
	applied          bool          // the replica has applied the write in GetRequest.RequestID
	mayHaveForgotten bool          // see ReadReply
	digest           uint64        // the object's digest, or 0 if the replica has none
	repairDigest     uint64        // digest of the latest repair that was sent to the replica
	sentAt           time.Duration // when the latest read or blocking repair was sent
}

// confirmsWrite reports whether the replica has applied the write that the read asks about, and
// contributes to the read's result. A replica whose object is still being fetched, or has failed to
// arrive, does not count, because it may be the only replica with the write.
func (g *getCore) confirmsWrite(c readReplica) bool {
	return c.applied && c.state != stateReading && c.state != stateFailed && !g.isUnfetched(&c)
}

// getCore is the state machine of a read. It decides which replicas to query for the object or a
// digest, when to respond, and which replicas to repair. Like [putCore], it has no lock, clock or
// goroutine. Each reply updates one entry of replicas, and advance derives the next actions from
// all entries.
//
// In this example R is 2, the owners are n1, n2 and n3, and n1 is this node:
//
//	start           request the object from n1, and a digest from n2
//	onReadReply     n1 has "milk"
//	onReadReply     n2's digest differs, so fetch its object; n2 has no vote until then
//	onReadReply     n2 has "eggs", so respond with both values, and repair n1 and n2
//	onRepairReply   both replicas are repaired, and the read finishes without contacting n3
type getCore struct {
	route         route
	peers         []*peer // indexed by member
	options       Options
	quorums       readQuorums
	deadline      time.Duration // like all times here, relative to peers.start
	fallbackAfter time.Duration // how long to wait for an owner before also using a fallback
	quota         Quota
	followUps     followUpLimiter

	isPatient     bool // see roundOptions.patience
	enoughReplies int  // see repliesToStop
	votesOnly     bool // see roundOptions
	isTiny        bool // see GetRequest
	asksAllOwners bool // see roundOptions
	isPRImplied   bool // see GetRequest
	partial       bool // see GetRequest.Partial
	allowStub     bool // see GetRequest.AllowStub; cleared by the first replica call

	now           time.Duration // the time of the current event
	replicas      []readReplica // the owners in query order, followed by the queried fallback nodes
	queried       int           // replicas[:queried] have been queried
	upOwners      int           // replicas[:upOwners] are the owners that are up
	fallbacksUsed int           // route.fallbacks[:fallbacksUsed] have been used or skipped
	// object is the merge of all objects that have arrived, and digest is its digest. Both are zero
	// until the first object arrives.
	object        vclock.Object
	digest        uint64
	stub          ReadReply // the first reply, while its stub stands in for object (see get_stub.go)
	hadStub       bool      // a stub has arrived, even if it has been dropped since
	quotaBytes    int64     // bytes reserved from quota until the response
	followUpBytes int64     // bytes reserved from MaxFollowUpBytes after the response
	abandoned     bool      // the caller has stopped waiting for the response
	objectDropped bool      // object was dropped to save memory, so nothing is repaired
	pending       int       // number of replica calls in flight
	mismatch      bool      // replicas were merged or repaired before the response
	failing       bool      // a quorum is out of reach, so the read fails by respondBy
	respondBy     time.Duration
	responded     bool
	applied       bool // a merged replica has applied the write in GetRequest.RequestID
	causes        []error

	lateBefore      vclock.Time // only older siblings count as possible late copies
	mayHaveLateCopy bool        // see get_late_copy.go

	largeDigests []uint64 // of the objects that replicas have withheld; see get_large.go

	replicasBuf [3]readReplica // avoids allocating replicas for the usual N
}

// followUpLimiter limits the read repairs that run after their reads have responded. Coordinator
// implements it.
type followUpLimiter interface {
	startFollowUp() bool
	reserveFollowUpBytes(before, bytes int64) bool
}

// getStep holds the actions, other than replica calls, that getCore requests after an event.
type getStep struct {
	progress
	object   vclock.Object
	result   GetResult
	err      error
	mismatch bool // the replicas differed; set only with responded
	hedged   bool // the step queries another replica because one is slow
}

// start initializes the state of the owners, and returns the first reads to send and the first
// step. Like the other event handlers, it appends its calls to buf, so that the caller can keep
// them on its stack.
func (g *getCore) start(buf []getCall) ([]getCall, getStep) {
	g.replicas = g.replicasBuf[:0]
	for _, i := range g.route.owners {
		c := readReplica{member: int32(i), down: !g.route.isUp(i) || g.partial && g.route.isFailing(i)}
		if c.down && g.isPatient {
			c.down = !g.route.mayReply(i)
		}
		if g.route.isForceRemoved(i) {
			g.markFailed(&c, errForceRemoved)
		}
		g.replicas = append(g.replicas, c)
	}
	g.sortOwners()
	return g.advance(buf)
}

// advance evaluates the quorums unless the read has already responded. It returns the replica calls
// to send next, appended to buf, and a step that says whether to respond to the client, move the
// timer or finish the read.
func (g *getCore) advance(buf []getCall) ([]getCall, getStep) {
	calls, s := buf, getStep{}
	if !g.responded {
		wasFailing := g.failing
		calls, s.responded, s.err = g.evaluateQuorum(calls)
		// The read has just entered or left its failure grace period, or must watch the transfer of
		// a large object, so move the timer. Otherwise it stays set for the next slow replica.
		if g.failing != wasFailing || g.hasLargeObject() {
			s.wakeAt = g.now + g.timerDelay()
		}
	}
	return g.finishStep(calls, s)
}

// finishStep fills in the remaining fields of s: the result if s responds to the client, and
// whether the read has finished. Once the read has responded, it appends the background repairs and
// reads to calls, and may drop the object (see retainForRepair). It counts all calls as pending.
func (g *getCore) finishStep(calls []getCall, s getStep) ([]getCall, getStep) {
	if s.responded {
		g.responded, s.wakeAt = true, stopTimer
		s.result.Receipt = g.buildReceipt()
		if (s.err == nil || g.partial) && !g.abandoned {
			s.result.Object, s.result.Did = g.object, g.applied || slices.ContainsFunc(g.replicas, g.confirmsWrite)
			s.result.hasDoubt = g.hasDoubt()
			if g.stub.Object.IsStub() {
				s.result.Object = g.stub.Object
			}
			if s.err != ErrQuotaExceeded && g.hasOutvotedOwners() {
				s.result.hasOutvotedOwners = true
				s.result.farthestOwner = g.route.farthestOwner()
			}
		}
		s.mismatch = g.mismatch || slices.ContainsFunc(g.replicas, func(c readReplica) bool { return c.state != stateFailed && g.needsRepair(&c) })
		s.result.mayHaveLateCopy = g.mayHaveLateCopy && len(g.object.Siblings) > 1
		s.result.Unanimous = s.err == nil && !s.mismatch
	}
	if g.responded {
		if len(calls) == 0 { // otherwise a repair among the calls may need the object
			g.retainForRepair()
		}
		calls = g.startFollowUps(calls)
	}
	g.pending += len(calls)
	// The calls of this step already count as pending, so that the read cannot finish before they
	// return.
	s.finished = g.responded && g.pending == 0
	s.object = g.object
	return calls, s
}

// evaluateQuorum reports whether the read can respond, and with which error. If it cannot respond
// yet, evaluateQuorum appends the calls that the read needs to make progress.
func (g *getCore) evaluateQuorum(calls []getCall) (_ []getCall, decided bool, err error) {
	calls, result := g.fetchMismatched(calls)
	if result == quorumMet && g.options.RepairBefore {
		calls, result = g.startBlockingRepairs(calls)
	}
	switch result {
	case quorumMet:
		return calls, true, nil
	case quorumFailed:
		return g.tryRemainingOwners(calls)
	}
	if len(calls) == 0 && g.mayStopEarly() {
		return calls, true, ErrTimeout
	}
	g.failing = false // an owner that was considered down may have replied
	return g.queryMoreReplicas(calls), false, nil
}

// currentOutcome counts the votes and returns their outcome. The votes are recounted every time,
// because reading or repairing a replica withdraws its vote.
func (g *getCore) currentOutcome() outcome {
	t := g.countVotes()
	_, inZones := g.countZones()
	return inZones.and(t.outcome())
}

// tryRemainingOwners handles a read whose quorum is currently out of reach. It queries the
// remaining owners and starts failureGracePeriod, because owners that gossip reports as down may
// still reply. Even if they do not save the read, the receipt then reports how many replicas were
// reachable. The read fails immediately if no call is in flight.
func (g *getCore) tryRemainingOwners(calls []getCall) (_ []getCall, decided bool, err error) {
	if !g.failing && g.now >= g.deadline {
		return calls, true, ErrTimeout // the replica calls timed out before the request's timer ran
	}
	calls = g.queryRemainingOwners(calls)
	if g.pending+len(calls) == 0 || g.mayStopEarly() {
		return calls, true, g.unsatisfiedError()
	}
	if !g.failing {
		g.failing, g.respondBy = true, min(g.deadline, g.now+g.gracePeriod())
	}
	return calls, false, nil
}

// onReadReply handles a replica's object, digest or error, which may arrive before or after the
// response to the client. It merges an object into g.object, and returns the next calls and step.
// Before the response, it fails the read with ErrQuotaExceeded if the object does not fit into the
// quota.
func (g *getCore) onReadReply(buf []getCall, c getCall, r ReadReply, now time.Duration) ([]getCall, getStep) {
	g.now = now
	g.pending--
	replica := &g.replicas[c.replica]
	if r.Withheld {
		g.largeDigests = append(g.largeDigests, r.Digest)
		c.kind = readDigest
	}
	switch {
	case r.Err != nil:
		g.markFailed(replica, r.Err)
	case r.Missing:
		replica.state, replica.digest, replica.down = stateNotFound, 0, false
	case r.Object.IsStub(): // A stub counts as a digest, so it is never merged or sent as a repair.
		g.stub, g.hadStub, c.kind = r, true, readDigest
		fallthrough
	default:
		replica.state, replica.digest, replica.full, replica.down = stateFound, r.Digest, c.kind == readFull, false
		if replica.full && !g.objectDropped {
			g.noteLateCopies(replica, r.Object)
			g.mergeObject(r.Object, r.Digest)
		}
	}
	g.dropStubUnlessUnanimous()
	if g.votesOnly && g.object.ValueBytes() > smallObjectBytes {
		g.dropObject()
	}
	replica.applied, g.applied = r.Did, g.applied || r.Did && c.kind == readFull
	if r.Err == nil {
		replica.mayHaveForgotten = r.MayHaveForgotten
	}
	late := g.responded
	// The memory quota is too small for the object, so drop the object and fail the read.
	if !late && !g.reserveQuota() {
		refused := GetResult{RefusedBytes: g.object.ValueBytes()}
		g.dropObject()
		return g.finishStep(buf, getStep{progress: progress{responded: true}, result: refused, err: ErrQuotaExceeded})
	}
	calls, s := g.advance(buf)
	s.late = late
	return calls, s
}

// onRepairReply handles a replica's reply to a read repair. Before the response, a successful
// repair gives the replica its vote, and a failure marks it as failed. It returns the next calls
// and step.
func (g *getCore) onRepairReply(buf []getCall, c getCall, w WriteReply, now time.Duration) ([]getCall, getStep) {
	g.now = now
	g.pending--
	replica := &g.replicas[c.replica]
	switch {
	case g.responded: // keep the state; repairDigest prevents a second repair
	case w.Err != nil:
		g.markFailed(replica, w.Err)
	default:
		// The replica now has at least the object that was sent to it.
		replica.state, replica.digest, replica.full = stateFound, c.digest, true
	}
	return g.advance(buf)
}

// onTimer handles the expiry of the timer. It fails the read if the deadline or the failure grace
// period has passed, and otherwise queries another replica in place of a slow one.
func (g *getCore) onTimer(buf []getCall, now time.Duration) ([]getCall, getStep) {
	g.now = now
	calls, s := buf, getStep{}
	switch {
	case g.responded:
		return nil, getStep{}
	case g.failing && g.now < g.respondBy: // the timer was set for an earlier action
		s.wakeAt = g.respondBy
		return g.finishStep(calls, s)
	// The failure grace period has expired.
	case g.failing:
		s.responded, s.err = true, g.unsatisfiedError()
		return g.finishStep(calls, s)
	case g.deadline <= g.now, g.mayStopEarly():
		s.responded, s.err = true, ErrTimeout
		return g.finishStep(calls, s)
	case g.hasStalledTransfer():
		calls, s.responded, s.err = g.evaluateQuorum(calls)
	case g.queried < g.upOwners:
		// Send a hedged read to the next owner, because the earlier ones are taking longer than
		// usual.
		g.queried++
		kind := readDigest
		if g.lacksObject() && !g.hasLargeObject() {
			kind = readFull // the pending full read may be the slow one
		}
		calls = append(calls, g.startRead(g.queried-1, kind))
	default:
		// All owners that are up have been queried, so only fallback nodes remain.
		calls = g.replaceUnresponsiveOwner(calls)
	}
	s.hedged = len(calls) > 0
	s.wakeAt = g.now + g.timerDelay()
	return g.finishStep(calls, s)
}

// unsatisfiedError returns the error that names the quorum that the read has failed to reach.
func (g *getCore) unsatisfiedError() *UnsatisfiedError {
	t := g.countVotes()
	s := t.failedQuorum()
	if inZone, result := g.countZones(); result == quorumFailed {
		s = inZone
	}
	if g.isPRImplied {
		t.quorums.pr = 1
		if s.level == "PR" {
			s.level = "R"
		}
	}
	t.quorums.r = 1
	return &UnsatisfiedError{
		Level: s.level, Got: s.got, Want: s.want, R1Suffices: s.level == "R" && t.outcome() == quorumMet,
		Receipt: g.buildReceipt(), Causes: slices.Clone(g.causes),
	}
}

// buildReceipt returns the receipt for the votes so far.
func (g *getCore) buildReceipt() Receipt {
	t := g.countVotes()
	receipt := t.toReceipt()
	receipt.Stale = g.countStale()
	receipt.Zones = g.route.describeZones(receipt, g.hasReplyOf)
	return g.route.completeReceipt(receipt)
}
