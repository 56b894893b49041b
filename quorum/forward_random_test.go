package quorum

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
)

// forwardRun plays the shell and the candidates of one forwardCore, and keeps its own account of the calls.
type forwardRun struct {
	t      *testing.T
	core   forwardCore
	random *rand.Rand
	events []string

	now, timer   time.Duration // timer is stopTimer while the timer is not set
	calls        []randomCall
	hasLostReply bool
	responded    bool
	finished     bool
}

type randomCall struct {
	action      forwardAction
	member      int
	isOvertaken bool
}

func TestForwardCoreWithRandomEvents(t *testing.T) {
	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	for _, request := range []string{
		"forward n=1 w=1 idle=0",
		"forward n=3 w=2 members=5",
		"forward n=3 w=2 members=5 idle=0,1,2,3,4",
		"forward n=3 w=2 members=5 idle=0,2 down=1 has-read",
		"forward n=3 w=2 idle=1,2 strict",
	} {
		initial := newTimelineCore(t, request).(*timelineForward).core
		for range 4000 {
			r := forwardRun{t: t, core: initial, random: random, events: []string{request}, timer: stopTimer}
			r.core.candidates = slices.Clone(initial.candidates)

			r.apply("begin", r.core.tryNextCandidate(0))
			for !r.finished {
				r.nextEvent()
			}
			r.apply("late tick", r.core.onTimer(r.core.deadline))
		}
	}
}

func (r *forwardRun) require(ok bool, fault string) {
	if !ok {
		r.t.Fatalf("%s:\n%s", fault, strings.Join(r.events, "\n"))
	}
}

func (r *forwardRun) mayBeWritten() bool {
	return r.hasLostReply || slices.ContainsFunc(r.calls, func(c randomCall) bool { return c.action != sendPing })
}

func (r *forwardRun) nextEvent() {
	r.require(len(r.events) < 500, "the put does not finish")

	switch choice := r.random.IntN(10); {
	case choice == 0: // The timer had already fired when it was set again.
		r.apply("stale tick", r.core.onTimer(r.now))
	case choice < 5 && r.timer != stopTimer:
		r.now = max(r.now, r.timer)
		r.timer = stopTimer
		r.apply("tick", r.core.onTimer(r.now))
	default:
		r.now += time.Duration(r.random.IntN(50)) * time.Millisecond
		r.reply()
	}
}

func (r *forwardRun) reply() {
	i := r.random.IntN(len(r.calls))
	c := r.calls[i]
	r.calls = slices.Delete(r.calls, i, i+1)
	isAvailable := r.random.IntN(3) > 0

	switch {
	case c.action == sendPing && isAvailable:
		r.apply(fmt.Sprint("pong ", c.member), r.core.onPingReply(c.member, nil, r.now))
	case c.action == sendPing:
		r.apply(fmt.Sprint("unreachable ", c.member), r.core.onPingReply(c.member, forwardReplies["cut"], r.now))
	case c.isOvertaken && isAvailable:
		r.apply(fmt.Sprint("withdrawn ", c.member), r.core.onWithdrawal(c.member, r.now))
	default:
		replies := []string{"ok", "full", "large", "stale", "unsent", "cut", "closing"}
		name := replies[r.random.IntN(len(replies))]
		r.hasLostReply = r.hasLostReply || name == "cut" || name == "closing"
		r.apply(fmt.Sprint(name, " ", c.member), r.core.onReply(c.member, forwardReplies[name], r.now))
		r.require(name != "ok" || r.responded, "a success has not reached the client")
	}
}

func (r *forwardRun) apply(event string, s forwardStep) {
	r.events = append(r.events, fmt.Sprint(r.now, " ", event))
	if s.wakeAt != 0 {
		r.timer = s.wakeAt
	}
	if s.responded {
		r.respond(s.err)
	}
	if s.action != sendNothing {
		r.send(s)
	}
	if s.finished {
		r.require(!r.finished, "the put finishes twice")
		r.finished = true
	}

	r.require(r.finished == (r.responded && len(r.calls) == 0), "the put does not finish with its last call")
	r.require(r.responded || len(r.calls) > 0, "the put waits for nothing")
	r.require(r.responded == (r.timer == stopTimer), "the timer does not run exactly until the response")
	r.require(r.timer <= r.core.deadline, "the timer is later than the deadline")
}

func (r *forwardRun) respond(err error) {
	r.require(!r.responded, "the put responds twice")
	r.responded = true

	switch e := err.(type) {
	case *RefusedError:
		r.require(!r.mayBeWritten(), "a refusal hides an unknown outcome")
	case *UnsatisfiedError:
		r.require(e.Written == r.mayBeWritten(), "Written is wrong")
	}
}

func (r *forwardRun) send(s forwardStep) {
	r.require(!r.responded, "a call follows the response")
	if s.action != sendPing {
		r.require((s.action == sendRepeat) == r.mayBeWritten(), "repeats do not follow exactly the unknown outcomes")
	}

	for i, c := range r.calls {
		r.require(c.member != s.member, "a member has two calls")
		if c.action == sendPut && s.action == sendRepeat {
			r.calls[i].isOvertaken = true
		}
	}
	r.calls = append(r.calls, randomCall{action: s.action, member: s.member})
}
