package crdt

import (
	"testing"
	"time"
)

func (r *testReplica) at(after time.Duration) *testReplica {
	r.now = startTime.Add(after)
	return r
}

func (r *testReplica) wantExpiry(after time.Duration) {
	r.t.Helper()
	want := startTime.Add(after).UnixMilli()
	if after == 0 {
		want = 0
	}
	if got := r.read().Expiry; got != want {
		r.t.Errorf("the expiry is %d, want %d", got, want)
	}
}

func TestEachOperationSetsTheExpiry(t *testing.T) {
	r := newReplica(t, Counter, 1)
	r.apply(`1`, withExpiry(time.Hour))
	r.apply(`1`, withExpiry(time.Minute))
	r.wantExpiry(time.Minute)
	r.at(time.Minute - time.Millisecond).wantValue(`2`)
	r.at(time.Minute).wantValue(missing)
	r.apply(`5`, withExpiry(time.Hour))
	r.apply(`5`)
	r.wantExpiry(0)
	r.at(1000 * time.Hour).wantValue(`10`)
}

func TestExpiredEntriesDoNotReturnFromAnotherReplica(t *testing.T) {
	a, b, _ := newReplicas(t, Set)
	a.apply(`{"add":"old"}`, withExpiry(time.Minute))
	b.merge(a)
	b.apply(`{"add":"concurrent"}`)
	a.at(time.Hour).apply(`{"add":"new"}`)
	a.merge(b)
	a.wantValue(`["concurrent","new"]`)
}

func TestOperationExtendsConcurrentSiblings(t *testing.T) {
	for name, c := range map[string]struct {
		written time.Duration // of the second sibling; the first one expires after 10 seconds
		want    string
	}{
		"written before the expiry": {10*time.Second - time.Millisecond, `111`},
		"written at the expiry":     {10 * time.Second, `110`},
	} {
		t.Run(name, func(t *testing.T) {
			a, b, last := newReplicas(t, Counter)
			a.apply(`1`, withExpiry(10*time.Second))
			b.at(c.written).apply(`10`, withExpiry(20*time.Second))
			last.at(15*time.Second).apply(`100`, withExpiry(30*time.Second))
			a.merge(b)
			a.merge(last)
			a.at(25 * time.Second).wantValue(c.want)
			a.wantExpiry(30 * time.Second)
			a.at(30 * time.Second).wantValue(missing)
			a.at(25 * time.Second).apply(`0`)
			a.at(time.Hour).wantValue(c.want)
		})
	}
}

func TestConcurrentSiblingWithoutExpiryKeepsTheValue(t *testing.T) {
	a, b, _ := newReplicas(t, Counter)
	a.apply(`1`, withExpiry(time.Second))
	b.apply(`10`)
	a.merge(b)
	a.at(time.Hour).wantValue(`11`)
	a.wantExpiry(0)
}

func TestDeleteDoesNotExtendAValue(t *testing.T) {
	a, b, _ := newReplicas(t, Counter)
	a.apply(`1`, withExpiry(time.Minute))
	read := withContext(a.clock())
	a.apply(`10`, withExpiry(time.Minute))
	b.apply(deleteKey, read) // This leaves a tombstone beside the value.
	b.merge(a)
	a.apply(deleteKey, read, withExpiry(time.Hour)) // This rewrites the rest of the value.
	for _, r := range []*testReplica{a, b} {
		r.wantValue(`10`)
		r.wantExpiry(time.Minute)
		r.at(time.Minute).wantValue(missing)
	}
}

// Only the latest operation of each side of a network partition decides whether the other side's value is extended.
func TestExpiredSideOfAPartitionIsForgotten(t *testing.T) {
	a, b, _ := newReplicas(t, Set)
	a.apply(`{"add":"removed"}`, withExpiry(time.Minute))
	b.merge(a)
	a.at(10*time.Second).apply(`{"remove":"removed","add":"a"}`, withExpiry(70*time.Second))
	b.at(50*time.Second).apply(`{"add":"b"}`, withExpiry(110*time.Second))
	b.at(100*time.Second).apply(`{"add":"b"}`, withExpiry(160*time.Second))
	b.merge(a)
	b.wantValue(`["b","removed"]`)
}

// A replica that drops an expired sibling keeps an older version of its share, but has a clock that covers the newer
// version. Each state then seems to have removed the other state's version.
func TestShareSurvivesIfTwoStatesCoverEachOthersVersion(t *testing.T) {
	a, b, c := newReplicas(t, Counter)
	a.apply(`1000`, withExpiry(time.Minute))
	b.merge(a)
	a.at(10*time.Second).apply(`100`, withExpiry(70*time.Second))
	c.merge(a)
	c.at(60*time.Second).apply(`10`, withExpiry(time.Hour))
	b.at(50*time.Second).apply(`1`, withExpiry(110*time.Second))
	b.at(100*time.Second).apply(`1`, withExpiry(160*time.Second))
	b.merge(a)
	b.apply(`1`, withExpiry(160*time.Second))
	b.wantValue(`1003`)
	b.merge(c)
	b.wantValue(`1113`)
}
