package vclock

import (
	"slices"
	"testing"
	"time"
)

func TestContextReplacesAnAttemptWithAnotherDot(t *testing.T) {
	w := Write{RequestID: RequestID{1}, Value: []byte("milk")}
	read := Record{}.Put(w, NewActors(1)).Object
	other := Record{}.Put(w, NewActors(2))

	for _, unmarked := range []bool{false, true} {
		next := Write{Context: read.Context(), Unmarked: unmarked, Value: []byte("eggs")}
		wantOnly(t, other.Put(next, NewActors(3)).Object, "eggs")
	}
	wantOnly(t, other.Put(w.Repeated(), NewActors(3)).Object, "milk")
}

func TestObjectKnowsWhatBecameOfARequest(t *testing.T) {
	id := RequestID{15: 1}.Lasting()
	first := Write{RequestID: id}

	type facts struct{ replaced, retried, brief bool }
	for name, tc := range map[string]struct {
		writes []Write
		want   facts
	}{
		"a first attempt":    {[]Write{first}, facts{}},
		"a retry":            {[]Write{first.Repeated()}, facts{retried: true}},
		"a replaced attempt": {[]Write{first, {TakeLocal: true}}, facts{replaced: true}},
		"a replaced retry":   {[]Write{first.Retried(), {TakeLocal: true}}, facts{replaced: true, retried: true}},
		"a brief request":    {[]Write{{RequestID: id, Context: id.BriefContext()}}, facts{brief: true}},
	} {
		var r Record
		ids := NewActors(1)
		for _, w := range tc.writes {
			r = r.Put(w, ids)
		}

		if got := (facts{r.Object.Replaced(id), r.Object.WasRetried(id), r.Object.IsBrief(id)}); got != tc.want {
			t.Errorf("%s: got %+v, want %+v", name, got, tc.want)
		}
	}
}

func TestNewRequestIDsAreDistinctAndNoIdempotencyKeys(t *testing.T) {
	a := NewRequestID()
	b := NewRequestID()

	if [8]byte(a[:8]) == [8]byte(b[:8]) || [8]byte(a[8:]) == [8]byte(b[8:]) {
		t.Errorf("%x and %x share a half", a, b)
	}
	if a.IsLasting() || !a.Lasting().IsLasting() {
		t.Errorf("%x must be an idempotency key only as %x", a, a.Lasting())
	}
}

// The counter of a busy actor can have the same bits as the time of a marker that is not stored yet.
func TestMarkersLeaveTheCountersOfActorsAlone(t *testing.T) {
	busy := Dot{actor(1), markUnstored + 5}
	r := Record{Object: Object{Clock: Clock{busy}}}
	r = r.Put(Write{RequestID: RequestID{1}}.Repeated(), NewActors(2))

	if got := r.Object.Clock.Get(busy.Actor); got != busy.Counter {
		t.Errorf("the counter went from %d to %d, and covers writes that do not exist yet", busy.Counter, got)
	}
}

func TestClockDescendsAContextWithMoreMarkers(t *testing.T) {
	o := concurrentWrites(Write{RequestID: RequestID{1}}).Object
	if !o.Clock.Descends(o.Context()) {
		t.Error("the object seems older than its own context")
	}
}

func TestObjectWithoutSiblingsStillReplacesValues(t *testing.T) {
	stale := put(Record{}, NewActors(1), nil, "replaced").Object
	empty := Object{Clock: stale.Clock}

	for _, pair := range [][2]Object{{stale, empty}, {empty, stale}} {
		read, _ := MergeOrLater(pair[0], pair[1])
		stored, _ := Record{Object: pair[0]}.MergeOrMint(pair[1], NewActors(2))
		if !read.Equal(empty) || !stored.Object.Equal(empty) {
			t.Errorf("a read has %+v, and a replica has %+v", read, stored.Object)
		}
	}

	if empty.Missing() || empty.Equal(Object{}) || empty.Lives(time.UnixMilli(1), true) {
		t.Error("the object must exist, but have no live value")
	}
	if session := empty.AdvanceSession(nil, false); !session.Equal(empty.Clock) {
		t.Errorf("a session that has read the object has %v", session)
	}
}

func TestConcurrentValuesAreNoMutualOverwrite(t *testing.T) {
	a := put(Record{}, NewActors(1), nil, "a")
	b := put(Record{}, NewActors(2), nil, "b")

	read, _ := MergeOrLater(a.Object, b.Object)
	stored, _ := a.MergeOrMint(b.Object, NewActors(3))
	if values(read) != "a,b" || !stored.Object.Equal(read) {
		t.Errorf("a read has %q, and a replica has %q", values(read), values(stored.Object))
	}
}

// A replica stores the result only if it is reported as changed.
func TestMutualOverwriteIsReportedAsAChange(t *testing.T) {
	a := lwwHistory(NewActors(1), 3, "XY")[1]
	b := lwwHistory(NewActors(2), 1, "YX")[1]

	if _, changed := MergeOrLater(a.Object, b.Object); !changed {
		t.Error("MergeOrLater reports no change")
	}
	if _, changed := a.MergeOrMint(b.Object, NewActors(3)); !changed {
		t.Error("MergeOrMint reports no change")
	}
}

