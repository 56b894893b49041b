package vclock

import "testing"

func TestSameWrite(t *testing.T) {
	newWrite := func(change func(*Write)) Write {
		w := Write{RequestID: RequestID{1}, ContentType: "a/b", Meta: []Pair{{"n", "v"}}, Value: []byte("x")}
		change(&w)
		return w
	}
	o := Record{}.Put(newWrite(func(*Write) {}), NewActors(1)).Object
	replaced := Record{Object: o}.Put(Write{Context: o.Context(), Value: []byte("later")}, NewActors(2)).Object
	for name, test := range map[string]struct {
		change      func(*Write)
		contradicts bool
	}{
		"the same":              {func(*Write) {}, false},
		"another context, time": {func(w *Write) { w.Context, w.Time = o.Clock, 7 }, false},
		"another id":            {func(w *Write) { w.RequestID, w.Value = RequestID{2}, nil }, false},
		"no id":                 {func(w *Write) { w.RequestID, w.Value = RequestID{}, nil }, false},
		"value":                 {func(w *Write) { w.Value = []byte("y") }, true},
		"type":                  {func(w *Write) { w.ContentType = "a/c" }, true},
		"metadata":              {func(w *Write) { w.Meta = nil }, true},
		"a delete":              {func(w *Write) { w.Deleted = true }, true},
	} {
		w := newWrite(test.change)
		if got := o.Contradicts(&w); got != test.contradicts {
			t.Errorf("%s: contradicts %v", name, got)
		}
		if got := replaced.Contradicts(&w); got != test.contradicts {
			t.Errorf("%s: contradicts %v once the first one is replaced", name, got)
		}
		// As a sibling of the first write, the second is hidden only if it has the same id and
		// content.
		twice := Record{Object: o}.Put(w, NewActors(2)).Object
		if w.Context != nil || w.Deleted {
			continue
		}
		shown := 2
		if w.RequestID == (RequestID{1}) && !test.contradicts {
			shown = 1
		}
		if got := len(twice.Shown()); got != shown {
			t.Errorf("%s: %d values are shown, want %d", name, got, shown)
		}
	}
}

// A retry may be applied after a later write was acknowledged, so a duplicate must count with the
// time of its first attempt.
func TestLateDuplicateDoesNotWin(t *testing.T) {
	write := func(run uint64, at Time, value string, id byte) Object {
		return Record{}.Put(Write{RequestID: RequestID{id}, Time: at, Value: []byte(value)}, NewActors(run)).Object
	}
	newer := write(5, 20, "newer", 2)
	for _, runs := range [][2]uint64{{1, 9}, {9, 1}} {
		o, _ := Merge(write(runs[0], 10, "older", 1), write(runs[1], 30, "older", 1))
		first := o.Shown()
		if len(first) != 1 || first[0].Time != 10 {
			t.Errorf("%v is shown, want the first", first)
		}
		o, _ = Merge(o, newer)
		if s, ok := o.Winner(); !ok || string(s.Value) != "newer" {
			t.Errorf("%s of %d wins", s.Value, s.Time)
		}
	}
}
