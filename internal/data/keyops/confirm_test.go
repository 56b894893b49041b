package keyops

import (
	"errors"
	"reflect"
	"testing"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

func TestConfirmationOfASupersededRetry(t *testing.T) {
	writtenTimes := func(count uint64, receipt quorum.Receipt) quorum.GetResult {
		return quorum.GetResult{Object: vclock.Object{Clock: vclock.Clock{{Counter: count}}}, Receipt: receipt}
	}
	found, all := writtenTimes(2, receiptOf(2, 0)), receiptOf(3, 0)
	cause := errors.New("n3 is down")

	for name, test := range map[string]struct {
		w        quorum.Level
		reply    quorum.GetResult
		replyErr error

		want quorum.Receipt
		err  error
	}{
		"the precheck suffices": {w: 2, want: found.Receipt},
		"all owners reply":      {w: 3, reply: writtenTimes(2, all), want: all},
		"the key has changed":   {w: 3, reply: writtenTimes(3, all), want: all},
		"the read times out":    {w: 3, replyErr: quorum.ErrTimeout, err: quorum.ErrTimeout},
		"other owners reply":    {w: 3, reply: writtenTimes(1, all), want: all, err: reject(Unavailable, unconfirmedText)},
		"an owner is missing": {
			w: 3, replyErr: &quorum.UnsatisfiedError{Causes: []error{cause}},
			err: &Error{Code: Unavailable, Text: unconfirmedText, Causes: []error{cause}},
		},
	} {
		f := newFixture(t, ring.DefaultType)
		f.OnGet = func(quorum.GetRequest) (quorum.GetResult, error) { return test.reply, test.replyErr }
		op := f.op(Put, "1")
		op.Options = quorum.Options{W: test.w}

		precheck := op.planRead(quorum.ForRetry)
		got, err := op.confirmSuperseded(t.Context(), &precheck, found)
		if got != test.want || !reflect.DeepEqual(err, test.err) {
			t.Errorf("%s: got %+v and the error %v", name, got, err)
		}
	}
}
