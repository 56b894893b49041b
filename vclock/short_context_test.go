package vclock

import "testing"

func TestShortContextOfAnAgedKey(t *testing.T) {
	var record Record
	for run := range uint64(1000) {
		w := Write{Context: record.Object.Context(), RequestID: RequestID{1, byte(run), byte(run >> 8)}}
		record = record.Put(w, NewActors(run+1))
	}
	record = record.Put(Write{Deleted: true}, NewActors(5000))
	short := record.Object.ShortContext()

	text := EncodeShortContext(short, 7)
	if decoded, isShort, err := DecodeAnyContext(text, 7); err != nil || !isShort || !decoded.Equal(short) || len(short) != 3 {
		t.Errorf("%v is decoded as %v, %t, %v", short, decoded, isShort, err)
	}
	if dots, err := DecodeSession(text, 7); err != nil || !dots.Equal(short.Unmarked()) {
		t.Errorf("as a session token, it has the dots %v and the error %v", dots, err)
	}
	if _, _, err := DecodeAnyContext(text, 8); err != ErrContextForeign {
		t.Errorf("for another key, the error is %v", err)
	}
	if _, err := DecodeContext(text, 7); err != ErrContextDamaged {
		t.Errorf("a caller that cannot complete the context gets the error %v", err)
	}
	if _, isShort, err := DecodeAnyContext(EncodeContext(short, 7), 7); isShort || err != nil {
		t.Errorf("a full context is decoded with %t, %v", isShort, err)
	}
}

func TestShortContextReplacesACopyUnderAnotherDot(t *testing.T) {
	w := Write{RequestID: RequestID{1}, Value: []byte("milk")}
	first := Record{}.Put(w, NewActors(1)).Object
	second := Record{}.Put(w, NewActors(2)).Object
	both, _ := Merge(first, second)

	after := Record{Object: both}.Put(Write{Context: first.ShortContext()}, NewActors(3))
	if len(after.Object.Siblings) != 1 {
		t.Errorf("the siblings are %+v", after.Object.Siblings)
	}
}