func TestNewWriteIsLaterThanEverySibling(t *testing.T) {
	o := Object{Siblings: []Sibling{{Time: 50}, {Time: 90, Deleted: true}, {Time: 70}}}
	behind := HybridClock{Wall: func() time.Time { return time.UnixMilli(0) }}

	if got := behind.Now(o.LatestTime()); got != 91 {
		t.Errorf("the write has the time %d, want 91", got)
	}
}

func TestOnlyTombstonesAndExpiredValuesAreDroppedAsHidden(t *testing.T) {
	until := func(id byte, value string, expiry int64) Write {
		return Write{RequestID: RequestID{id}, Value: []byte(value), Expiry: expiry}
	}

	for name, tc := range map[string]struct {
		writes  []Write
		expires bool
		kept    string
	}{
		"a tombstone":                     {[]Write{{Deleted: true}, until(1, "a", 0)}, false, "a"},
		"the last sibling has expired":    {[]Write{until(1, "a", 0), until(2, "b", 100)}, true, "a"},
		"another request with that value": {[]Write{until(1, "a", 100), until(2, "a", 101)}, true, "a"},
		"an attempt without an expiry":    {[]Write{until(1, "a", 0), until(1, "a", 101)}, true, "a,a"},
		"an attempt has just expired":     {[]Write{until(1, "a", 100), until(1, "a", 101)}, true, ""},
	} {
		o := concurrentWrites(tc.writes...).Object
		got := o.WithoutHidden(time.UnixMilli(100))

		if values(got) != tc.kept || !got.Clock.Equal(o.Clock) || o.Expires() != tc.expires {
			t.Errorf("%s: %q is kept with the clock %v, and Expires is %t", name, values(got), got.Clock, o.Expires())
		}
		if !o.Equal(concurrentWrites(tc.writes...).Object) {
			t.Errorf("%s: the shared object was modified", name)
		}
	}
}

// Replicas with equal digests are never repaired.
func TestDigestCoversEveryPartOfEveryDot(t *testing.T) {
	clock := Clock{{actor(1), 2}}
	seen := map[uint64]Object{}

	for _, o := range []Object{
		{Clock: clock},
		{Clock: Clock{{actor(1), 3}}},
		{Clock: Clock{{actor(2), 2}}},
		{Clock: Clock{{Actor{1, 2}, 2}}},
		{Clock: clock.Join(Clock{{Actor{5, markEpoch}, 1}})},
		{Clock: clock, Siblings: []Sibling{{Dot: Dot{actor(1), 1}}}},
		{Clock: clock, Siblings: []Sibling{{Dot: Dot{actor(1), 2}}}},
		{Clock: clock, Siblings: []Sibling{{Dot: Dot{actor(1), 2}, Deleted: true}, {Dot: Dot{actor(1), 2}}}},
	} {
		if other, ok := seen[o.Digest()]; ok {
			t.Errorf("%+v and %+v have one digest", o, other)
		}
		seen[o.Digest()] = o
	}
}

func TestStubCannotStandForSeveralSiblings(t *testing.T) {
	if fullRecord().Object.CanBeStub() {
		t.Error("a stub would hide all siblings but the first")
	}
}

// Markers are stored, so a node with another formula would not recognize a retry after an upgrade.
func TestMarkerOfARequestIsFixed(t *testing.T) {
	w := Write{RequestID: RequestID{1}, ContentType: "a/b", Meta: []Pair{{"n", "v"}}, Value: []byte("milk")}

	want := Clock{{Actor{0x392209f14dea4c24, 1 << 48}, 0xc0000000001b208c}}
	if got := w.Retried().Context; !got.Equal(want) {
		t.Errorf("the marker is %x, want %x", got, want)
	}
}

func TestJoinKeepsTheMarkersOfAnOlderClock(t *testing.T) {
	id := RequestID{1}
	older := concurrentWrites(Write{RequestID: id}).Object.Context()
	newer := Clock{{actor(1), 2}}

	if !older.Join(newer).hasMarker(id) || !newer.Join(older).hasMarker(id) {
		t.Error("the join has forgotten the request")
	}
}

// All nodes must choose the same winner, including those that run an older version.
func TestEqualTimesHaveAFixedWinner(t *testing.T) {
	a := lwwHistory(NewActors(1), 1, "XY")
	b := lwwHistory(NewActors(2), 1, "YX")

	if winner, _ := merged(a[0].Object, b[0].Object).Winner(); winner.Dot.Actor != actor(2) {
		t.Errorf("%v wins, want the higher dot", winner.Dot)
	}

	// A mutual overwrite gives its winner a new dot, so the higher request id wins.
	read, _ := MergeOrLater(a[1].Object, b[1].Object)
	wantOnly(t, read, "Y")
}

func TestSharedArgumentsAreNotModified(t *testing.T) {
	retry := Write{RequestID: RequestID{1}}.Repeated()
	context := slices.Clone(retry.Context)
	Record{}.Put(retry, NewActors(1))
	if !retry.Context.Equal(context) {
		t.Error("Put has modified the context")
	}

	both := concurrentWrites(Write{Value: []byte("a")}, Write{Value: []byte("b")}).Object
	seen := slices.Clone(both.Clock)
	both.AdvanceSession(seen, false)
	if !seen.Equal(both.Clock) {
		t.Error("AdvanceSession has modified the session")
	}

	MergeOrLater(Object{both.Clock, both.Siblings[:1]}, Object{both.Clock, both.Siblings[1:]})
	if values(both) != "a,b" {
		t.Error("MergeOrLater has modified the siblings")
	}
}
