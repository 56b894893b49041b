package crdt

import (
	"testing"
	"time"

	"cartwheel/vclock"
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

func TestOperationSetsOrClearsTheExpiry(t *testing.T) {
	r := newReplica(t, Counter, 1)
	r.apply(`1`, withExpiry(time.Hour))
	r.apply(`1`, withExpiry(time.Minute))
	r.wantExpiry(time.Minute)
	r.at(time.Minute - time.Millisecond).wantValue(`2`)
	r.at(time.Minute).wantValue(missing)
	r.apply(`5`, withExpiry(time.Hour))
	r.apply(`5`, withoutExpiry)
	r.apply(`0`)
	r.wantExpiry(0)
	r.at(1000 * time.Hour).wantValue(`10`)
}

func TestEntriesReturnFromAReplicaThatHasClearedTheExpiry(t *testing.T) {
	a, b, _ := newReplicas(t, Set)
	a.apply(`{"add":"old"}`, withExpiry(time.Minute))
	b.merge(a)
	b.apply(`{"add":"concurrent"}`, withoutExpiry)
	a.at(time.Hour).apply(`{"add":"new"}`)
	a.merge(b)
	a.wantValue(`["concurrent","new","old"]`)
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
			a.at(25*time.Second).apply(`0`, withoutExpiry)
			a.at(time.Hour).wantValue(c.want)
		})
	}
}

func TestOperationWithoutAnExpiryKeepsIt(t *testing.T) {
	r := newReplica(t, Set, 1)
	r.apply(`{"add_all":["a","b"]}`, withExpiry(time.Minute))
	r.apply(`{"remove":"a"}`)
	r.apply(`{"add":"c"}`)
	r.wantExpiry(time.Minute)

	// A new value inherits nothing from an expired or a deleted one.
	r.at(time.Minute).apply(`{"add":"d"}`)
	r.wantExpiry(0)
	r.apply(`{"add":"e"}`, withExpiry(time.Hour))
	r.apply(deleteKey)
	r.apply(`{"add":"f"}`)
	r.wantExpiry(0)
}

// In each case, a has the expiry time, and b has missed it or has ended it.
func TestExpiryOfConcurrentSiblings(t *testing.T) {
	inAMinute := withExpiry(time.Minute)
	for name, tc := range map[string]struct {
		history func(a, b *testReplica)
		want    time.Duration
	}{
		"b has no copy": {func(a, b *testReplica) {
			a.apply(`1`, inAMinute)
			b.apply(`10`)
			b.fillLedger()
		}, time.Minute},
		"b has a stale copy": {func(a, b *testReplica) {
			a.apply(`1`)
			b.merge(a)
			a.apply(`0`, inAMinute)
			b.apply(`10`)
		}, time.Minute},
		"b has a stale copy and a full ledger": {func(a, b *testReplica) {
			a.apply(`1`)
			b.merge(a)
			a.apply(`0`, inAMinute)
			b.apply(`10`)
			b.fillLedger()
		}, time.Minute},
		"b has only seen an earlier delete": {func(a, b *testReplica) {
			a.apply(`100`)
			a.apply(deleteKey)
			b.merge(a)
			a.apply(`1`, inAMinute)
			b.apply(`10`)
		}, time.Minute},
		"b has cleared it": {func(a, b *testReplica) {
			a.apply(`1`, inAMinute)
			b.apply(`10`, withoutExpiry)
			b.apply(`0`)
		}, 0},
		"b has deleted the value": {func(a, b *testReplica) {
			a.apply(`100`, inAMinute)
			b.merge(a)
			a.apply(`1`)
			b.apply(deleteKey)
			b.apply(`10`)
		}, 0},
		"b has deleted the value long ago": {func(a, b *testReplica) {
			a.apply(`100`, inAMinute)
			b.merge(a)
			a.apply(`1`)
			b.apply(deleteKey)
			b.apply(`10`)
			b.fillLedger()
		}, 0},
	} {
		forBothOrders(t, name, Counter, func(a, b, reader *testReplica) {
			tc.history(a, b)

			// A coordinator merges the objects without storing them.
			reader.now = a.now
			reader.record.Object, _ = vclock.Merge(a.record.Object, b.record.Object)
			a.merge(b)
			for _, r := range []*testReplica{reader, a} {
				r.wantValue(`11`)
				r.wantExpiry(tc.want)
			}

			b.merge(a)
			if isListed := b.record.Object.Lives(b.at(time.Hour).now, false); isListed != (tc.want == 0) || isListed != b.read().Exists() {
				b.t.Errorf("after an hour, the value is %s, and its key is listed: %t", jsonOf(b.read()), isListed)
			}
		})
	}
}

