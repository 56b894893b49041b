package clocks

import (
	"slices"
	"time"
)

// tolerance is the difference from which two clocks disagree. The cluster's status reports the same
// difference.
const tolerance = 10 * time.Second

// offsets holds how far the clocks of other members are ahead of the local wall clock.
type offsets []time.Duration

// allAgree reports whether all these clocks agree with the local clock.
func (o offsets) allAgree() bool {
	return !slices.ContainsFunc(o, func(offset time.Duration) bool { return offset.Abs() >= tolerance })
}

// confirmCorrection reports whether the local clock was right to move back behind a timestamp that
// is now ahead of it by lead. That takes a majority of the clocks, including the local clock, and at
// least one other member.
func (o offsets) confirmCorrection(lead time.Duration) bool {
	supporters := 1
	for _, offset := range o {
		agrees := offset.Abs() < tolerance
		isCloserToTimestamp := offset >= lead/2
		if agrees && !isCloserToTimestamp {
			supporters++
		}
	}

	isMajority := 2*supporters > len(o)+1
	return isMajority && supporters > 1
}

// leadOverMajority returns how far the local clock is ahead of the latest time that a majority of
// the clocks, including the local clock, has reached. The result is never negative.
func (o offsets) leadOverMajority() time.Duration {
	all := make(offsets, 1, maxMembers+1) // The local clock has the offset 0.
	all = append(all, o...)
	slices.Sort(all)

	median := all[(len(all)-1)/2]
	return min(median, 0).Abs()
}
