package keyops

import (
	"encoding/hex"
	"testing"
	"time"

	"cartwheel/internal/data/claims"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

func TestWhichWritesNeedAClaim(t *testing.T) {
	random := vclock.RequestID{1}
	timed := vclock.TimedRequestID(time.Now(), random)
	early := vclock.TimedRequestID(time.Now().Add(time.Hour), random)
	for name, test := range map[string]struct {
		op                 Op
		hasPreviousRelease bool
		reads, stores      bool
	}{
		"no id":                  {op: Op{Action: Put}},
		"a read":                 {op: Op{Action: Get, IdempotencyKey: "k"}},
		"a key":                  {op: Op{Action: Put, IdempotencyKey: "k", Attempt: 1}, reads: true, stores: true},
		"a random id":            {op: Op{Action: Update, RequestID: random}, reads: true, stores: true},
		"its retry":              {op: Op{Action: Delete, RequestID: random, Attempt: 2}, reads: true, stores: true},
		"its attempt 1":          {op: Op{Action: Put, RequestID: random, Attempt: 1}, reads: true, stores: true},
		"a timed attempt 1":      {op: Op{Action: Put, RequestID: timed, Attempt: 1}},
		"a timed key":            {op: Op{Action: Put, IdempotencyKey: hex.EncodeToString(timed[:]), Attempt: 1}},
		"a timed retry":          {op: Op{Action: Put, RequestID: timed, Attempt: 2}, reads: true},
		"an early attempt 1":     {op: Op{Action: Put, RequestID: early, Attempt: 1}, reads: true, stores: true},
		"a missing type":         {op: Op{Action: Put, IdempotencyKey: "k", Kind: UncreatedType}},
		"beside the old release": {op: Op{Action: Put, IdempotencyKey: "k"}, hasPreviousRelease: true},
	} {
		test.op.Config = &Config{Claims: new(claims.Service), HasPreviousRelease: func() bool { return test.hasPreviousRelease }}
		reads := test.op.needsClaims()
		if stores := reads && test.op.mustStoreID(); reads != test.reads || stores != test.stores {
			t.Errorf("%s: it reads the claims: %t; it stores one: %t", name, reads, stores)
		}
	}
}

func TestHowAClaimEnds(t *testing.T) {
	submitted := Result{Submitted: true}
	for name, test := range map[string]struct {
		op                   Op
		err                  error
		isApplied, isUnknown bool
	}{
		"a success":                      {isApplied: true},
		"a failed read of the result":    {op: Op{Result: Result{Stored: true}}, err: quorum.ErrTimeout, isApplied: true},
		"a delete of nothing":            {op: Op{Result: submitted}, err: ErrNotFound, isApplied: true},
		"a linearizable one":             {op: Op{Kind: ConsistentType}, err: ErrNotFound, isApplied: true},
		"a condition on a missing key":   {err: ErrNotFound},
		"a timeout of the precheck":      {err: quorum.ErrTimeout},
		"a timeout of the write":         {op: Op{Result: submitted}, err: quorum.ErrTimeout, isUnknown: true},
		"an overload":                    {op: Op{Result: submitted}, err: quorum.ErrOverloaded},
		"a refusal":                      {op: Op{Result: submitted}, err: &quorum.RefusedError{}},
		"a missed quorum":                {op: Op{Result: submitted}, err: &quorum.UnsatisfiedError{Written: true}, isUnknown: true},
		"a missed quorum without a copy": {op: Op{Result: submitted}, err: &quorum.UnsatisfiedError{}},
		"an unknown linearizable write":  {op: Op{Kind: ConsistentType, Result: Result{Outcome: OutcomeUnknown}}, err: errForgotten, isUnknown: true},
		"a refused linearizable write":   {op: Op{Kind: ConsistentType, Result: Result{Outcome: OutcomeNotApplied}}, err: errContextRequired},
	} {
		isApplied := test.op.isAcknowledged(test.err)
		isUnknown := !isApplied && test.op.mayBeStored(test.err)
		if isApplied != test.isApplied || isUnknown != test.isUnknown {
			t.Errorf("%s: applied %t, unknown %t", name, isApplied, isUnknown)
		}
	}
}
