package tlsmanager

import (
	"errors"
	"fmt"
	"testing"

	"cartwheel/internal/base/certs"
)

// The error for an expired certificate contains the current time. It must still be logged only once,
// whereas a different problem with a date must be logged again.
func TestExpiryErrorIsLoggedOnce(t *testing.T) {
	expired := func(clock string) error {
		return fmt.Errorf("%s%w", clock, &certs.Refusal{Reason: certs.ReasonDate, Fault: "expired"})
	}
	var m Manager
	for i, step := range []struct {
		err   error
		isNew bool
	}{
		{expired("12:00"), true}, {expired("12:01"), false}, {errors.New("unreadable"), true}, {errors.New("unreadable"), false},
		{nil, false}, {expired("12:02"), true},
		{&certs.Refusal{Reason: certs.ReasonDate, Fault: "another certificate is not valid yet"}, true},
	} {
		if got := m.recordReload(step.err); got != step.isNew || (m.reloadErr.String() == "") != (step.err == nil) {
			t.Errorf("step %d: recordReload(%v) = %v, and the text is %q", i, step.err, got, m.reloadErr.String())
		}
	}
}
