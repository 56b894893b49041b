package keyops

import (
	"testing"

	"cartwheel/internal/base/attempt"
)

// Removing any one term of the rule fails at least one row.
func TestWhatAPutWithoutAContextReplaces(t *testing.T) {
	replaces := replaceDecision{replace: true}
	replacesSome := replaceDecision{replace: true, warning: partialReadWarning}
	addsSibling := replaceDecision{warning: nothingReplacedWarning}
	isRefused := replaceDecision{refuse: true}

	for _, test := range []struct {
		name  string
		facts replacement
		want  replaceDecision
	}{
		{"no id", replacement{}, replaces},
		{"no id and a missed quorum", replacement{missedQuorum: true}, replacesSome},
		{"the same with last-write-wins", replacement{missedQuorum: true, isLastWriteWins: true}, replaces},

		{"a majority knows no other attempt", replacement{hasRequestID: true, hasOwnerMajority: true}, replaces},
		{"a majority that is less than R", replacement{hasRequestID: true, hasOwnerMajority: true, missedQuorum: true}, replacesSome},
		{"every zone has replied", replacement{hasRequestID: true, hasOwnerMajority: true, mayHaveChangedZones: true}, replaces},
		{"a zone is missing", replacement{hasRequestID: true, hasOwnerMajority: true, mayHaveChangedZones: true, missedQuorum: true}, addsSibling},

		{"no majority", replacement{hasRequestID: true}, addsSibling},
		{"no majority with last-write-wins", replacement{hasRequestID: true, isLastWriteWins: true}, replaceDecision{warning: mayOverwriteWarning}},
		{"the same for a numbered retry", replacement{hasRequestID: true, isLastWriteWins: true, attempt: attempt.CertainRetry}, isRefused},

		{"a quorum has found another attempt", replacement{hasRequestID: true, foundAttempt: true}, replaceDecision{}},
		{"one replica remembers another attempt", replacement{hasRequestID: true, foundAttempt: true, missedQuorum: true}, isRefused},
		{"the key shows that attempt", replacement{hasRequestID: true, foundAttempt: true, missedQuorum: true, keyKnowsAttempt: true}, replaceDecision{}},
	} {
		if got := test.facts.decide(); got != test.want {
			t.Errorf("%s: got %+v, want %+v", test.name, got, test.want)
		}
	}
}
