package vclock

import (
	"bytes"
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"testing"
)

func fullRecord() Record {
	ids := NewActors(5)
	r := Record{}.Put(Write{
		RequestID: RequestID{1}, Time: 77, Expiry: 99, ContentType: "text/plain; charset=utf-8",
		Meta: []Pair{{"color", "blue"}, {"", ""}}, Value: []byte("hello"),
	}, ids)
	r = r.Put(Write{Deleted: true, Time: 78}, ids)
	r, _ = r.Merge(Record{}.Put(Write{Value: []byte("x")}, NewActors(3)).Object)
	return r
}

// The encoding is stored on disk and sent between nodes, so it must not change.
func TestEncodingIsFixed(t *testing.T) {
	const want = "0000000000000005" + "01" + // the actor
		"01" + "02" + "0000000000000003" + "01" + "01" + "0000000000000005" + "01" + "02" + "03" +
		"00" + "00" + "00" + "0000000000000000" + "00" + "00" + "01" + "78" +
		"01" + "01" + "06" + "01000000000000000000000000000000" + "000000000000004d" + "63" +
		"19" + "746578742f706c61696e3b20636861727365743d7574662d38" + "02" + "05" + "636f6c6f72" + "04" + "626c7565" + "00" + "00" + "05" + "68656c6c6f" +
		"01" + "00" + "01" + "000000000000004e" + "00" + "00" + "00"
	if got := hexOf(fullRecord().Append(nil)); got != want {
		t.Errorf("encoding\n got %s\nwant %s", got, want)
	}
}

func TestAppendSharedEqualsAppend(t *testing.T) {
	o := fullRecord().Object // The values are "x", "hello" and that of a tombstone.
	want := o.Append([]byte("prefix"))
	for minShared, wantShared := range map[int]int{1: 2, 2: 1, 5: 1, 6: 0} {
		for _, capacity := range []int{0, len(want)} {
			head, tail := o.AppendShared(append(make([]byte, 0, capacity), "prefix"...), minShared)
			if got := bytes.Join(append([][]byte{head}, tail...), nil); !bytes.Equal(got, want) {
				t.Errorf("sharing from %d bytes: got %x, want %x", minShared, got, want)
			}
			shared := 0
			for _, piece := range tail {
				if &piece[0] == &o.Siblings[0].Value[0] || &piece[0] == &o.Siblings[1].Value[0] {
					shared++
				}
			}
			if shared != wantShared || wantShared == 0 && tail != nil {
				t.Errorf("sharing from %d bytes: %d of %d pieces are values, want %d", minShared, shared, len(tail), wantShared)
			}
		}
	}
}

func hexOf(b []byte) string {
	const digits = "0123456789abcdef"
	var s strings.Builder
	for _, c := range b {
		s.WriteByte(digits[c>>4])
		s.WriteByte(digits[c&15])
	}
	return s.String()
}

func TestDecodeRejectsTruncatedAndExtendedInput(t *testing.T) {
	good := fullRecord().Append(nil)
	for n := range good {
		if _, err := DecodeRecord(good[:n]); !errors.Is(err, ErrDecode) {
			t.Errorf("cut to %d of %d bytes: error %v", n, len(good), err)
		}
	}
	if _, err := DecodeRecord(append(bytes.Clone(good), 0)); !errors.Is(err, ErrDecode) {
		t.Errorf("a byte more: error %v", err)
	}
}

// A corrupt count must not cause a large allocation.
func TestDecodeBoundsCounts(t *testing.T) {
	huge := []byte{formatObject, 0xff, 0xff, 0xff, 0xff, 0x7f}
	if n := testing.AllocsPerRun(10, func() { DecodeObject(huge) }); n > 20 {
		t.Errorf("%v allocations", n)
	}
	if _, err := DecodeObject(huge); !errors.Is(err, ErrDecode) {
		t.Errorf("error %v", err)
	}
}

func FuzzDecodeObject(f *testing.F) {
	f.Add(fullRecord().Object.Append(nil))
	f.Add(Object{}.Append(nil))
	for seed := range uint64(8) {
		for _, o := range randomObjects(seed) {
			f.Add(o.Append(nil))
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		o, err := DecodeObject(b)
		if err != nil {
			if !errors.Is(err, ErrDecode) {
				t.Fatalf("error %v", err)
			}
			return
		}
		if again := o.Append(nil); !bytes.Equal(again, b) {
			t.Fatalf("two encodings of one object:\n%x\n%x", b, again)
		}
		if o.Size() != len(b) {
			t.Fatalf("Size %d, length %d", o.Size(), len(b))
		}
		// Every object that can be decoded can also be merged and written to.
		if m, changed := Merge(o, o); changed || !m.Equal(o) {
			t.Fatal("not idempotent")
		}
		r := Record{Object: o}.Put(Write{Context: o.Clock}, NewActors(1))
		if len(r.Object.Siblings) != 1 {
			t.Fatalf("a write that had read everything left %d siblings", len(r.Object.Siblings))
		}
	})
}

