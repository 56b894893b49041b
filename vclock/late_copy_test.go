package vclock

import (
	"slices"
	"testing"
)

// concurrentValues returns an object with a sibling for each time. The time also serves as its request id.
func concurrentValues(run uint64, times ...Time) Object {
	actors := NewActors(run)
	var r Record
	for _, at := range times {
		r = r.Put(Write{RequestID: RequestID{byte(at)}, Time: at}, actors)
	}
	return r.Object
}

func TestWithoutLateCopies(t *testing.T) {
	const copyTime = 20
	incoming := concurrentValues(2, copyTime)

	for _, c := range []struct {
		rule      string
		replaced  Time
		local     []Time
		isDropped bool
	}{
		{"the first attempt arrives late", 25, []Time{30}, true},
		{"the retry arrives late", 10, []Time{30}, true},
		{"an older value cannot be the successor", 10, []Time{9, 10, 30}, true},
		{"the replica remembers nothing", 0, []Time{30}, false},
		{"the value was rescued", copyTime, []Time{30}, false},
		{"the copy is the newest value", 25, []Time{15}, false},
		{"the copy may have replaced the successor", 10, []Time{11, 30}, false},
		{"the replica has the write again", 25, []Time{copyTime, 30}, false},
	} {
		local := concurrentValues(1, c.local...)
		merged, _ := Merge(local, incoming)
		got := local.WithoutLateCopies(incoming, merged, func(Sibling) Time { return c.replaced })

		want, _ := Merge(local, incoming)
		if !merged.Equal(want) {
			t.Errorf("%s: the argument was modified", c.rule)
		}
		if c.isDropped {
			want.Siblings = local.Siblings
		}
		if !got.Equal(want) {
			t.Errorf("%s: got %v, want %v", c.rule, got, want)
		}
	}
}

// Two nodes can give their writes the same time, which then says nothing about their order.
func TestLateCopyStaysWithAValueOfTheSameTime(t *testing.T) {
	for replaced, times := range map[Time][]Time{10: {20, 30}, 25: {20}} {
		local := concurrentValues(1, times...)
		local.Siblings[0].RequestID = RequestID{1}
		incoming := concurrentValues(2, 20)
		merged, _ := Merge(local, incoming)

		if got := local.WithoutLateCopies(incoming, merged, func(Sibling) Time { return replaced }); !got.Equal(merged) {
			t.Errorf("with the times %v, the result is %v", times, got)
		}
	}
}

func TestLateCopyStaysAsTheOnlyValue(t *testing.T) {
	local := concurrentValues(1, 30)
	incoming := concurrentValues(2, 20)
	incoming.Clock = incoming.Clock.Join(local.Clock)
	merged, _ := Merge(local, incoming)

	if got := local.WithoutLateCopies(incoming, merged, func(Sibling) Time { return 25 }); !got.Equal(incoming) {
		t.Errorf("got %v, want %v", got, incoming)
	}
}

func TestMayFindLateCopy(t *testing.T) {
	overwritten := func(times int) Object {
		actors := NewActors(1)
		var r Record
		for i := range times + 1 {
			r = r.Put(Write{TakeLocal: true, RequestID: RequestID{1, byte(i)}, Time: 30}, actors)
		}
		return r.Object
	}
	busy := overwritten(maxMarkedWrites)

	late := concurrentValues(2, 20)
	withoutID := Object{Clock: late.Clock, Siblings: slices.Clone(late.Siblings)}
	withoutID.Siblings[0].RequestID = RequestID{}
	hasSeen := Object{Clock: busy.Clock.Join(late.Clock), Siblings: busy.Siblings}

	for _, c := range []struct {
		rule           string
		replica, other Object
		before         Time
		want           bool
	}{
		{"a busy key lacks an old value", busy, late, 21, true},
		{"the value may be in flight", busy, late, 20, false},
		{"the key has dropped no marker", overwritten(maxMarkedWrites - 1), late, 21, false},
		{"the value has no id", busy, withoutID, 21, false},
		{"the replica has seen the value", hasSeen, late, 21, false},
		{"the replica is merely stale", busy, concurrentValues(2, 40), 50, false},
	} {
		if got := c.replica.MayFindLateCopy(c.other, c.before); got != c.want {
			t.Errorf("%s: got %t", c.rule, got)
		}
	}
}

func TestOrdinarySiblingsAreNotCopied(t *testing.T) {
	local := concurrentValues(1, 30)
	incoming := concurrentValues(2, 20)
	merged, _ := Merge(local, incoming)

	got := local.WithoutLateCopies(incoming, merged, func(Sibling) Time { return 0 })
	if &got.Siblings[0] != &merged.Siblings[0] {
		t.Error("the siblings were copied")
	}
}

func TestLateCopyStaysIfRetriesHaveCrossed(t *testing.T) {
	local := concurrentValues(1, 30)
	anotherCopy := concurrentValues(3, 30)

	for hasCrossed, replaced := range map[bool]Object{false: local, true: anotherCopy} {
		incoming := concurrentValues(2, 20, 40)
		incoming.Clock = incoming.Clock.Join(replaced.Context())
		merged, _ := Merge(local, incoming)

		got := local.WithoutLateCopies(incoming, merged, func(Sibling) Time { return 10 })
		if stays := got.HasRequest(RequestID{20}); stays != hasCrossed {
			t.Errorf("with hasCrossed=%t, the result is %v", hasCrossed, got)
		}
	}
}
