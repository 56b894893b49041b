package keyops

import (
	"encoding/hex"
	"errors"
	"log/slog"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/claims"
	"cartwheel/internal/data/props"
	"cartwheel/internal/testkit/fakecluster"
	"cartwheel/quorum"
	"cartwheel/ring"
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

// storeIDs gives the fixture a service for claims, and returns the separate cluster that stores them.
func (f *fixture) storeIDs() *fakecluster.Cluster {
	ids := fakecluster.New(f.t)
	f.config.HasPreviousRelease = func() bool { return false }
	f.config.Claims = claims.New(claims.Config{
		Coordinator: ids, View: func() *cluster.View { return &cluster.View{Ring: ids.Ring()} }, Properties: ids.Set,
		Go: func(task func()) { task() }, Logger: slog.New(slog.DiscardHandler),
	})
	return ids
}

// historyOf returns what the claims say about an operation that has not run.
func historyOf(o *testOp) claims.History {
	history, err := o.Config.Claims.Find(o.t.Context(), o.claimedWrite(), o.Options).Wait()
	if err != nil {
		o.t.Fatal(err)
	}
	return history
}

func failPuts(c *fakecluster.Cluster, err error) {
	c.OnPut = func(quorum.PutRequest) (quorum.PutResult, error) { return quorum.PutResult{}, err }
}

func TestClaimsFollowTheOutcomesOfTheAttempts(t *testing.T) {
	f := newFixture(t, ring.DefaultType)
	f.storeIDs()
	put := func() *testOp { return f.op(Put, "1", idempotent("k")) }

	failPuts(f.Cluster, quorum.ErrOverloaded)
	put().wantError(quorum.ErrOverloaded)
	if got := historyOf(put()); got != (claims.History{}) {
		t.Fatalf("a refused attempt has left %+v", got)
	}

	failPuts(f.Cluster, quorum.ErrTimeout)
	put().wantError(quorum.ErrTimeout)
	unknown := historyOf(put())
	if unknown.Since == 0 || unknown.WasApplied() || f.Puts[1].Since != 0 {
		t.Fatalf("an attempt with an unknown outcome has left %+v", unknown)
	}

	f.OnPut = nil
	put().wantSuccess()
	if retry := f.Puts[2]; len(f.Puts) != 3 || retry.Since != unknown.Since || retry.Attempt != 2 || retry.Timeout > f.Puts[1].Timeout+time.Second {
		t.Errorf("the retry was sent as %+v", f.Puts[2:])
	}
	if !historyOf(put()).WasApplied() {
		t.Error("the acknowledged attempt has left no mark")
	}
}

func TestWritesWithOneIDHaveSeparateClaims(t *testing.T) {
	f := newFixture(t, ring.DefaultType)
	f.storeIDs()
	withID := func(id byte) func(*testOp) { return func(o *testOp) { o.RequestID = vclock.RequestID{id} } }
	f.op(Put, "1", withID(1)).wantSuccess()
	f.op(Put, "1", idempotent("k")).wantSuccess()

	for name, other := range map[string]*testOp{
		"another id":  f.op(Put, "1", withID(2)),
		"another key": f.op(Put, "1", idempotent("other")),
		"a delete":    f.op(Delete, "", withID(1)),
	} {
		if got := historyOf(other); got != (claims.History{}) {
			t.Errorf("%s has the history %+v", name, got)
		}
	}
}

func TestNothingIsWrittenWithoutTheClaims(t *testing.T) {
	timedRetry := func(o *testOp) { o.RequestID, o.Attempt = vclock.TimedRequestID(time.Now(), vclock.RequestID{}), 2 }
	missed := &quorum.UnsatisfiedError{}
	for name, test := range map[string]struct {
		bucketType string
		options    []func(*testOp)
		putErr     error // nil lets the read fail instead
		code       Code
		outcome    string
	}{
		"a missed quorum":    {ring.DefaultType, []func(*testOp){idempotent("k")}, missed, Unavailable, ""},
		"a failed condition": {ring.DefaultType, []func(*testOp){idempotent("k"), ifAbsent}, missed, Unavailable, ""},
		"a timed retry":      {ring.DefaultType, []func(*testOp){timedRetry}, nil, Unavailable, ""},
		"too many ids":       {ring.DefaultType, []func(*testOp){idempotent("k")}, &quorum.RefusedError{Reason: quorum.TooLarge}, Unavailable, ""},
		"too many attempts":  {ring.DefaultType, []func(*testOp){idempotent("k")}, &quorum.RefusedError{Reason: quorum.TooManySiblings}, Conflict, OutcomeUnknown},
		"a linearizable key": {props.BuiltInConsistentType, []func(*testOp){idempotent("k")}, missed, Unavailable, OutcomeNotApplied},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, test.bucketType).createType()
			ids := f.storeIDs()
			f.op(Put, "0").wantSuccess()
			if test.putErr != nil {
				failPuts(ids, test.putErr)
			} else {
				ids.OnGet = func(quorum.GetRequest) (quorum.GetResult, error) { return quorum.GetResult{}, missed }
			}

			if got := f.op(Put, "1", test.options...).wantCode(test.code).Result.Outcome; got != test.outcome {
				t.Errorf("the outcome is %q", got)
			}
			f.op(Get, "").wantValues("0")
		})
	}
}

