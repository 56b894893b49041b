package keyops

import (
	"errors"
	"slices"
	"testing"

	"cartwheel/internal/data/claims"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

func TestMarkOfAnAcknowledgement(t *testing.T) {
	owners := func(count int) quorum.Receipt { return quorum.Receipt{Replicas: 2, Primaries: count, N: 3} }
	onMajority := claims.History{WasApplied: true}
	onMinority := claims.History{WasApplied: true, MayBeOnMinority: true}

	for name, test := range map[string]struct {
		acknowledgement
		want claims.Mark
	}{
		"a majority":                 {acknowledgement{receipt: owners(2)}, claims.OnMajority},
		"an owner and a fallback":    {acknowledgement{receipt: owners(1)}, claims.OnMinority},
		"only fallback nodes":        {acknowledgement{receipt: owners(0)}, ""},
		"the majority of one zone":   {acknowledgement{receipt: owners(2), countsOneZone: true}, claims.OnMinority},
		"a linearizable write":       {acknowledgement{isLinearizable: true}, claims.OnMajority},
		"one owner after a majority": {acknowledgement{receipt: owners(1), earlier: onMajority}, claims.OnMajority},
		"one owner after a minority": {acknowledgement{receipt: owners(1), earlier: onMinority}, claims.OnMinority},
		"a majority after one owner": {acknowledgement{receipt: owners(2), earlier: onMinority}, claims.OnMajority},
	} {
		if got := test.mark(); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestRetryAfterTheMarkOfAMinority(t *testing.T) {
	reply := func(owners int, fellShort bool) quorum.GetResult {
		return quorum.GetResult{Receipt: quorum.Receipt{Replicas: owners, Primaries: owners, N: 3, FellShort: fellShort}}
	}
	found := func(got quorum.GetResult) quorum.GetResult {
		got.Did = true
		return got
	}
	majority, all, short := reply(2, false), reply(3, false), reply(2, true)
	oneOwner, twoOwners, local := quorum.Options{W: 1, DW: 1}, quorum.Options{W: 2}, quorum.Options{W: quorum.LevelLocalQuorum}

	for name, test := range map[string]struct {
		options     quorum.Options
		first, wide quorum.GetResult
		wideErr     error
		owners      int // in the receipt
		err         error
		warnings    []string
	}{
		"the first read finds it":  {options: twoOwners, first: found(majority), wide: all, owners: 2},
		"all owners reply":         {options: twoOwners, first: majority, wide: all, owners: 3},
		"the second read finds it": {options: twoOwners, first: majority, wide: found(short), owners: 2},
		"an owner is missing":      {options: twoOwners, first: majority, wide: short, err: errRetryUnconfirmed},
		"the second read fails":    {options: twoOwners, first: majority, wideErr: quorum.ErrTimeout, err: quorum.ErrTimeout},
		"one owner is enough":      {options: oneOwner, first: majority, wide: short, owners: 1},
		"dw needs two":             {options: quorum.Options{W: 1, DW: 2}, first: majority, wide: short, err: errRetryUnconfirmed},
		"pw needs two":             {options: quorum.Options{W: 1, PW: 2}, first: majority, wide: short, err: errRetryUnconfirmed},
		"another zone is missing":  {options: local, first: majority, wide: short, owners: 2, warnings: []string{shortRetryWarning}},
	} {
		f := newFixture(t, ring.DefaultType)
		f.OnGet = func(r quorum.GetRequest) (quorum.GetResult, error) {
			if r.WantedR == quorum.LevelAll {
				return test.wide, test.wideErr
			}
			return test.first, nil
		}
		op := f.op(Put, "1")
		op.Options, op.RequestID = test.options, vclock.RequestID{1}
		op.history = claims.History{WasApplied: true, MayBeOnMinority: true}

		read := op.planRead(quorum.ForRetry)
		got, err := op.runRead(t.Context(), &read)
		if !errors.Is(err, test.err) || !slices.Equal(op.Result.Warnings, test.warnings) {
			t.Errorf("%s: got the error %v and the warnings %q", name, err, op.Result.Warnings)
		}
		if err == nil && (got.Receipt.Primaries != test.owners || op.readFellShort) {
			t.Errorf("%s: got the receipt %+v", name, got.Receipt)
		}
	}
}
