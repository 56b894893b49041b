package crdt

import (
	"errors"
	"testing"
	"time"

	"cartwheel/vclock"
)

// renewedOnOneSide returns two replicas an hour after their value's first expiry time. Only the first has renewed the value.
func renewedOnOneSide(t *testing.T, typ Type, first, renewal string) (renewed, expired *testReplica) {
	renewed, expired, _ = newReplicas(t, typ)
	expired.apply(first, withExpiry(time.Minute))
	renewed.merge(expired)
	renewed.apply(renewal, withExpiry(24*time.Hour))
	return renewed.at(time.Hour), expired.at(time.Hour)
}

func (r *testReplica) wantSiblings(want int) {
	r.t.Helper()
	if got := len(r.record.Object.Siblings); got != want {
		r.t.Errorf("the object has %d siblings, want %d", got, want)
	}
}

func TestRestartKeepsWhatAnotherReplicaHasRenewed(t *testing.T) {
	a, b := renewedOnOneSide(t, Set, `{"add":"milk"}`, `{"add":"jam"}`)
	b.at(time.Second).apply(`{"add":"tea"}`)

	b.at(time.Hour).apply(`{"add":"salt"}`, withExpiry(2*time.Hour))
	b.wantValue(`["salt"]`)

	actors := len(b.clock())
	if b.apply(`{"add":"salt"}`); len(b.clock()) != actors {
		t.Errorf("the second update after the restart has taken another actor: %v", b.clock())
	}
	wantMerged(a, b, `["jam","milk","salt","tea"]`)
}

func TestRemovalReachesDormantContent(t *testing.T) {
	a, b := renewedOnOneSide(t, Set, `{"add_all":["milk","tea"]}`, `{"add":"jam"}`)
	b.apply(`{"remove":"milk"}`, withContext(b.clock()))
	b.apply(`{"add":"tea"}`)
	b.apply(`{"remove":"tea"}`)
	wantMerged(a, b, `["jam"]`)

	for _, removal := range []string{deleteKey, `{"remove":"n_counter"}`} {
		a, b := renewedOnOneSide(t, Map, incrementBy(1000), incrementBy(0))
		b.at(0).merge(a)
		read := withContext(b.clock())
		for range ledgerOperations + 1 {
			a.apply(incrementBy(1), withExpiry(100*time.Hour))
		}

		b.at(48*time.Hour).apply(removal, read)
		wantMerged(a.at(48*time.Hour), b, `{"n_counter":257}`)
	}
}

func TestDeleteThatWouldKeepADormantSketchIsRefused(t *testing.T) {
	r := newReplica(t, HLL, 1)
	r.apply(`{"add":"a"}`, withExpiry(time.Minute))
	old := withContext(r.clock())
	r.apply(`{"add":"b"}`)

	r.at(time.Hour).wantRejected(ErrOldContext, "nothing was changed", deleteKey, old)
}

func TestRestartAfterASurveyKeepsNothing(t *testing.T) {
	r := newReplica(t, Counter, 1)
	r.reach = AllAcknowledged
	for i := range time.Duration(3) {
		r.at(i*time.Hour).apply(`1`, withExpiry(i*time.Hour+time.Minute))
		r.wantValue(`1`)
	}

	r.wantSiblings(1)
	if len(r.clock()) != 1 {
		t.Errorf("the restarts have added actors: %v", r.clock())
	}
}

// A renewal that is acknowledged during the survey may be missing from it.
func TestSurveyRulesOutRenewalsOnlyOfWhatHadExpired(t *testing.T) {
	r := newReplica(t, Counter, 1)
	r.apply(`1`, withExpiry(time.Minute))

	_, _, err := Apply(r.record, newUpdate(t, Counter, `1`), Replica{Now: startTime.Add(time.Hour)})
	if asked, ok := errors.AsType[*SurveyFirstError](err); !ok || asked.Now != startTime.Add(time.Hour).UnixMilli() {
		t.Fatalf("an update without a survey has returned %v", err)
	}

	r.at(time.Minute).apply(`1`, func(u *Update) { u.Survey = Survey{Began: r.now.UnixMilli() - 1, Reach: AllOperations} })
	r.wantSiblings(2)
}

func TestDormantStatesAreBounded(t *testing.T) {
	r := newReplica(t, Counter, 1)
	for i := range time.Duration(maxDormant) {
		r.at(i*time.Hour).apply(`1`, withExpiry(i*time.Hour+time.Minute))
	}
	r.apply(`1`)
	r.at(maxDormant*time.Hour).wantRejected(ErrTooLarge, "delete the key", `1`)

	r.apply(deleteKey)
	r.wantSiblings(1)
	r.apply(`1`)
	r.wantValue(`1`)

	large := newReplica(t, Set, 1)
	large.maxBytes = 3000
	for i := range time.Duration(maxDormantSizeRatio + 1) {
		large.at(i*time.Hour).apply(addAll(0, 120), withExpiry(i*time.Hour+time.Minute))
	}
	large.at(24*time.Hour).wantRejected(ErrTooLarge, "no room", `{"add":"a"}`)
}

func TestStateOfAnEarlierReleaseLivesSinceItsLatestOperation(t *testing.T) {
	a, b, _ := newReplicas(t, Counter)
	a.apply(`1`, withExpiry(time.Minute))
	b.apply(`10`, withExpiry(time.Hour))
	b.at(time.Minute).apply(`10`)

	b.storeAsEarlierRelease()
	if got := b.state().since; got != vclock.TimeOf(b.now) {
		t.Errorf("the life has begun at %v", got.Wall())
	}
	wantMerged(a.at(time.Minute), b, `20`)
}

func TestBusyValueWithDormantStatesAsksForFewSurveys(t *testing.T) {
	r := newReplica(t, Counter, 1)
	r.apply(`1`, withExpiry(time.Minute))

	var surveys int
	for elapsed := time.Duration(0); elapsed < time.Minute; elapsed += time.Second {
		u := newUpdate(t, Counter, `1`)
		if _, err := r.at(time.Hour + elapsed).applyUpdate(u); err != nil {
			t.Fatal(err)
		}
		if u.Survey.Reach != NoSurvey {
			surveys++
		}
	}
	if r.wantSiblings(2); surveys != 6 {
		t.Errorf("the updates of one minute have asked for %d surveys, want 6", surveys)
	}

	r.reach = AllAcknowledged
	r.at(time.Hour + time.Minute).apply(`1`)
	r.wantSiblings(1)
	r.wantValue(`61`)
}

func TestValueBesideADormantStateExpires(t *testing.T) {
	renewed, restarted := renewedOnOneSide(t, Counter, `1000`, `100`)
	restarted.apply(`1`, withExpiry(2*time.Hour))
	fallback := newReplica(t, Counter, 3).at(time.Hour)
	fallback.apply(`10`)

	restarted.merge(fallback)
	restarted.wantExpiry(2 * time.Hour)
	restarted.at(2 * time.Hour).wantValue(missing)

	restarted.merge(renewed)
	restarted.wantValue(`1111`)
}
