package derived

import "testing"

func TestTrimHistory(t *testing.T) {
	const busy, quiet = 1, 2
	var h trimHistory
	expect := func(what string, bucket, after uint64, want bool) {
		t.Helper()
		if got := h.hasKept(bucket, after); got != want {
			t.Errorf("%s: got %t, want %t", what, got, want)
		}
	}
	expect("a log that this process has not written", quiet, 0, false)
	h.noteEnd(10, 20)
	h.noteEnd(20, 50)
	h.noteTrim(map[uint64]uint64{busy: 30}, 30)
	expect("a position that an earlier process may have trimmed", quiet, 9, false)
	expect("the last position of the earlier process", quiet, 10, true)
	expect("a position that a rollback has removed", quiet, 15, false)
	expect("a position of this process", quiet, 20, true)
	expect("a position before a trimmed entry", busy, 20, false)
	expect("the position of that entry", busy, 30, true)
	many := map[uint64]uint64{}
	for i := range uint64(maxTrimmedBuckets) {
		many[100+i] = 40
	}
	h.noteTrim(many, 40)
	expect("a position that a full history has forgotten", busy, 10, false)
	expect("another such position", busy, 20, false)
	expect("a later position", quiet, 40, true)
}