// In each case, the 100 of a expires after a minute, and b updates the key without having seen it. They merge after an hour.
func TestOnlyARenewalBringsExpiredContentBack(t *testing.T) {
	inADay := withExpiry(24 * time.Hour)
	for name, tc := range map[string]struct {
		history func(b *testReplica)
		want    string
	}{
		"no time":                {func(b *testReplica) { b.apply(`1`) }, `1`},
		"no time, and later too": {func(b *testReplica) { b.apply(`1`); b.at(time.Minute).apply(`0`) }, `1`},
		"a time too late":        {func(b *testReplica) { b.apply(`1`); b.at(time.Minute).apply(`0`, inADay) }, `1`},
		"cleared too late":       {func(b *testReplica) { b.apply(`1`); b.at(time.Minute).apply(`0`, withoutExpiry) }, `1`},
		"a time from a new value": {func(b *testReplica) {
			b.apply(`1`)
			restarted := newReplica(b.t, Counter, 9).at(time.Minute)
			restarted.apply(`0`, inADay)
			b.at(time.Minute).merge(restarted)
		}, `1`},
		"renewed":           {func(b *testReplica) { b.apply(`1`); b.at(time.Second).apply(`0`, inADay) }, `101`},
		"renewed, and kept": {func(b *testReplica) { b.apply(`1`, inADay); b.at(time.Minute).apply(`0`) }, `101`},
		"cleared":           {func(b *testReplica) { b.apply(`1`, withoutExpiry) }, `101`},
		"cleared by 0.14":   {func(b *testReplica) { b.apply(`1`); b.storeAsEarlierRelease() }, `101`},
		"renewed beside a delete": {func(b *testReplica) {
			b.apply(`1`, inADay)
			deleter := newReplica(b.t, Counter, 9).at(time.Second)
			deleter.apply(deleteKey)
			deleter.apply(`0`)
			b.at(time.Minute).merge(deleter)
			b.apply(`0`)
		}, `101`},
	} {
		for next, change := range map[string]option{"no time": func(*Update) {}, "a time": inADay, "never": withoutExpiry} {
			forBothOrders(t, name+", then "+next, Counter, func(a, b, _ *testReplica) {
				a.apply(`100`, withExpiry(time.Minute))
				tc.history(b)
				expired := a.record.Object
				wantMerged(a.at(time.Hour), b.at(time.Hour), tc.want)

				// The survey of a rules out no renewal, and that of b does.
				b.reach = AllOperations
				for _, r := range []*testReplica{a, b} {
					r.apply(`0`, change)
					r.mergeObject(expired)
					r.wantValue(tc.want)
				}
				wantMerged(a, b, tc.want)
			})
		}
	}
}

// storeAsEarlierRelease rewrites the only sibling as version 0.14 would have stored it.
func (r *testReplica) storeAsEarlierRelease() {
	s := r.state()
	s.since = 0
	r.record.Object.Siblings[0].Value = s.encode()
}

func TestExpiryDoesNotUndoARemoval(t *testing.T) {
	a, b, _ := newReplicas(t, Set)
	a.apply(`{"add":"removed"}`)
	b.merge(a)
	a.apply(`{"remove":"removed","add":"expired"}`, withExpiry(time.Minute))
	b.apply(`{"add":"uninformed"}`)
	wantMerged(a.at(time.Hour), b.at(time.Hour), `["uninformed"]`)

	a, b, _ = newReplicas(t, Map)
	b.apply(incrementBy(100))
	a.merge(b)
	a.apply(`{"remove":"n_counter"}`, withExpiry(time.Minute))
	b.apply(incrementBy(1))
	wantMerged(a.at(time.Hour), b.at(time.Hour), `{"n_counter":1}`)
}

func TestTombstoneDoesNotKeepSiblingsFromSharingAnExpiry(t *testing.T) {
	a, b, c := newReplicas(t, Counter)
	c.apply(`100`)
	c.apply(deleteKey)
	a.apply(`1`, withExpiry(time.Minute))
	b.apply(`10`)

	a.merge(c)
	a.merge(b)
	a.wantExpiry(time.Minute)
	if a.record.Object.Lives(a.at(time.Minute).now, false) {
		t.Error("the key outlives its value")
	}
}

// A replica that still serves the expired sibling may renew it, and a join would count its entries as removed.
func TestSettlingKeepsAnExpiredSibling(t *testing.T) {
	a, b, c := newReplicas(t, Counter)
	a.apply(`1`, withExpiry(time.Minute))
	b.at(2*time.Minute).apply(`10`, withExpiry(time.Hour))
	c.at(2 * time.Minute).apply(`100`)

	b.merge(a)
	b.merge(c)
	b.wantSiblings(2)

	a.apply(`1000`, withExpiry(time.Hour))
	b.merge(a)
	b.wantValue(`1111`)
}

func TestMergeOfAValueThatDoesNotExpireWritesNothing(t *testing.T) {
	a, b, _ := newReplicas(t, Counter)
	a.apply(`1`, withoutExpiry)
	b.apply(`10`)

	want := a.clock().Join(b.clock())
	if a.merge(b); !a.clock().Equal(want) {
		t.Errorf("the clock is %v, want %v", a.clock(), want)
	}
}

