package crdt

import (
	"errors"
	"strings"
	"testing"
	"time"

	"cartwheel/vclock"
)

var (
	allTypes  = []Type{Counter, Set, GSet, Map, HLL}
	startTime = time.UnixMilli(1_800_000_000_000)
)

// testReplica holds one key, and treats it as a store does.
type testReplica struct {
	t        testing.TB
	typ      Type
	record   vclock.Record
	actors   *vclock.Actors
	history  *History
	now      time.Time
	maxBytes int64
	reach    Reach // of its surveys, which merge nothing

	isDiskFull bool
}

func newReplica(t testing.TB, typ Type, run uint64) *testReplica {
	r := &testReplica{t: t, typ: typ, now: startTime, maxBytes: 1 << 20, reach: SomeOperations}
	r.restart(run)
	return r
}

// newReplicas returns three replicas, in the order of their dots.
func newReplicas(t testing.TB, typ Type) (a, b, c *testReplica) {
	return newReplica(t, typ, 1), newReplica(t, typ, 2), newReplica(t, typ, 3)
}

func (r *testReplica) restart(run uint64) {
	r.actors, r.history = vclock.NewActors(run), NewHistory(10_000)
}

func (r *testReplica) clock() vclock.Clock { return r.record.Object.Clock }

// option changes an update before it is applied.
type option func(*Update)

func withContext(c vclock.Clock) option { return func(u *Update) { u.Context, u.HasContext = c, true } }

func withReadContext(c vclock.Clock) option {
	return func(u *Update) { u.Context, u.HasReadContext = c, true }
}

func withID(n int) option { return func(u *Update) { u.RequestID = requestID(n) } }

func withExpiry(after time.Duration) option {
	return func(u *Update) { u.Expiry = startTime.Add(after).UnixMilli() }
}

func withPrecision(p int) option { return func(u *Update) { u.Precision = p } }

func withoutExpiry(u *Update) { u.Expiry = Never }

func asRetry(u *Update) { u.Retry = true }

func requestID(n int) vclock.RequestID {
	return vclock.RequestID{1, byte(n), byte(n >> 8), byte(n >> 16)}
}

// deleteKey is the body that stands for a delete.
const deleteKey = ""

func newUpdate(t testing.TB, typ Type, body string, options ...option) *Update {
	t.Helper()
	u := &Update{Operation: Delete(typ)}
	if body != deleteKey {
		var err error
		if u.Operation, _, err = ParseOperation(typ, []byte(body)); err != nil {
			t.Fatalf("%.200s: %v", body, err)
		}
	}
	for _, change := range options {
		change(u)
	}
	return u
}

func (r *testReplica) applyUpdate(u *Update) (applied bool, err error) {
	before, history := r.record, r.history.ForKey(7)
	replica := Replica{
		Actors: r.actors, History: history, Time: max(vclock.TimeOf(r.now), before.Object.LatestTime()+1), Now: r.now, MaxBytes: r.maxBytes,
	}

	after, applied, err := Apply(before, u, replica)
	if asked, ok := errors.AsType[*SurveyFirstError](err); ok {
		u.Survey = Survey{Began: asked.Now, Reach: r.reach}
		after, applied, err = Apply(before, u, replica)
	}
	if !applied && (!after.Object.Equal(before.Object) || after.Actor != before.Actor) {
		r.t.Fatalf("an update that was not applied has changed the record; the error is %v", err)
	}
	if r.record = after; applied {
		history.Observe(before.Object.Clock, after.Object, true)
	}
	return applied, err
}

// apply applies an operation that must succeed and must not be recognized as a retry.
func (r *testReplica) apply(body string, options ...option) {
	r.t.Helper()
	if applied, err := r.applyUpdate(newUpdate(r.t, r.typ, body, options...)); !applied || err != nil {
		r.t.Fatalf("%.200s: applied is %t, and the error is %.300v", body, applied, err)
	}
}

func (r *testReplica) wantRetry(body string, options ...option) {
	r.t.Helper()
	if applied, err := r.applyUpdate(newUpdate(r.t, r.typ, body, options...)); applied || err != nil {
		r.t.Fatalf("%s was not recognized as a retry: applied is %t, and the error is %v", body, applied, err)
	}
}

func (r *testReplica) wantRejected(want error, text, body string, options ...option) {
	r.t.Helper()
	if _, err := r.applyUpdate(newUpdate(r.t, r.typ, body, options...)); !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
		r.t.Fatalf("%.200s: got %.300v, want %q with the text %q", body, err, want, text)
	}
}

// mergeObject merges an object, and reports whether the replica has added a correction.
func (r *testReplica) mergeObject(o vclock.Object) (corrected bool) {
	merged, changed := r.record.Merge(o)
	if changed {
		var correction vclock.Write
		if correction, corrected = r.history.ForKey(7).Observe(r.clock(), merged.Object, true); corrected {
			merged = AddCorrection(merged, correction, r.actors)
		}
		merged = SettleExpiry(merged, r.actors, r.now)
	}
	r.record = merged
	return corrected
}

func (r *testReplica) merge(from *testReplica) (corrected bool) {
	return r.mergeObject(from.record.Object)
}

// put stores a plain write.
func (r *testReplica) put(w vclock.Write) {
	w.Time = max(vclock.TimeOf(r.now), r.record.Object.LatestTime()+1)
	r.record = r.record.Put(w, r.actors)
}

func (r *testReplica) read() Value {
	r.t.Helper()
	v, err := Read(r.typ, r.record.Object, r.now)
	if err != nil {
		r.t.Fatal(err)
	}
	return v
}

// missing is the JSON that stands for a key without a value.
const missing = "null"

func jsonOf(v Value) string {
	if !v.Exists() {
		return missing
	}
	return string(v.AppendJSON(nil))
}

func (r *testReplica) wantValue(want string) {
	r.t.Helper()
	if got := jsonOf(r.read()); got != want {
		r.t.Fatalf("the value is %.300s, want %.300s", got, want)
	}
}

// state returns the join of the siblings, including the ledger.
func (r *testReplica) state() *state {
	r.t.Helper()
	v, err := readValue(r.typ, r.record.Object, r.now, allSections)
	if err != nil {
		r.t.Fatal(err)
	}
	return v.state
}
