package vclock

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

// sessionDots returns a clock from pairs of a run and a counter.
func sessionDots(pairs ...uint64) (c Clock) {
	for pair := range slices.Chunk(pairs, 2) {
		c = append(c, Dot{Actor{Run: pair[0], Epoch: 1}, pair[1]})
	}
	return c
}

func TestDecodeSession(t *testing.T) {
	const bind = 7
	a, b := EncodeSession(sessionDots(1, 2), bind), EncodeSession(sessionDots(1, 1, 2, 5), bind)
	marked := Record{}.Put(Write{RequestID: RequestID{1}}, NewActors(3)).Object.Context()
	var many Clock
	for run := range uint64(MaxSessionDots) {
		many = append(many, sessionDots(run+10, 1)...)
	}
	for _, tc := range []struct {
		name, list string
		want       Clock
		err        error
	}{
		{"new", "new", nil, nil},
		{"no dots", EncodeSession(nil, bind), nil, nil},
		{"a list", a + ", new,\t" + b, sessionDots(1, 2, 2, 5), nil},
		{"a context loses its markers", EncodeContext(marked, bind), sessionDots(3, 1), nil},
		{"eight tokens", strings.Repeat(a+",", 7) + a, sessionDots(1, 2), nil},
		{"nine tokens", strings.Repeat(a+",", 8) + a, nil, ErrSessionTooLong},
		{"the most dots", EncodeSession(many, bind), many, nil},
		{"too many dots", EncodeSession(many, bind) + "," + a, nil, ErrSessionTooLong},
		{"empty", "", nil, ErrSessionDamaged},
		{"an empty entry", a + ",", nil, ErrSessionDamaged},
		{"truncated", a[:len(a)-4], nil, ErrSessionDamaged},
		{"changed", a[:5] + "B" + a[6:], nil, ErrSessionDamaged},
		{"a token of another key", EncodeSession(nil, bind+1), nil, ErrSessionForeign},
		{"a context of another key", EncodeContext(marked, bind+1), nil, ErrSessionForeign},
	} {
		if got, err := DecodeSession(tc.list, bind); !errors.Is(err, tc.err) || !got.Equal(tc.want) {
			t.Errorf("%s: got %d dots and %v, want %d dots and %v", tc.name, len(got), err, len(tc.want), tc.err)
		}
	}
	if _, err := DecodeContext(a, bind); err == nil {
		t.Error("a token was accepted as a context")
	}
}

func TestAdvanceSession(t *testing.T) {
	o := Object{Clock: sessionDots(1, 3, 2, 4, 3, 1)}
	for _, d := range sessionDots(1, 2, 1, 3, 3, 1) {
		o.Siblings = append(o.Siblings, Sibling{Dot: d, Deleted: d.Actor.Run == 3})
	}
	for _, tc := range []struct {
		name          string
		object        Object
		seen, want    Clock
		lastWriteWins bool
	}{
		{"siblings and tombstones", o, nil, sessionDots(1, 3, 3, 1), false},
		{"a replaced dot leaves", o, sessionDots(2, 4), sessionDots(1, 3, 3, 1), false},
		{"unknown dots stay", o, sessionDots(1, 4, 2, 5, 9, 1), sessionDots(1, 4, 2, 5, 3, 1, 9, 1), false},
		{"a missing object", Object{}, sessionDots(9, 1), sessionDots(9, 1), false},
		{"last write wins", o, sessionDots(9, 1), sessionDots(1, 3, 2, 4, 3, 1, 9, 1), true},
	} {
		if got := tc.object.AdvanceSession(tc.seen, tc.lastWriteWins); !got.Equal(tc.want) {
			t.Errorf("%s: got %v, want %v", tc.name, got, tc.want)
		}
	}
}

func FuzzDecodeSession(f *testing.F) {
	f.Add("new," + EncodeSession(sessionDots(1, 2, 2, 5), 7))
	f.Add(EncodeContext(sessionDots(1, 2), 7))
	f.Fuzz(func(t *testing.T, list string) {
		dots, err := DecodeSession(list, 7)
		if err != nil {
			return
		}
		token := EncodeSession(dots, 7)
		if again, err := DecodeSession(token, 7); err != nil || !again.Equal(dots) || slices.ContainsFunc(dots, Dot.IsMark) {
			t.Fatalf("%q has the dots %v, but their token has %v, %v", list, dots, again, err)
		}
		if _, err := DecodeContext(token, 7); err == nil {
			t.Fatalf("the token %q was accepted as a context", token)
		}
	})
}
