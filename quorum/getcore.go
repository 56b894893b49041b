package quorum

import (
	"slices"
	"time"

	"cartwheel/vclock"
)

// copyState is what is known of one copy.
type copyState uint8

const (
	idle      copyState = iota // not asked
	reading                    // asked; also when its digest is known and the full copy is awaited
	repairing                  // a repair is awaited before the answer
	value                      // has a copy
	missing                    // has none
	failed                     // did not answer with a copy
)

// replicaCopy is one owner of the key as a read sees it, or a fallback in place of one.
//
// What can become of it:
//
//	idle ──> reading ──> value ──> reading      its digest differs, so the full copy is fetched
//	            │          └─────> repairing    with RepairBefore: it lacks something of the merge
//	            ├──────> missing ──> repairing  as above
//	            └──────> failed
//	repairing ──> value, or failed
//
// Only value and missing are votes. A copy that is asked again has none meanwhile.
type replicaCopy struct {
	member     int32
	slot       int32 // which of the owners it is or stands in for, as an index into getCore.copies
	state      copyState
	ofFallback bool          // it is a fallback's
	away       bool          // an owner that is away: nobody waits for it
	full       bool          // the answer that is awaited or was last given carries the object
	broken     bool          // failed in a way that a repair mends
	did        bool          // it has said that it knows the write of the request
	digest     uint64        // of a value; 0 else
	sent       uint64        // digest of the last repair sent to it
	since      time.Duration // when it was asked, on the peers' clock
}

// vouches reports whether the copy knows the write of the request, and is part of a read that is won. One of which only
// the digest has come is not: it may be the only one with the write.
func (c replicaCopy) vouches() bool { return c.did && c.state != reading && c.state != failed }

// getCore decides a read: whom to ask for a copy or a digest, when the read has its answer, and whose copy is mended.
// Like [putCore] it has no lock, no clock and no goroutine. All decisions are made from copies: each event changes one
// of them, and advance finds what that means.
//
// An example with R=2. The owners are n1, n2 and n3, and n1 is this node:
//
//	begin    n1 is asked for its copy, n2 for a digest
//	answer   n1 has "milk"
//	answer   n2's digest is another one: n2 is asked for its copy, and has no vote until then
//	answer   n2 has "eggs": both are merged, and the client gets them
//	         n1 and n2 are sent the merge
//	repaired both have the merge, and the read ends: n3 was never asked
type getCore struct {
	route    route
	peers    []*peer // of the view's members
	options  Options
	levels   readLevels
	deadline time.Duration // as all times here, on the peers' clock
	patience time.Duration // for how long a silent owner is waited for alone
	memory   Room
	repairs  repairBound

	votesOnly bool // see GetRequest

	now      time.Duration // when the event at hand came
	copies   []replicaCopy // the owners, in the order of asking; then the fallbacks asked
	asked    int           // copies[:asked] have been asked
	live     int           // of the owners, those not away; the first in copies
	fallback int           // route.fallbacks[:fallback] have been asked or passed over
	// object is the merge of all full copies that came, digest its digest. Both are zero
	// before the first value.
	object   vclock.Object
	digest   uint64
	held     int64  // bytes of memory that object takes
	kept     int64  // likewise after the answer, of Config.MaxFollowUpBytes
	gone     bool   // nobody waits for the answer
	crowded  bool   // there was no room for the object: it was dropped, and nothing is mended
	encoded  []byte // of object, made for the first repair; nil after object changed
	out      int    // replica calls that have not come back
	differed bool   // a copy was merged or repaired before the answer
	lost     bool   // a level is out of reach: the read answers at answerBy at the latest
	answerBy time.Duration
	answered bool
	did      bool // a replica whose copy was merged knows the write of the request
	causes   []error

	room [3]replicaCopy // of copies for the usual N
}

// repairBound says whether one more repair may be under way after the answers of reads.
type repairBound interface {
	startFollowUp() bool
	keep(before, bytes int64) bool
}

// getStep is what follows from an event.
type getStep struct {
	progress
	object  vclock.Object
	encoded []byte // of object, for repairs
	result  GetResult
	err     error
	differ  bool // the replicas did, as the answer shows
	hedged  bool // somebody is asked because another one is slow
}

// begin asks the first owners.
func (g *getCore) begin(room []call) ([]call, getStep) {
	g.copies = g.room[:0]
	for _, i := range g.route.owners {
		c := replicaCopy{member: int32(i), away: !g.route.alive(i)}
		if g.route.dead(i) {
			g.fail(&c, errDead)
		}
		g.copies = append(g.copies, c)
	}
	g.order()
	return g.advance(room)
}

// advance does what the copies call for.
func (g *getCore) advance(room []call) ([]call, getStep) {
	calls, s := room, getStep{}
	if !g.answered {
		before := g.lost
		calls, s.answered, s.err = g.decide(calls)
		// The read answers soon now, or has time again. In other cases the timer stays: it wakes the
		// read when somebody is slow.
		if g.lost != before {
			s.wake = g.now + g.wait()
		}
	}
	return g.conclude(calls, s)
}

