package storage

import (
	"testing"

	"cartwheel/vclock"
)

// The writes x and y cross. One replica has dropped the marker of x, and the other still has that of y.
func TestLateCopyStaysIfItsMarkerRemovesTheSuccessor(t *testing.T) {
	memory := newRecentWrites(64)
	actors := vclock.NewActors(1)
	var now vclock.Time
	put := func(r vclock.Record, name byte) vclock.Record {
		now++
		return r.Put(vclock.Write{TakeLocal: true, RequestID: vclock.RequestID{name}, Value: []byte{name}, Time: now}, actors)
	}

	var busy vclock.Record
	putOnBusy := func(name byte) {
		before := busy.Object
		busy = put(busy, name)
		memory.recordReplaced(Key{}, before.Siblings, busy.Object)
	}

	oldest := put(vclock.Record{}, 'c')
	putOnBusy('x')
	for i := range byte(17) {
		putOnBusy(1 + i)
	}

	quiet := put(put(vclock.Record{}, 'y'), 'x')
	quiet, _ = quiet.Merge(oldest.Object)
	putOnBusy('y')

	merged, _ := busy.MergeOrMint(quiet.Object, actors)
	want, _ := merged.Object.Winner()
	got, _ := memory.withoutLateCopies(Key{}, busy.Object, quiet.Object, merged.Object).Winner()
	if got.RequestID == (vclock.RequestID{'c'}) {
		t.Errorf("only the oldest write is left, although a merge without the memory keeps %q", want.Value)
	}
}
