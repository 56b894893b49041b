package vclock

import (
	"testing"
	"time"
)

// concurrent returns an object with these writes side by side. The last one is the newest.
func concurrent(writes ...Write) Record {
	var r Record
	for i, w := range writes {
		w.Time = Time(i + 1)
		r, _ = r.Merge(Record{}.Put(w, NewActors(uint64(i+1))).Object)
	}
	return r
}

func TestExpiredValuesAreNotShown(t *testing.T) {
	until := func(value string, expiry int64) Write {
		return Write{Value: []byte(value), Expiry: expiry, RequestID: RequestID{value[0]}}
	}
	now := time.UnixMilli(100)
	for _, c := range []struct {
		what          string
		writes        []Write
		shown, winner string
	}{
		{"no end", []Write{until("a", 0)}, "a", "a"},
		{"a millisecond left", []Write{until("a", 101)}, "a", "a"},
		{"the very instant", []Write{until("a", 100)}, "", ""},
		{"the older one has ended", []Write{until("a", 50), until("b", 0)}, "b", "b"},
		{"the newer one has ended", []Write{until("a", 0), until("b", 50)}, "a", ""},
		{"beside a tombstone", []Write{{Deleted: true}, until("a", 50)}, "", ""},
		{"a second try ends with the first", []Write{until("a", 99), until("a", 101)}, "", ""},
		{"and hides no write in between", []Write{until("a", 99), until("b", 0), until("a", 101)}, "b", "b"},
	} {
		r := concurrent(c.writes...)
		o, shown := r.Object.At(now), ""
		for _, s := range o.Shown() {
			shown += string(s.Value)
		}
		if winner, _ := o.Winner(); shown != c.shown || string(winner.Value) != c.winner {
			t.Errorf("%s: %q is shown and %q wins, want %q and %q", c.what, shown, winner.Value, c.shown, c.winner)
		}
		for lastWins, want := range map[bool]string{false: c.shown, true: c.winner} {
			listed, err := RecordLives(r.Append(nil), now, func() bool { return lastWins })
			if err != nil || listed != (want != "") || r.Object.Lives(now, lastWins) != listed {
				t.Errorf("%s, last write wins %t: listed %t, %v; a read finds %q", c.what, lastWins, listed, err, want)
			}
		}
		if !r.Object.Equal(concurrent(c.writes...).Object) {
			t.Errorf("%s: to show the object has changed it", c.what)
		}
	}
}

// FuzzRecordLives: the short way agrees with the whole decoder.
func FuzzRecordLives(f *testing.F) {
	f.Add(fullRecord().Append(nil), int64(5), true)
	f.Add(concurrent(Write{Expiry: 7}).Append(nil), int64(7), false)
	f.Fuzz(func(t *testing.T, b []byte, ms int64, lastWins bool) {
		now := time.UnixMilli(ms)
		live, err := RecordLives(b, now, func() bool { return lastWins })
		if r, whole := DecodeRecord(b); whole == nil && (err != nil || live != r.Object.Lives(now, lastWins)) {
			t.Errorf("%x at %d: %t, %v; the object is %v", b, ms, live, err, r.Object)
		}
	})
}
