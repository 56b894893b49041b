package vclock

import (
	"testing"
	"time"
)

// concurrentWrites returns a record that has the writes as siblings. The last write is the newest.
func concurrentWrites(writes ...Write) Record {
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
		{"no expiry", []Write{until("a", 0)}, "a", "a"},
		{"a millisecond left", []Write{until("a", 101)}, "a", "a"},
		{"at the expiry time", []Write{until("a", 100)}, "", ""},
		{"the older one has expired", []Write{until("a", 50), until("b", 0)}, "b", "b"},
		{"the newer one has expired", []Write{until("a", 0), until("b", 50)}, "a", ""},
		{"concurrent with a tombstone", []Write{{Deleted: true}, until("a", 50)}, "", ""},
		{"a retry expires with the first attempt", []Write{until("a", 99), until("a", 101)}, "", ""},
		{"an expired retry hides no write in between", []Write{until("a", 99), until("b", 0), until("a", 101)}, "b", "b"},
	} {
		r := concurrentWrites(c.writes...)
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
		if !r.Object.Equal(concurrentWrites(c.writes...).Object) {
			t.Errorf("%s: At has modified the object", c.what)
		}
	}
}

// FuzzRecordLives compares the partial decoding of RecordLives with the full decoder.
func FuzzRecordLives(f *testing.F) {
	f.Add(fullRecord().Append(nil), int64(5), true)
	f.Add(concurrentWrites(Write{Expiry: 7}).Append(nil), int64(7), false)
	f.Fuzz(func(t *testing.T, b []byte, ms int64, lastWins bool) {
		now := time.UnixMilli(ms)
		live, err := RecordLives(b, now, func() bool { return lastWins })
		if r, decodeErr := DecodeRecord(b); decodeErr == nil && (err != nil || live != r.Object.Lives(now, lastWins)) {
			t.Errorf("%x at %d: %t, %v; the object is %v", b, ms, live, err, r.Object)
		}
	})
}
