package sim

import (
	"testing"

	"cartwheel/storage"
	"cartwheel/vclock"
)

func TestDotLogFindsReusedDots(t *testing.T) {
	for name, test := range map[string]struct {
		key        string
		write      vclock.Write
		violations int
	}{
		"a replica":       {"k", vclock.Write{}, 0},
		"another key":     {"other", vclock.Write{Time: 1}, 0},
		"another time":    {"k", vclock.Write{Time: 1}, 1},
		"another request": {"k", vclock.Write{RequestID: vclock.RequestID{1}}, 1},
	} {
		violations := 0
		l := newDotLog(func(string, ...any) { violations++ })
		commitFirstDot := func(key string, w vclock.Write) {
			record := vclock.Record{}.Put(w, vclock.NewActors(7))
			l.check(storage.Change{Key: storage.Key{Name: key}}, vclock.Object{}, record.Object)
		}

		commitFirstDot("k", vclock.Write{})
		commitFirstDot(test.key, test.write)
		if violations != test.violations {
			t.Errorf("%s causes %d violations, want %d", name, violations, test.violations)
		}
	}
}
