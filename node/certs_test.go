package node

import (
	"errors"
	"fmt"
	"testing"

	"cartwheel/internal/base/certs"
)

// The error for an expired certificate contains the current time. It must still be logged only once,
// whereas a different problem with a date must be logged again.
func TestFailureIgnoresTheClock(t *testing.T) {
	expired := func(clock string) error {
		return fmt.Errorf("%s%w", clock, &certs.Refusal{Reason: certs.ReasonDate, Fault: "expired"})
	}
	var f failure
	for i, step := range []struct {
		err  error
		news bool
	}{
		{expired("12:00"), true}, {expired("12:01"), false}, {errors.New("unreadable"), true}, {errors.New("unreadable"), false},
		{nil, false}, {expired("12:02"), true},
		{&certs.Refusal{Reason: certs.ReasonDate, Fault: "another certificate is not valid yet"}, true},
	} {
		if got := f.note(step.err); got != step.news || (f.String() == "") != (step.err == nil) {
			t.Errorf("step %d: note(%v) = %v, and the text is %q", i, step.err, got, f.String())
		}
	}
}
