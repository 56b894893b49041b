package sim

import (
	"fmt"
	"slices"
	"time"

	"cartwheel/vclock"
)

// renewal is an add or a remove that also sets the expiry time of its set.
type renewal struct {
	id             vclock.RequestID
	added, removed string // one of these is set
	via            string
	start, expiry  time.Time
	acked          time.Time // zero without an acknowledgement
}

func (r *renewal) String() string {
	return fmt.Sprintf("%s add %q remove %q at %s, acknowledged: %t\n", r.start.Format(timeFormat), r.added, r.removed, r.via, !r.acked.IsZero())
}

// renewalMargin allows for a request that has timed out. It may be applied after the next one, and then sets its earlier expiry time.
const renewalMargin = 2 * renewalTimeout

// certainLifeStart returns the index of the first request since which acknowledged requests have kept the set alive until now.
func certainLifeStart(renewals []*renewal, now time.Time) int {
	first, neededUntil := len(renewals), now
	for i, r := range slices.Backward(renewals) {
		if !r.acked.IsZero() && r.expiry.Add(-renewalMargin).After(neededUntil) {
			first, neededUntil = i, r.acked
		}
	}
	return first
}

// possibleLifeStart is like certainLifeStart if every request has taken effect at once.
func possibleLifeStart(renewals []*renewal, now time.Time) int {
	first, neededUntil := len(renewals), now
	for i, r := range slices.Backward(renewals) {
		if r.expiry.Add(renewalMargin).After(neededUntil) {
			first, neededUntil = i, r.start
		}
	}
	return first
}

// checkRenewedSet compares the elements of a set with its requests, which are in the order of their starts. kept is the number of
// elements that only a later request has kept alive.
func checkRenewedSet(renewals []*renewal, elements []string, hasCopies func(*renewal) bool, now time.Time) (violations []string, kept int) {
	certain, possible := certainLifeStart(renewals, now), possibleLifeStart(renewals, now)

	for i, r := range renewals {
		if r.added == "" {
			continue
		}

		isPresent := slices.Contains(elements, r.added)
		mayBeRemoved := slices.ContainsFunc(renewals, func(d *renewal) bool { return d.removed == r.added })
		isRemoved := slices.ContainsFunc(renewals, func(d *renewal) bool { return d.removed == r.added && !d.acked.IsZero() })
		mustBePresent := i >= certain && !r.acked.IsZero() && !mayBeRemoved

		switch {
		case mustBePresent && !isPresent:
			violations = append(violations, "an acknowledged add to a renewed set is lost: "+r.added)
		case isPresent && i < possible:
			violations = append(violations, "an expired element has come back: "+r.added)
		case isPresent && isRemoved && !hasCopies(r):
			violations = append(violations, "a removed element has come back: "+r.added)
		case mustBePresent && r.expiry.Before(now):
			kept++
		}
	}
	return violations, kept
}
