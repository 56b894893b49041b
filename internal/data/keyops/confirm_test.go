package keyops

import (
	"errors"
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
	zoned, missed := quorum.Options{W: quorum.LevelEachQuorum, PW: 3}, &quorum.UnsatisfiedError{}

	for name, test := range map[string]struct {
		options  quorum.Options
		reply    quorum.GetResult
		replyErr error

		reads int
		err   error
	}{
		"the precheck suffices":    {options: quorum.Options{W: 2}},
		"all owners reply":         {options: quorum.Options{W: 3}, reply: writtenTimes(2, all), reads: 1},
		"the key has changed":      {options: quorum.Options{W: 3}, reply: writtenTimes(3, all), reads: 1},
		"other owners reply":       {options: quorum.Options{W: 3}, reply: writtenTimes(1, all), reads: 1, err: errRetryUnconfirmed},
		"an owner is missing":      {options: quorum.Options{W: 3}, replyErr: missed, reads: 1, err: errRetryUnconfirmed},
		"the read times out":       {options: quorum.Options{W: 3}, replyErr: quorum.ErrTimeout, reads: 1, err: quorum.ErrTimeout},
		"zones, and then pw":       {options: zoned, reply: writtenTimes(2, all), reads: 2},
		"a missing zone ends both": {options: zoned, replyErr: missed, reads: 1, err: errRetryUnconfirmed},
	} {
		reads := 0
		f := newFixture(t, ring.DefaultType)
		f.OnGet = func(quorum.GetRequest) (quorum.GetResult, error) {
			reads++
			return test.reply, test.replyErr
		}
		op := f.op(Put, "1")
		op.Options = test.options

		want := found.Receipt
		if test.reads > 0 {
			want = test.reply.Receipt
		}

		precheck := op.planRead(quorum.ForRetry)
		got, err := op.confirmSuperseded(t.Context(), &precheck, found)
		if got != want || !errors.Is(err, test.err) || reads != test.reads {
			t.Errorf("%s: got %+v and the error %v after %d reads", name, got, err, reads)
		}
	}
}