func TestSettlingKeepsPlainValues(t *testing.T) {
	a, b, c := newReplicas(t, Counter)
	a.apply(`1`, withExpiry(time.Minute))
	c.put(vclock.Write{ContentType: Counter.ContentType(), Value: a.read().Encode()})
	b.put(vclock.Write{Value: []byte("text")})

	for _, plain := range []*testReplica{b, c} {
		plain.merge(a)
		if n := len(plain.record.Object.Siblings); n != 2 {
			t.Errorf("%d siblings remain", n)
		}
	}
}

func TestDeleteDoesNotExtendAValue(t *testing.T) {
	a, b, _ := newReplicas(t, Counter)
	a.apply(`1`, withExpiry(time.Minute))
	read := withContext(a.clock())
	b.merge(a)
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

func TestPartitionMayOutlastTheTTL(t *testing.T) {
	a, b, _ := newReplicas(t, Set)
	a.apply(`{"add":"removed"}`, withExpiry(time.Minute))
	b.merge(a)
	a.at(10*time.Second).apply(`{"remove":"removed","add":"a"}`, withExpiry(70*time.Second))
	b.at(50*time.Second).apply(`{"add":"b"}`, withExpiry(110*time.Second))
	b.at(100*time.Second).apply(`{"add":"b"}`, withExpiry(160*time.Second))
	b.merge(a)
	b.wantValue(`["a","b"]`)
}

// A replica that drops an expired sibling although a renewal exists, as an unacknowledged one may, keeps an older version
// of its share, but has a clock that covers the newer version. Each state then seems to have removed the other state's version.
func TestShareSurvivesIfTwoStatesCoverEachOthersVersion(t *testing.T) {
	a, b, c := newReplicas(t, Counter)
	a.apply(`1000`, withExpiry(time.Minute))
	b.merge(a)
	a.at(10*time.Second).apply(`100`, withExpiry(70*time.Second))
	c.merge(a)
	c.at(60*time.Second).apply(`10`, withExpiry(time.Hour))
	b.at(50*time.Second).apply(`1`, withExpiry(110*time.Second))
	b.at(100*time.Second).apply(`1`, withExpiry(160*time.Second))
	b.record.Object.Clock = b.clock().Join(a.clock())
	b.apply(`1`, withExpiry(160*time.Second))
	b.wantValue(`1003`)
	b.merge(c)
	b.wantValue(`1113`)
}

func TestOperationOnAValueThatDoesNotExpireNeedsNoRead(t *testing.T) {
	plain, cleared, _ := newReplicas(t, Counter)
	plain.apply(`1`)
	cleared.apply(`1`, withoutExpiry)

	for _, r := range []*testReplica{plain, cleared} {
		if newUpdate(t, Counter, `1`).ShouldReadFirst(r.record.Object) {
			t.Errorf("an increment of %+v reads first", r.record.Object)
		}
	}
}

// Each replica settles the same two siblings under a dot of its own.
func TestSettledReplicasConvergeWithoutFurtherDots(t *testing.T) {
	a, b, c := newReplicas(t, Counter)
	a.apply(`1`, withExpiry(time.Minute))
	b.apply(`10`)
	read := a.clock().Join(b.clock())

	c.merge(a)
	c.merge(b)
	a.merge(b)
	settled := a.clock().Join(c.clock())
	for _, pair := range [][2]*testReplica{{a, c}, {b, a}, {c, b}, {a, c}} {
		pair[0].merge(pair[1])
		pair[0].wantValue(`11`)
		pair[0].wantExpiry(time.Minute)
		if !pair[0].record.Object.Equal(a.record.Object) || !pair[0].clock().Equal(settled) {
			t.Errorf("the clock is %v, want %v", pair[0].clock(), settled)
		}
	}

	// A context from before the settling still removes exactly what it covers.
	a.apply(`100`)
	b.apply(deleteKey, withContext(read))
	a.apply(deleteKey, withContext(read))
	b.merge(a)
	b.wantValue(`100`)
}

func TestTombstoneBesideAnExpiringValueNeedsNoSettling(t *testing.T) {
	a, b, _ := newReplicas(t, Counter)
	a.apply(`1`, withExpiry(time.Minute))
	b.apply(`10`)
	b.apply(deleteKey)

	want := a.clock().Join(b.clock())
	if a.merge(b); !a.clock().Equal(want) {
		t.Errorf("the clock is %v, want %v", a.clock(), want)
	}
}

func TestPlainTombstoneDoesNotKeepAValueFromExpiring(t *testing.T) {
	a, b, c := newReplicas(t, Counter)
	a.apply(`1`, withExpiry(time.Minute))
	b.apply(`10`)
	c.put(vclock.Write{Deleted: true})

	a.merge(c)
	a.merge(b)
	a.at(time.Minute).wantValue(missing)
}