func FuzzMerge(f *testing.F) {
	for seed := range uint64(6) {
		o := randomObjects(seed)
		f.Add(o[0].Append(nil), o[1].Append(nil), o[2].Append(nil))
	}
	f.Fuzz(func(t *testing.T, x, y, z []byte) {
		a, err1 := DecodeObject(x)
		b, err2 := DecodeObject(y)
		c, err3 := DecodeObject(z)
		if err1 != nil || err2 != nil || err3 != nil {
			return
		}
		if !merged(a, b).Equal(merged(b, a)) {
			t.Fatal("not commutative")
		}
		left := withoutUntrackedCopies(merged(merged(a, b), c), a, b, c)
		right := withoutUntrackedCopies(merged(a, merged(b, c)), a, b, c)
		if !withoutReusedDots(left, a, b, c).Equal(withoutReusedDots(right, a, b, c)) {
			t.Fatal("not associative")
		}
		if _, err := DecodeObject(merged(a, b).Append(nil)); err != nil {
			t.Fatalf("a merged object cannot be read back: %v", err)
		}
	})
}

// withoutReusedDots returns the merge m without the siblings that corruption makes depend on the order of the merges. If a
// replaced request shares a dot with another request, those are the siblings of that dot, and all copies of the replaced request.
func withoutReusedDots(m Object, parts ...Object) Object {
	var all []Sibling
	for _, part := range parts {
		all = append(all, part.Siblings...)
	}

	m.Siblings = slices.Clone(m.Siblings)
	for _, s := range all {
		isReplaced := slices.ContainsFunc(parts, func(part Object) bool { return part.Replaced(s.RequestID) })
		sharesDot := slices.ContainsFunc(all, func(other Sibling) bool { return other.Dot == s.Dot && other.RequestID != s.RequestID })
		if isReplaced && sharesDot {
			m.Siblings = slices.DeleteFunc(m.Siblings, func(kept Sibling) bool { return kept.Dot == s.Dot || kept.RequestID == s.RequestID })
		}
	}
	return m
}

// withoutUntrackedCopies returns the merge m without the siblings that may depend on the order in
// which its parts were merged. Those are the remaining copies of a request that one part has
// replaced, if the marker that says so is missing from that part or from m.
func withoutUntrackedCopies(m Object, parts ...Object) Object {
	var all []Sibling
	for _, part := range parts {
		all = append(all, part.Siblings...)
	}

	isUntracked := func(id RequestID, part Object) bool {
		if part.Replaced(id) {
			return !m.Clock.hasMarker(id)
		}
		return slices.ContainsFunc(all, func(s Sibling) bool {
			isReplaced := part.Clock.Covers(s.Dot) && countWithDot(part.Siblings, s.Dot) == 0
			return s.RequestID == id && isReplaced && !part.Clock.hasMarker(id)
		})
	}

	m.Siblings = slices.DeleteFunc(slices.Clone(m.Siblings), func(s Sibling) bool {
		hasID := s.RequestID != RequestID{}
		return hasID && slices.ContainsFunc(parts, func(part Object) bool { return isUntracked(s.RequestID, part) })
	})
	return m
}

func TestContext(t *testing.T) {
	clock := fullRecord().Object.Clock
	text := EncodeContext(clock, 42)
	got, err := DecodeContext(text, 42)
	if err != nil || !got.Equal(clock) {
		t.Fatalf("round trip: %v, %v", got, err)
	}
	if empty, err := DecodeContext(EncodeContext(nil, 42), 42); err != nil || empty != nil {
		t.Errorf("the empty context: %v, %v", empty, err)
	}
	if _, err := DecodeContext(text, 43); !errors.Is(err, ErrContextForeign) {
		t.Errorf("another key: %v", err)
	}
	for i := range text {
		for _, c := range "Ab-_=+ \n" {
			damaged := text[:i] + string(c) + text[i+1:]
			if PlainContext(damaged) == PlainContext(text) {
				continue
			}
			if _, err := DecodeContext(damaged, 42); !errors.Is(err, ErrContextDamaged) {
				t.Fatalf("%q for %q at %d: error %v", c, text[i], i, err)
			}
		}
	}
	for _, bad := range []string{"", "zzzz", "!not base64!", strings.Repeat("A", 24), text + "A", text[1:], text + text, text + "\n"} {
		if _, err := DecodeContext(bad, 42); !errors.Is(err, ErrContextDamaged) {
			t.Errorf("%q: error %v", bad, err)
		}
	}
}

// A client may decode and re-encode a context, and contexts from version 0.1.0 must stay valid.
func TestContextForms(t *testing.T) {
	for n := range uint64(200) { // covers every padding length, and both characters in which the alphabets differ
		clock := Clock{{Actor{Run: (n + 1) * 0x9e3779b97f4a7c15, Epoch: 1 + n%3*1000}, 1 + n}}
		text := EncodeContext(clock, n)
		b, err := base64.StdEncoding.DecodeString(text)
		if err != nil || base64.StdEncoding.EncodeToString(b) != text {
			t.Fatalf("%s is not what such a client encodes: %v", text, err)
		}
		old := base64.RawURLEncoding.EncodeToString(b)
		if PlainContext(text) != old || PlainContext(old) != old {
			t.Fatalf("the plain form of %s is %s", text, PlainContext(text))
		}
		for _, form := range []string{text, old, base64.URLEncoding.EncodeToString(b), base64.RawStdEncoding.EncodeToString(b)} {
			if got, err := DecodeContext(form, n); err != nil || !got.Equal(clock) {
				t.Errorf("%s: %v, %v", form, got, err)
			}
		}
	}
}

func FuzzDecodeContext(f *testing.F) {
	f.Add(EncodeContext(fullRecord().Object.Clock, 1), uint64(1))
	f.Add("", uint64(0))
	f.Fuzz(func(t *testing.T, text string, bind uint64) {
		if c, err := DecodeContext(text, bind); err == nil && PlainContext(EncodeContext(c, bind)) != PlainContext(text) {
			t.Fatalf("two texts for one context: %q", text)
		}
	})
}
