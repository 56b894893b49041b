package vclock

import (
	"errors"
	"slices"
	"testing"
)

func TestDecodeFirstMeta(t *testing.T) {
	dot, meta := Dot{Actor: Actor{Run: 1, Epoch: 300}, Counter: 2}, []Pair{{"a", "1"}, {"b", "22"}}
	sibling := Sibling{Dot: dot, RequestID: RequestID{1}, Expiry: 9, ContentType: "text/csv", Meta: meta, Value: []byte("value")}
	encoded := Record{Actor: dot.Actor, Object: Object{Clock: Clock{dot}, Siblings: []Sibling{sibling}}}.Append(nil)

	endOfMeta := len(encoded) - bytesLen(len(sibling.Value))
	for length := range len(encoded) + 1 {
		got, err := DecodeFirstMeta(encoded[:length])
		if length < endOfMeta && !errors.Is(err, ErrDecode) || length >= endOfMeta && !slices.Equal(got, meta) {
			t.Errorf("%d of %d bytes give %v and the error %v", length, len(encoded), got, err)
		}
	}
}
