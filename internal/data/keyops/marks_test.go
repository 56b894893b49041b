package keyops

import (
	"errors"
	"testing"
	"time"

	"cartwheel/internal/data/claims"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

var localQuorum = quorum.Options{W: quorum.LevelLocalQuorum}

func receiptOf(owners, fallbacks int) quorum.Receipt {
	return quorum.Receipt{Replicas: owners + fallbacks, Primaries: owners, Fallbacks: fallbacks, N: 3}
}

// otherZone stands for the mark of an owner outside the retry's scope.
const otherZone claims.Mark = 99

func markedHistory(mark claims.Mark) claims.History {
	if mark == otherZone {
		return claims.History{Anywhere: claims.OnMinority}
	}
	return claims.History{Mark: mark, Anywhere: min(mark, claims.OnMinority)}
}

func TestMarkOfAnAcknowledgement(t *testing.T) {
	result := func(owners, fallbacks int) Result { return Result{View: View{Receipt: receiptOf(owners, fallbacks)}} }

	for name, test := range map[string]struct {
		op   Op
		want claims.Mark
	}{
		"a majority":              {Op{Result: result(2, 0)}, claims.OnMajority},
		"an owner and a fallback": {Op{Result: result(1, 1)}, claims.OnMinority},
		"only fallback nodes":     {Op{Result: result(0, 2)}, claims.OnFallbacks},
		"a linearizable write":    {Op{Kind: ConsistentType}, claims.OnMajority},
		"a delete of nothing":     {Op{Result: result(2, 0), deleteReceipt: receiptOf(1, 0)}, claims.OnMinority},
	} {
		if got := test.op.markOfAcknowledgement(); got != test.want {
			t.Errorf("%s: got %d, want %d", name, got, test.want)
		}
	}
}

func TestMarkOfADeleteOfNothingCountsTheOwnersOfItsTombstone(t *testing.T) {
	f := newFixture(t, ring.DefaultType)
	f.storeIDs()
	f.OnDelete = func(quorum.DeleteRequest) (quorum.DeleteResult, error) {
		return quorum.DeleteResult{Receipt: receiptOf(1, 0)}, nil
	}

	result := f.op(Delete, "", idempotent("k")).wantSuccess().Result
	if got := historyOf(f.op(Delete, "", idempotent("k"))).Mark; got != claims.OnMinority || !result.NotFound {
		t.Errorf("the mark is %d after the result %+v", got, result)
	}
}

func TestWhichReadsMayHaveMissedAMarkedWrite(t *testing.T) {
	id, marked := vclock.RequestID{1}, vclock.Write{RequestID: vclock.RequestID{1}}.Repeated()
	current := quorum.GetResult{Object: vclock.Object{Siblings: []vclock.Sibling{{RequestID: id}}}}
	replaced := quorum.GetResult{Object: vclock.Object{Clock: marked.Context}}

	for name, test := range map[string]struct {
		mark claims.Mark
		got  quorum.GetResult
		want bool
	}{
		"no mark":                   {},
		"a minority":                {mark: claims.OnMinority, want: true},
		"another zone":              {mark: otherZone, want: true},
		"a majority":                {mark: claims.OnMajority},
		"the write is current":      {mark: claims.OnMinority, got: current},
		"the key remembers its id":  {mark: claims.OnMinority, got: replaced},
		"an owner remembers its id": {mark: claims.OnMinority, got: quorum.GetResult{Did: true}},
	} {
		op := Op{RequestID: id, history: markedHistory(test.mark)}
		if got := op.mayHaveMissedMarkedWrite(test.got); got != test.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// busyObject returns an object that has had more writes than it remembers.
func busyObject() vclock.Object {
	o := vclock.Object{Siblings: []vclock.Sibling{{Time: vclock.TimeOf(time.Now())}}}
	for i := range byte(16) {
		o.Clock = append(o.Clock, vclock.Write{RequestID: vclock.RequestID{2, i}}.Repeated().Context...)
	}
	return o
}

func TestConfirmationOfAMarkedWrite(t *testing.T) {
	const fallbacks, minority, zone = claims.OnFallbacks, claims.OnMinority, otherZone
	all, sloppy := quorum.GetResult{Receipt: receiptOf(3, 0)}, quorum.GetResult{Receipt: receiptOf(2, 1)}
	short := quorum.GetResult{Receipt: quorum.Receipt{Replicas: 2, Primaries: 2, N: 3, FellShort: true}}
	ownZone := quorum.GetResult{Receipt: quorum.Receipt{Replicas: 3, Primaries: 3, N: 3, FellShort: true}}
	found := quorum.GetResult{Receipt: short.Receipt, Did: true}
	forgetful := quorum.GetResult{Receipt: all.Receipt, Object: busyObject()}
	forgetfulShort := quorum.GetResult{Receipt: short.Receipt, Object: busyObject()}
	one, two := quorum.Options{W: 1, DW: 1, Sloppy: true}, quorum.Options{W: 2}

	for name, test := range map[string]struct {
		mark    claims.Mark
		options quorum.Options
		wide    quorum.GetResult
		wideErr error

		want quorum.Receipt
		err  error
	}{
		"all owners reply":           {mark: minority, options: two, wide: all, want: receiptOf(3, 0)},
		"the second read finds it":   {mark: fallbacks, options: two, wide: found, want: receiptOf(2, 0)},
		"an owner is missing":        {mark: zone, options: two, wide: short, err: errRetryUnconfirmed},
		"a fallback node stands in":  {mark: minority, options: two, wide: sloppy, err: errRetryUnconfirmed},
		"only a hint may have it":    {mark: fallbacks, options: two, wide: all, err: errRetryUnconfirmed},
		"the second read fails":      {mark: minority, options: two, wideErr: quorum.ErrTimeout, err: quorum.ErrTimeout},
		"one owner is enough":        {mark: minority, options: quorum.Options{W: 1, PW: 1}, want: receiptOf(1, 0)},
		"it may be in another zone":  {mark: zone, options: one, wide: short, err: errRetryUnconfirmed},
		"all zones reply":            {mark: zone, options: one, wide: all, want: receiptOf(3, 0)},
		"one fallback is enough":     {mark: fallbacks, options: one, want: receiptOf(0, 1)},
		"the owners may have had it": {mark: fallbacks, options: two, wide: forgetful, err: errForgotten},
		"the missing owner may know": {mark: fallbacks, options: two, wide: forgetfulShort, err: errRetryUnconfirmed},
		"pw needs an owner":          {mark: fallbacks, options: quorum.Options{W: 1, PW: 1, Sloppy: true}, wide: all, err: errRetryUnconfirmed},
		"a strict quorum does too":   {mark: fallbacks, options: quorum.Options{W: 1}, wide: all, err: errRetryUnconfirmed},
		"dw needs two":               {mark: minority, options: quorum.Options{W: 1, DW: 2}, wide: short, err: errRetryUnconfirmed},
		"node_confirms needs two":    {mark: minority, options: quorum.Options{W: 1, NodeConfirms: 2}, wide: short, err: errRetryUnconfirmed},
		"another zone is missing":    {mark: minority, options: localQuorum, wide: ownZone, err: errRetryUnconfirmed},
	} {
		f := newFixture(t, ring.DefaultType)
		f.OnGet = func(r quorum.GetRequest) (quorum.GetResult, error) {
			if r.WantedR == quorum.LevelAll {
				return test.wide, test.wideErr
			}
			return quorum.GetResult{Receipt: receiptOf(2, 0)}, nil
		}
		op := f.op(Put, "1")
		op.Options, op.RequestID, op.history = test.options, vclock.RequestID{1}, markedHistory(test.mark)
		op.retriesSince = 1

		read := op.planRead(quorum.ForRetry)
		got, err := op.runRead(t.Context(), &read)
		if !errors.Is(err, test.err) || len(op.Result.Warnings) > 0 {
			t.Errorf("%s: got the error %v and the warnings %q", name, err, op.Result.Warnings)
		}
		if isUnknown := op.Result.Outcome == OutcomeUnknown; isUnknown != errors.Is(err, errForgotten) {
			t.Errorf("%s: got the outcome %q", name, op.Result.Outcome)
		}
		if err == nil && got.Receipt != test.want {
			t.Errorf("%s: got the receipt %+v", name, got.Receipt)
		}
	}
}

func TestSessionIncludesWhatTheConfirmationHasFound(t *testing.T) {
	f := newFixture(t, ring.DefaultType)
	found := f.op(Put, "newer", returnBody).wantSuccess().Result.Object
	f.OnGet = func(quorum.GetRequest) (quorum.GetResult, error) {
		return quorum.GetResult{Object: found, Receipt: receiptOf(3, 0)}, nil
	}

	op := f.op(Put, "1")
	op.Session, op.history = new(Session), markedHistory(claims.OnMinority)
	_, err := op.confirmMarkedWrite(t.Context(), op.planRead(quorum.ForRetry), quorum.GetResult{})
	if err != nil || !op.Session.next.Covers(found.Siblings[0].Dot) {
		t.Errorf("the session is %v, and the error is %v", op.Session.next, err)
	}
}
