package replica

import (
	"testing"

	"cartwheel/internal/base/valuesize"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

func TestWithheldReplyFormat(t *testing.T) {
	if flags := encodeRead(quorum.Read{MayWithhold: true})[0]; flags != 16 {
		t.Errorf("the request has the flags %d", flags)
	}

	const digestReply = "\x00\x00\x00\x00\x00\x00\x00\x00\x07"
	for asksApplied, want := range map[bool]string{false: "\xff" + digestReply, true: "\xff\x01" + digestReply} {
		encoded := encodeWithheldReply(quorum.ReadReply{Digest: 7, Did: true}, asksApplied)
		got, err := decodeWithheldReply(encoded, asksApplied)
		if string(encoded) != want || err != nil || !got.Withheld || got.Digest != 7 || got.Did != asksApplied {
			t.Errorf("%q decodes as %+v, %v", encoded, got, err)
		}
		if got, err := decodeWithheldReply(encoded[:3], asksApplied); err == nil || got.Withheld {
			t.Errorf("a truncated reply decodes as %+v, %v", got, err)
		}
	}
}

func TestOnlyLargeObjectsAreWithheld(t *testing.T) {
	for size, isLarge := range map[int]bool{1: false, valuesize.MaxOrdinary: false, valuesize.MaxOrdinary + 1: true} {
		o := vclock.Record{}.Put(vclock.Write{Value: make([]byte, size)}, vclock.NewActors(1)).Object
		for _, mayWithhold := range []bool{false, true} {
			got := newReadReply(quorum.Read{MayWithhold: mayWithhold}, o, recollection{})
			want := isLarge && mayWithhold
			if got.Withheld != want || got.Object.Missing() != want || got.Missing || got.Digest != o.Digest() {
				t.Errorf("%d bytes with MayWithhold %v: Withheld is %v, and Missing is %v", size, mayWithhold, got.Withheld, got.Missing)
			}
		}
	}
}
