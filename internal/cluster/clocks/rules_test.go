package clocks

import (
	"math/rand/v2"
	"testing"
	"time"
)

// In these tests, the true time has the setting 0.

const hour, second, ms = time.Hour, time.Second, time.Millisecond

func exactly(settings ...setting) (readings []reading) {
	for _, s := range settings {
		readings = append(readings, reading{s, s})
	}
	return readings
}

func TestStateAfterPoll(t *testing.T) {
	const uncertain = setting(-1)
	fresh, confirmed := state{}, state{isConfirmed: true}

	for name, c := range map[string]struct {
		before state
		poll   poll
		want   setting
	}{
		"a start with a fast clock":      {fresh, poll{members: 3, own: hour, others: exactly(0, 0)}, 0},
		"a start with a slow clock":      {fresh, poll{members: 3, own: -hour, others: exactly(0, 0)}, 0},
		"a small error":                  {fresh, poll{members: 3, own: 100 * ms, others: exactly(0, 0)}, 0},
		"an error within the slack":      {fresh, poll{members: 3, own: slack, others: exactly(0, 0)}, slack},
		"an error within the round trip": {fresh, poll{members: 3, own: 80 * ms, others: []reading{{-90 * ms, 90 * ms}, {0, 0}}}, 80 * ms},
		"slow responses":                 {fresh, poll{members: 3, own: hour, others: []reading{{-second, second}, {-second, second}}}, 0},
		"a wrong peer":                   {fresh, poll{members: 3, others: exactly(hour, 0)}, 0},
		"one peer that agrees":           {fresh, poll{members: 3, others: exactly(tolerance)}, 0},
		"a start without peers":          {fresh, poll{members: 3}, uncertain},
		"one of two members":             {fresh, poll{members: 2}, uncertain},
		"a start with a tie":             {fresh, poll{members: 3, others: exactly(tolerance + 1)}, uncertain},
		"a tie of four":                  {fresh, poll{members: 4, others: exactly(0, hour, hour)}, uncertain},
		"three of four":                  {fresh, poll{members: 4, own: hour, others: exactly(0, 0)}, 0},
		"a wrong minority alone":         {fresh, poll{members: 5, own: hour, others: exactly(hour)}, uncertain},
		"a wrong minority in the lead":   {fresh, poll{members: 5, own: hour, others: exactly(hour, 0)}, uncertain},
		"a peer settles a tie":           {fresh, poll{members: 3, own: hour, others: exactly(0), confirmed: exactly(0)}, 0},
		"a peer settles a narrow tie":    {fresh, poll{members: 3, own: 900 * ms, others: exactly(0), confirmed: exactly(0)}, 0},
		"most peers settle it":           {fresh, poll{members: 9, own: hour, confirmed: exactly(hour, -hour, 0)}, 0},
		"the clocks overrule a peer":     {fresh, poll{members: 3, others: exactly(0, 0), confirmed: exactly(hour)}, 0},
		"a tie after a step forwards":    {confirmed, poll{members: 3, own: hour, others: exactly(0), confirmed: exactly(0)}, 0},
		"a tie after a step backwards":   {confirmed, poll{members: 3, own: -hour, others: exactly(0)}, 0},
		"a tie with a wrong peer":        {confirmed, poll{members: 3, others: exactly(hour), confirmed: exactly(hour)}, 0},
		"an isolated step backwards":     {confirmed, poll{members: 3, own: -hour}, 0},
		"an isolated step forwards":      {confirmed, poll{members: 3, own: hour}, uncertain},
		"an isolated small step":         {confirmed, poll{members: 3, own: tolerance}, 0},
		"an isolated correction":         {state{isConfirmed: true, own: -hour}, poll{members: 3}, 0},
		"an isolated fast clock":         {state{isConfirmed: true, own: hour}, poll{members: 3, own: hour}, 0},
		"a suspended machine":            {state{isConfirmed: true, cluster: -hour, own: -hour}, poll{members: 3, others: exactly(0)}, 0},
		"all clocks are set back":        {state{isConfirmed: true, cluster: hour, own: hour}, poll{members: 3, others: exactly(0, 0), confirmed: exactly(hour, hour)}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			after := c.before.afterPoll(c.poll)

			got := after.current(c.poll.own)
			if !after.isCertain(c.poll.own) {
				got = uncertain
			}
			if got != c.want {
				t.Errorf("got the setting %v, want %v", got, c.want)
			}
		})
	}
}

// Whichever members respond, and however wrong a minority is, a certain time is close to the true time.
func TestWrongMinorityNeverDecides(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		members := 3 + rng.IntN(12)
		settings := make([]setting, members)
		offset := time.Duration(rng.Int64N(int64(20*second))) - 10*second
		for _, i := range rng.Perm(members)[:rng.IntN((members+1)/2)] {
			settings[i] = offset
		}

		responses := rng.IntN(members)
		p := poll{members: members, own: settings[0], others: exactly(settings[1 : 1+responses]...)}
		after := new(state).afterPoll(p)

		isComplete, maxError := responses == members-1, tolerance
		if isComplete {
			maxError = slack
		}
		if after.isConfirmed && after.current(p.own).Abs() > maxError || isComplete && !after.isConfirmed {
			t.Fatalf("the poll %+v has the result %+v", p, *after)
		}
	}
}

func TestOnlyARightAndSteadyClockIsSettled(t *testing.T) {
	for s, want := range map[state]bool{
		{isConfirmed: true, own: slack, cluster: watchedError}: true,
		{isConfirmed: true, own: slack + 1}:                    false,
		{isConfirmed: true, cluster: watchedError + 1}:         false,
		{isConfirmed: true, isSole: true}:                      false,
		{}:                                                     false,
	} {
		if got := s.isSettled(0); got != want {
			t.Errorf("the state %+v is settled: %t", s, got)
		}
	}
}

func TestSoleMemberBelievesAStepAfterADay(t *testing.T) {
	s := new(state).asSoleMember(0, 0)
	s = s.asSoleMember(tolerance, hour)

	for _, step := range []struct{ uptime, steady time.Duration }{
		{2 * hour, tolerance}, {hour + soleMemberPatience - 1, tolerance}, {hour + soleMemberPatience, 9 * hour},
	} {
		s = s.asSoleMember(9*hour, step.uptime)
		if s.steady != step.steady || s.current(10*hour) != 10*hour || !s.isCertain(11*hour) {
			t.Errorf("after %v, the state is %+v, want the steady setting %v", step.uptime, *s, step.steady)
		}
	}
}

func TestLastMemberKeepsTheConfirmedTimeUntilItsClockIsSet(t *testing.T) {
	before := state{isConfirmed: true, own: hour}
	if s := before.asSoleMember(hour, 100*hour); s.current(hour) != 0 || !s.isCertain(hour) {
		t.Errorf("with an unchanged clock, the state is %+v", *s)
	}
	if s := before.asSoleMember(2*hour, 100*hour); s.current(2*hour) != 2*hour || s.steady != 0 {
		t.Errorf("after a step, the state is %+v", *s)
	}
}
