package keyops

import (
	"errors"
	"slices"
	"testing"

	"cartwheel/quorum"
	"cartwheel/ring"
)

func TestConfirmationOnOwners(t *testing.T) {
	sloppy, short := receiptOf(1, 1), quorum.Receipt{Replicas: 2, Primaries: 2, N: 3, FellShort: true}

	for name, test := range map[string]struct {
		options quorum.Options
		wide    quorum.Receipt
		wideErr error

		want   quorum.Receipt
		err    error
		warned bool
	}{
		"the first read suffices":   {options: quorum.Options{W: 2, PW: 1}, want: sloppy},
		"the owners of pw reply":    {options: quorum.Options{W: 2, PW: 2}, wide: receiptOf(2, 0), want: receiptOf(2, 0)},
		"a fallback node stands in": {options: quorum.Options{W: 2, PW: 2}, wide: sloppy, want: sloppy, err: errRetryUnconfirmed},
		"the read for pw fails":     {options: quorum.Options{W: 2, PW: 2}, wide: short, wideErr: quorum.ErrTimeout, want: sloppy, err: errRetryUnconfirmed},
		"only w is missed":          {options: quorum.Options{W: 3, PW: 2}, wide: short, want: sloppy, warned: true},
		"the read for w fails":      {options: quorum.Options{W: 3}, wideErr: quorum.ErrTimeout, want: sloppy, warned: true},
	} {
		f := newFixture(t, ring.DefaultType)
		f.OnGet = func(r quorum.GetRequest) (quorum.GetResult, error) {
			if int(r.PR) > test.wide.Primaries {
				return quorum.GetResult{}, &quorum.UnsatisfiedError{}
			}
			return quorum.GetResult{Receipt: test.wide}, test.wideErr
		}
		op := f.op(Put, "1")
		op.Options = test.options

		got, err := op.confirmOnOwners(t.Context(), op.planRead(quorum.ForRetry), sloppy)
		if warned := slices.Contains(op.Result.Warnings, shortRetryWarning); got != test.want || !errors.Is(err, test.err) || warned != test.warned {
			t.Errorf("%s: got %+v, the error %v and the warnings %q", name, got, err, op.Result.Warnings)
		}
	}
}
