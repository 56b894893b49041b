package clocks

import (
	"cmp"
	"slices"
	"time"
)

const (
	// slack is the error up to which a node uses its own wall clock.
	slack = 25 * time.Millisecond
	// watchedError is the error from which a node polls often, because NTP may correct its clock by changing the
	// rate of the monotonic clock too.
	watchedError = 100 * time.Millisecond
	// tolerance is the difference up to which two clocks confirm each other.
	tolerance = time.Second
	// soleMemberPatience is how long a step of a sole member's clock must last before data is removed by it.
	soleMemberPatience = 24 * time.Hour
)

// A setting is what a clock shows, as the time since the Unix epoch, minus the process's uptime on
// the monotonic clock. It stays the same until the clock steps or drifts, or the machine is suspended.
type setting = time.Duration

// reading is the setting of a member's wall clock, which lies between low and high.
type reading struct {
	low, high setting
}

func (r reading) middle() setting { return r.low + (r.high-r.low)/2 }

// admits reports whether s can be the setting that was read.
func (r reading) admits(s setting) bool { return r.low-slack <= s && s <= r.high+slack }

// correct returns s if the reading admits it, and otherwise the best estimate of the reading.
func (r reading) correct(s setting) setting {
	if r.admits(s) {
		return s
	}
	return r.middle()
}

// poll holds the results of one round of requests.
type poll struct {
	members   int       // all members, including this node and those that have not responded
	own       setting   // this node's wall clock
	others    []reading // the wall clocks of other members
	confirmed []reading // the cluster's time, according to those members that know it
}

// majority returns the range in which the majority's time lies, whichever minority is wrong.
// isKnown is false if too few members have responded, or if their clocks leave a tie.
func (p poll) majority() (r reading, isKnown bool) {
	lows, highs := []setting{p.own}, []setting{p.own}
	for _, other := range p.others {
		lows = append(lows, other.low)
		highs = append(highs, other.high)
	}
	slices.Sort(lows)
	slices.Sort(highs)

	// One clock of two is no minority, but it must not decide alone either.
	minority := max(1, (p.members-1)/2)
	if len(lows) <= minority {
		return reading{}, false
	}

	// Both indexes are the median if all members of an odd number have responded.
	first := min(minority, len(lows)-1-minority)
	last := len(lows) - 1 - first
	isTie := lows[last]-highs[first] > tolerance
	return reading{lows[first], highs[last]}, !isTie
}

// state is what a node knows about the cluster's time.
type state struct {
	isConfirmed bool    // false until the first successful poll
	cluster     setting // the cluster's time
	own         setting // this node's wall clock during the latest successful poll

	// A sole member follows its wall clock, but removes data only by the steady setting.
	isSole   bool
	steady   setting
	steadyAt time.Duration // the uptime at which the wall clock last agreed with steady
}

// current returns the setting of the cluster's time, given that of the wall clock.
func (s *state) current(own setting) setting {
	if !s.isConfirmed || s.isSole || (own-s.cluster).Abs() <= slack {
		return own
	}
	return s.cluster
}

// isCertain reports whether the result of current can be relied on. A step forwards makes it uncertain until
// the next poll, because the machine may have been suspended while its monotonic clock stood still.
func (s *state) isCertain(own setting) bool {
	mayHaveSlept := own-s.own > tolerance && (own-s.cluster).Abs() > tolerance
	return s.isSole || s.isConfirmed && !mayHaveSlept
}

// isSettled reports whether the other members have confirmed the wall clock, and it has not stepped since.
func (s *state) isSettled(own setting) bool {
	hasStepped := (own - s.own).Abs() > slack
	isWrong := (own - s.cluster).Abs() > watchedError
	return s.isConfirmed && !s.isSole && !hasStepped && !isWrong
}

// afterPoll returns the state that follows from a poll of the other members.
func (s *state) afterPoll(p poll) *state {
	result, hasResult := s.current(p.own), s.isCertain(p.own)

	// A member that knows the time settles a tie, and stands in for a majority that is out of reach.
	if !hasResult && len(p.confirmed) > 0 {
		byMiddle := func(a, b reading) int { return cmp.Compare(a.middle(), b.middle()) }
		median := slices.SortedFunc(slices.Values(p.confirmed), byMiddle)[len(p.confirmed)/2]
		result, hasResult = median.correct(result), true
	}
	if majority, isKnown := p.majority(); isKnown {
		result, hasResult = majority.correct(result), true
	}

	if !hasResult {
		return s
	}
	return &state{isConfirmed: true, cluster: result, own: p.own}
}

// asSoleMember returns the state of a node that has no other clock to compare with.
func (s *state) asSoleMember(own setting, uptime time.Duration) *state {
	// The last member of a larger cluster knows that its clock is wrong, until that clock is set.
	isUnchanged := (own - s.own).Abs() <= tolerance
	if s.ignoresOwnClock() && isUnchanged {
		return s
	}

	next := &state{isConfirmed: true, cluster: own, own: own, isSole: true, steady: s.steady, steadyAt: s.steadyAt}
	if !s.isSole {
		next.steady, next.steadyAt = s.current(own), uptime
	}

	agrees := (own - next.steady).Abs() <= tolerance
	if agrees || uptime-next.steadyAt >= soleMemberPatience {
		next.steady, next.steadyAt = own, uptime
	}
	return next
}

// ignoresOwnClock reports whether the wall clock was clearly wrong during the latest successful poll.
func (s *state) ignoresOwnClock() bool { return (s.own - s.cluster).Abs() > tolerance }