// conclude completes a step: after the answer come the repairs.
func (g *getCore) conclude(calls []call, s getStep) ([]call, getStep) {
	if s.answered {
		g.answered, s.wake = true, never
		s.result.Receipt = g.receipt()
		if s.err == nil && !g.gone {
			s.result.Object, s.result.Did = g.object, g.did || slices.ContainsFunc(g.copies, replicaCopy.vouches)
		}
		s.differ = g.differed || slices.ContainsFunc(g.copies, func(c replicaCopy) bool { return c.state != failed && g.stale(&c) })
	}
	if g.answered {
		if len(calls) == 0 { // a repair among them needs the object
			g.linger()
		}
		calls = g.followUp(calls)
	}
	g.out += len(calls)
	// The calls of this very step count as under way, so that the read does not end before them.
	s.ended = g.answered && g.out == 0
	s.object, s.encoded = g.object, g.encoded
	return calls, s
}

// decide returns the calls that bring the read on, or that it is decided.
func (g *getCore) decide(calls []call) (_ []call, decided bool, err error) {
	calls, result := g.fetchDiffering(calls)
	if result == won && g.options.RepairBefore {
		calls, result = g.repairFirst(calls)
	}
	switch result {
	case won:
		return calls, true, nil
	case lost:
		return g.tryRest(calls)
	}
	g.lost = false // an owner that was away has answered
	return g.widen(calls), false, nil
}

// result counts the copies. To ask a member again withdraws its vote, so they are counted anew after each step.
func (g *getCore) result() outcome {
	t := g.tally()
	return t.outcome()
}

// tryRest goes on with a read that is lost as things stand. Owners that are away may still save it. If they cannot, the
// receipt at least says how many were there.
func (g *getCore) tryRest(calls []call) (_ []call, decided bool, err error) {
	if !g.lost && g.now >= g.deadline {
		return calls, true, ErrTimeout // replicas' budgets ended before the timer was served
	}
	calls = g.askRest(calls)
	if g.out+len(calls) == 0 {
		return calls, true, g.unsatisfied()
	}
	if !g.lost {
		g.lost, g.answerBy = true, min(g.deadline, g.now+lostGrace)
	}
	return calls, false, nil
}

// answer takes a replica's copy or digest, early or late.
func (g *getCore) answer(room []call, c call, r ReadReply, now time.Duration) ([]call, getStep) {
	g.now = now
	g.out--
	one := &g.copies[c.copy]
	switch {
	case r.Err != nil:
		g.fail(one, r.Err)
	case r.Missing:
		one.state, one.digest, one.away = missing, 0, false
	default:
		one.state, one.digest, one.full, one.away = value, r.Digest, c.kind == readFull, false
		if one.full && !g.crowded {
			g.join(r.Object, r.Digest)
		}
	}
	if g.votesOnly && g.object.ValueBytes() > uncounted {
		g.letGo()
	}
	one.did, g.did = r.Did, g.did || r.Did && c.kind == readFull
	late := g.answered
	// There is no memory for an object of this size. The read lets go of it, and fails.
	if !late && !g.hold() {
		g.letGo()
		return g.conclude(room, getStep{progress: progress{answered: true}, err: ErrNoRoom})
	}
	calls, s := g.advance(room)
	s.late = late
	return calls, s
}

// repaired takes the answer to a repair.
func (g *getCore) repaired(room []call, c call, w WriteReply, now time.Duration) ([]call, getStep) {
	g.now = now
	g.out--
	one := &g.copies[c.copy]
	switch {
	case g.answered: // the copy is as known before, and marked as sent to
	case w.Err != nil:
		g.fail(one, w.Err)
	default:
		// The copy is what it was sent, or more.
		one.state, one.digest, one.full = value, c.digest, true
	}
	return g.advance(room)
}

// tick takes the news that time has passed: somebody is slow, or the answer is due.
func (g *getCore) tick(room []call, now time.Duration) ([]call, getStep) {
	g.now = now
	calls, s := room, getStep{}
	switch {
	case g.answered:
		return nil, getStep{}
	case g.lost && g.now < g.answerBy: // the timer was for something earlier
		s.wake = g.answerBy
		return g.conclude(calls, s)
	// lostGrace is over.
	case g.lost:
		s.answered, s.err = true, g.unsatisfied()
		return g.conclude(calls, s)
	case g.deadline <= g.now:
		s.answered, s.err = true, ErrTimeout
		return g.conclude(calls, s)
	case g.asked < g.live:
		// The next owner is asked because those before it take longer than usual.
		g.asked++
		kind := readDigest
		if g.object.Missing() {
			kind = readFull // the one on its way may be what is slow
		}
		calls = append(calls, g.read(g.asked-1, kind))
	default:
		// All owners that seem alive were asked. What is left are fallbacks.
		calls = g.replaceSilent(calls)
	}
	s.hedged = len(calls) > 0
	s.wake = g.now + g.wait()
	return g.conclude(calls, s)
}

func (g *getCore) unsatisfied() *UnsatisfiedError {
	t := g.tally()
	s := t.shortfall()
	t.levels.r = 1
	return &UnsatisfiedError{
		Level: s.level, Got: s.got, Want: s.want, R1Suffices: s.level == "R" && t.outcome() == won,
		Receipt: g.receipt(), Causes: slices.Clone(g.causes),
	}
}

func (g *getCore) receipt() Receipt {
	t := g.tally()
	return g.route.receipt(t.receipt())
}
