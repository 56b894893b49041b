package wire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"testing"
)

var errBad = errors.New("bad message")

// Every kind of field survives a round trip, and no input is left over.
func TestFieldsRoundTrip(t *testing.T) {
	b := AppendUint(nil, 300)
	b = AppendBool(AppendBool(b, true), false)
	b = AppendBytes(AppendBytes(b, "name"), []byte{})
	b = binary.BigEndian.AppendUint64(b, 1<<63)
	b = binary.BigEndian.AppendUint32(b, 7)
	b = append(AppendUint(b, 2), "abtail"...)
	r := Read(b, errBad)
	if v := r.Uint(math.MaxUint64); v != 300 {
		t.Errorf("integer %d", v)
	}
	if yes, no := r.Bool(), r.Bool(); !yes || no {
		t.Errorf("booleans %v, %v", yes, no)
	}
	if name, empty := r.Text(), r.Bytes(); name != "name" || len(empty) != 0 {
		t.Errorf("strings %q, %q", name, empty)
	}
	if long, short := r.Uint64(), r.Uint32(); long != 1<<63 || short != 7 {
		t.Errorf("fixed integers %d, %d", long, short)
	}
	if n := r.Count(1); n != 2 || string(r.Take(n)) != "ab" || r.Len() != 4 {
		t.Errorf("%d items, %d bytes left", n, r.Len())
	}
	if rest := r.Rest(); string(rest) != "tail" || r.End() != nil {
		t.Errorf("rest %q, %v", rest, r.End())
	}
}

func TestMalformed(t *testing.T) {
	for _, c := range []struct {
		what string
		b    []byte
		read func(r *Reader)
	}{
		{"an integer that is missing", nil, func(r *Reader) { r.Uint(9) }},
		{"an integer that is cut off", []byte{0x80}, func(r *Reader) { r.Uint(999) }},
		{"an integer above the limit", []byte{10}, func(r *Reader) { r.Uint(9) }},
		{"an integer in a longer form", []byte{0x81, 0}, func(r *Reader) { r.Uint(9) }},
		{"an integer of 65 bits", bytes.Repeat([]byte{0xff}, 10), func(r *Reader) { r.Uint(math.MaxUint64) }},
		{"a boolean of 2", []byte{2}, func(r *Reader) { r.Bool() }},
		{"a string that is cut off", []byte{3, 'a', 'b'}, func(r *Reader) { r.Text() }},
		{"more items than fit into the input", []byte{2, 'a', 'b'}, func(r *Reader) { r.Count(2) }},
		{"a hash that is cut off", make([]byte, 7), func(r *Reader) { r.Uint64() }},
		{"trailing bytes", []byte{1, 2}, func(r *Reader) { r.Uint(9) }},
	} {
		r := Read(c.b, errBad)
		c.read(&r)
		if err := r.End(); !errors.Is(err, errBad) {
			t.Errorf("%s: %v", c.what, err)
		}
	}
}

// After an error, every read returns zero and the first error is kept.
func TestFirstErrorStays(t *testing.T) {
	r := Read([]byte("\x05abcdefghijklmnopq"), errBad)
	r.Fail("first %d", 1)
	if r.Uint(math.MaxUint64) != 0 || r.Uint64() != 0 || r.Uint32() != 0 || r.Bool() || r.Text() != "" || r.Rest() != nil || r.Len() != 0 {
		t.Error("a field was read after an error")
	}
	r.Fail("second")
	if want := "bad message: first 1"; r.Err() == nil || r.Err().Error() != want || r.End() != r.Err() {
		t.Errorf("%v, want %s", r.Err(), want)
	}
}

// Each value has one encoding, so decoding and encoding again must reproduce the input.
func FuzzReader(f *testing.F) {
	f.Add(AppendBytes(AppendBool(AppendUint(nil, 1<<40), true), "text"))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := Read(b, errBad)
		again := AppendUint(nil, r.Uint(math.MaxUint64))
		again = AppendBool(again, r.Bool())
		again = AppendBytes(again, r.Bytes())
		again = append(again, r.Rest()...)
		if r.End() == nil && !bytes.Equal(again, b) {
			t.Errorf("%x was written again as %x", b, again)
		}
	})
}