func TestTimedRetryOnlyReadsTheClaims(t *testing.T) {
	f := newFixture(t, ring.DefaultType)
	ids := f.storeIDs()
	f.op(Put, "1", func(o *testOp) { o.RequestID = vclock.TimedRequestID(time.Now(), vclock.RequestID{}) }).wantSuccess()

	if len(ids.Gets) != 1 || len(ids.Puts) != 0 {
		t.Errorf("the claims have had %d reads and %d writes", len(ids.Gets), len(ids.Puts))
	}
}

func TestConditionFailsOnlyIfNoAttemptWasApplied(t *testing.T) {
	f := newFixture(t, ring.DefaultType)
	f.storeIDs()
	f.op(Put, "1", idempotent("k"), ifAbsent).wantSuccess()

	// The key gets a history without the id.
	f.Cluster = fakecluster.New(t)
	f.op(Put, "2").wantSuccess()

	f.op(Put, "1", idempotent("other"), ifAbsent).wantCode(ConditionFailed)
	f.op(Put, "1", idempotent("k"), ifAbsent).wantSuccess()
	f.op(Get, "").wantValues("2")
}

func TestClaimOfALinearizableWriteIgnoresItsQuorums(t *testing.T) {
	for bucketType, want := range map[string]quorum.Level{ring.DefaultType: 1, props.BuiltInConsistentType: quorum.LevelQuorum} {
		f := newFixture(t, bucketType).createType()
		ids := f.storeIDs()
		f.op(Put, "1", idempotent("k"), func(o *testOp) { o.Options.W = 1 }).wantSuccess()

		if got := ids.Puts[0].W; got != want {
			t.Errorf("the claim in the type %s has w=%v", bucketType, got)
		}
	}
}

// unconfirmedTime is the clock of a node that has not learnt the cluster's time.
type unconfirmedTime struct{}

func (unconfirmedTime) Now() time.Time { return time.Now() }
func (unconfirmedTime) Confirm() error { return errors.New("unconfirmed") }

func TestClaimNeedsTheTime(t *testing.T) {
	f := newFixture(t, ring.DefaultType)
	f.storeIDs()
	f.config.Clock.Source = unconfirmedTime{}

	f.op(Put, "1", idempotent("k")).wantCode(NotReady)
}

func TestWriteFailsWithTheErrorOfItsClaim(t *testing.T) {
	f := newFixture(t, ring.DefaultType)
	failPuts(f.storeIDs(), quorum.ErrTimeout)

	f.op(Put, "1", idempotent("k")).wantError(quorum.ErrTimeout)
	f.op(Get, "").wantValues()
}
