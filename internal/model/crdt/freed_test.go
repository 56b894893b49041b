package crdt

import (
	"testing"
	"time"

	"cartwheel/vclock"
)

func (r *testReplica) free() {
	r.t.Helper()
	freed, ok := r.record.Object.Freed(FreedMeta)
	if !ok {
		r.t.Fatal("the value cannot be freed")
	}
	r.record, _ = r.record.Merge(freed)
}

func TestFreedStateActsLikeAnExpiredOne(t *testing.T) {
	withKey := func(u *Update) { u.RequestID = requestID(1).Lasting() }
	for _, isFreed := range []bool{false, true} {
		a, b := newReplica(t, Counter, 3), newReplica(t, Counter, 5)
		a.apply(`1`, withKey, withExpiry(time.Minute))
		b.merge(a)
		b.apply(`2`, withoutExpiry)
		if a.at(time.Hour).restart(7); isFreed {
			a.free()
		}

		a.wantValue(missing)
		a.wantRetry(`1`, withKey)
		if o := a.record.Object; !HasIdempotencyKey(o) || !newUpdate(t, Counter, `1`).ShouldReadFirst(o) {
			t.Errorf("freed %t: the record would be reaped early, or an update would miss a renewal", isFreed)
		}

		b.at(time.Hour).merge(a)
		b.apply(`4`)
		b.wantValue(`7`)
		a.apply(`8`, withID(2))
		a.wantValue(`8`)
	}
}

func TestFreedStateKeepsOnlyRequests(t *testing.T) {
	r := newReplica(t, Counter, 3)
	r.apply(`1`, withID(1))
	r.apply(`1`)
	r.free()

	tombstone := r.record.Object.Siblings[0]
	s, err := decodeState([]byte(tombstone.Meta[0].Value), Counter, allSections)
	if err != nil || len(s.entries) > 0 || len(s.ledger) != 1 || len(s.ledger[0].increments) > 0 {
		t.Errorf("the tombstone has %+v, %v", s, err)
	}
	if name := tombstone.Meta[0].Name; name != "cartwheel:freed:"+Counter.ContentType() {
		t.Errorf("the stored name has changed to %q", name)
	}

	for _, plain := range []vclock.Sibling{
		{Value: []byte(tombstone.Meta[0].Value), Meta: tombstone.Meta},
		{ContentType: Counter.ContentType(), Value: []byte("no state")},
		{Deleted: true},
		{Deleted: true, Meta: []vclock.Pair{{Name: stateMetaName}}},
	} {
		if FreedMeta(&plain) != nil || isFreedState(&plain) {
			t.Errorf("%+v is taken for a state", plain)
		}
	}
}

func TestFreedStatesCostOtherUpdatesNothing(t *testing.T) {
	r := newReplica(t, Counter, 3)
	r.apply(`1`, withID(1), withExpiry(time.Minute))

	for after, u := range map[time.Duration]*Update{0: newUpdate(t, Counter, `1`, withID(2)), time.Hour: newUpdate(t, Counter, `1`)} {
		if n := testing.AllocsPerRun(100, func() { u.isRetryOfExpired(r.record.Object, startTime.Add(after)) }); n > 0 {
			t.Errorf("after %v, the check decodes the ledger with %v allocations", after, n)
		}
	}
}
