package keyops

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/data/cas"
	"cartwheel/internal/data/index"
	"cartwheel/internal/data/props"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// forEachKind runs a test for each kind of key, with the action that writes a value to it.
func forEachKind(t *testing.T, test func(t *testing.T, f *fixture, write Action)) {
	for bucketType, write := range map[string]Action{"default": Put, "consistent": Put, "counters": Update} {
		t.Run(bucketType, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, newFixture(t, bucketType).createType(), write) })
		})
	}
}

func TestWriteReadAndDelete(t *testing.T) {
	forEachKind(t, func(t *testing.T, f *fixture, write Action) {
		f.op(Get, "").wantValues()
		f.op(write, "1", returnBody).wantValues("1")
		f.op(Get, "").wantValues("1")
		for _, want := range []bool{false, true} {
			if got := f.op(Delete, "").wantSuccess().Result.NotFound; got != want {
				t.Errorf("NotFound is %v, want %v", got, want)
			}
		}
		f.op(Get, "").wantValues()
		if linearizable := len(f.Gets)+len(f.Puts) == 0; linearizable != (f.key.Type == "consistent") {
			t.Errorf("the coordinator has served %d gets and %d puts", len(f.Gets), len(f.Puts))
		}
	})
}

func TestRetriesAreAppliedOnce(t *testing.T) {
	forEachKind(t, func(t *testing.T, f *fixture, write Action) {
		for range 2 {
			f.op(write, "1", idempotent("a"), returnBody).wantValues("1")
		}
		f.op(Delete, "", idempotent("a")).wantSuccess()
		f.op(write, "1", idempotent("a")).wantSuccess()
		f.op(Get, "").wantValues()
		f.op(write, "2").wantSuccess()
		f.op(Delete, "", idempotent("a")).wantSuccess()
		f.op(Get, "").wantValues("2")
	})
}

func TestTTLLimitsTheExpiryExceptForALease(t *testing.T) {
	longerThanTTL := func(o *testOp) { o.Expires, o.Bucket.TTL = "+1h", time.Minute }
	forEachKind(t, func(t *testing.T, f *fixture, write Action) {
		f.op(write, "1", func(o *testOp) { o.Expires = "soon" }).wantCode(InvalidOption)
		f.op(write, "1", longerThanTTL).wantSuccess().wantRemark("expires=2000-01-01T00:01:00Z")
		time.Sleep(2 * time.Minute)
		f.op(Get, "").wantValues()
		if f.key.Type == "consistent" {
			f.op(Put, "2", longerThanTTL, ifAbsent).wantSuccess().wantRemark("outlives the bucket's ttl")
			time.Sleep(2 * time.Minute)
			f.op(Get, "").wantValues("2")
		}
	})
}

func TestRejectedWritesKeepTheValue(t *testing.T) {
	forEachKind(t, func(t *testing.T, f *fixture, write Action) {
		f.op(write, "1", requireContext).wantSuccess()
		if write == Update {
			f.op(Put, "2").wantCode(WrongDataType)
		} else {
			f.op(Put, "2", requireContext).wantCode(ContextRequired)
			f.op(Put, "2", requireContext, ifAbsent).wantCode(ConditionFailed)
			f.config.CountTerms = func(string, string, []byte) int { return index.MaxTerms + 1 }
			f.op(Put, "2").wantCode(InvalidValue)
		}
		f.op(Delete, "", ifAbsent).wantCode(ConditionFailed)
		f.op(Get, "").wantValues("1")
	})
}

func TestOnlyAValidWriteAsksForItsType(t *testing.T) {
	for bucketType, write := range map[string]Action{"consistent": Put, "counters": Update} {
		f := newFixture(t, bucketType)
		f.op(Get, "").wantValues()
		f.op(write, "1", func(o *testOp) { o.Expires = "soon" }).wantCode(InvalidOption)
		f.op(write, "1").wantError(ErrTypeMissing)
		f.createType().op(Get, "").wantValues()
	}
}

func TestPutAsksForItsBodyAfterThePrecheck(t *testing.T) {
	f := newFixture(t, "default")
	f.op(Put, "1").wantSuccess()
	if f.op(Put, "2", ifAbsent).wantCode(ConditionFailed).bodyRead {
		t.Error("a put that failed its precheck has read the body")
	}
}

func TestOnlyARetryCheckMayFail(t *testing.T) {
	f := newFixture(t, "default")
	f.OnGet = func(quorum.GetRequest) (quorum.GetResult, error) { return quorum.GetResult{}, quorum.ErrTimeout }
	f.op(Put, "1", idempotent("a"), ifAbsent).wantError(quorum.ErrTimeout)
	f.op(Delete, "", idempotent("a")).wantError(quorum.ErrTimeout)
	f.op(Put, "1", idempotent("a")).wantSuccess()
	if len(f.Deletes) != 0 || len(f.Puts) != 1 || f.Puts[0].PW != 1 {
		t.Errorf("the deletes are %+v and the puts %+v, want only one put with PW=1", f.Deletes, f.Puts)
	}
}

func TestPrecheckSharesTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "default")
		f.OnGet = func(quorum.GetRequest) (quorum.GetResult, error) {
			time.Sleep(40 * time.Second)
			return quorum.GetResult{}, nil
		}
		f.op(Put, "1", ifAbsent).wantSuccess()
		if got := f.Puts[0].Timeout; got != 20*time.Second {
			t.Errorf("the write has %v of one minute, want 20s", got)
		}
	})
}

func TestSiblingsAreShownMergedOrHidden(t *testing.T) {
	f := newFixture(t, "default")
	union := func(o *testOp) { o.Resolve = props.ResolveUnion }
	f.op(Put, "[1]").wantSuccess()
	f.op(Put, "[2]", returnBody, union).wantValues("[1,2]").wantRemark("resolved=union")
	siblings := f.op(Get, "").wantValues("[1]", "[2]").Result
	merged := f.op(Get, "", union).wantValues("[1,2]").Result
	if merged.Context != siblings.Context || !slices.Contains(siblings.ResolvedTags(), merged.ETag()) {
		t.Errorf("the merged value %+v does not stand for the siblings %+v", merged, siblings)
	}
	if notes := f.op(Get, "", union, func(o *testOp) { o.Options.Lossy = true }).wantValues("[2]").Result.Notes; notes != "" {
		t.Errorf("a last-write-wins bucket has the notes %q", notes)
	}
}

func TestDataTypeOfABucket(t *testing.T) {
	f := newFixture(t, "default")
	f.op(Update, "2").wantSuccess()
	f.op(Update, "2", func(o *testOp) { o.Bucket.AllowMult = false }).wantCode(LossyCounter)
	f.op(GetTyped, "").wantValues("2")
	f.op(Put, "plain").wantSuccess()
	f.op(GetTyped, "").wantCode(WrongDataType)
	newFixture(t, "consistent").createType().op(Update, "1").wantCode(NoDataType)
}

func TestMergeOfCoarseSketchWarns(t *testing.T) {
	newFixture(t, "hlls").createType().op(Update, `{"merge":"BAE="}`).wantSuccess().wantRemark("precision 4")
}

func TestUnavailableWriteReportsItsOutcome(t *testing.T) {
	f := newFixture(t, "consistent").createType()
	for mayBeApplied, want := range map[bool]string{false: OutcomeNotApplied, true: OutcomeUnknown} {
		f.registers.OnDo = func(cas.Request) (cas.Response, error) {
			return cas.Response{}, &cas.UnavailableError{MayBeApplied: mayBeApplied}
		}
		if got := f.op(Put, "1").wantCode(Unavailable).Result.Outcome; got != want {
			t.Errorf("the outcome is %q, want %q", got, want)
		}
	}
}

func TestSessionReachesReadsAndDeletes(t *testing.T) {
	f := newFixture(t, "default")
	put := f.op(Put, "1", inSession(vclock.NewSession)).wantSuccess()
	f.op(Get, "", inSession(put.SessionToken())).wantValues("1").wantRemark("session=met")
	f.op(Delete, "", inSession(put.SessionToken())).wantSuccess()
	if dot := put.Result.Object.Siblings[0].Dot; !f.Gets[0].Session.Covers(dot) || !f.Deletes[0].Session.Covers(dot) {
		t.Errorf("the get requires %v and the delete %v, want %v", f.Gets[0].Session, f.Deletes[0].Session, dot)
	}
}

func TestWriteNeverShowsLessThanItsSession(t *testing.T) {
	f := newFixture(t, "default")
	session := inSession(f.op(Put, "1", inSession(vclock.NewSession)).wantSuccess().SessionToken())
	f.OnPut = func(r quorum.PutRequest) (quorum.PutResult, error) { // This replica has missed the first put.
		return quorum.PutResult{Object: vclock.Record{}.Put(vclock.Write{Value: r.Value}, vclock.NewActors(7)).Object}, nil
	}
	f.op(Put, "2", session, returnBody).wantValues("1", "2").wantRemark("session=widened")
	f.OnGet = func(quorum.GetRequest) (quorum.GetResult, error) {
		return quorum.GetResult{}, quorum.ErrSessionUnsatisfied
	}
	if r := f.op(Put, "2", session, returnBody).wantError(quorum.ErrSessionUnsatisfied).Result; !r.Stored || r.Exists() {
		t.Errorf("the result is %+v, want a stored write without values", r)
	}
	f.op(Update, "1", session, returnBody).wantValues().wantRemark("could not read the writes")
}
