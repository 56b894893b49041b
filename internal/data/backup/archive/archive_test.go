package archive

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"cartwheel/ring"
	"cartwheel/vclock"
)

func writeTestArchive(t testing.TB, count int) (file []byte, entries []Entry) {
	var b bytes.Buffer
	w, err := NewWriter(&b, Header{Cluster: "c"})
	ids := vclock.NewActors(1)
	for i := 0; i < count && err == nil; i++ {
		e := Entry{ring.Key{Bucket: "b", Key: fmt.Sprint(i)}.Name(), vclock.Record{}.Put(vclock.Write{Value: []byte("v")}, ids).Object}
		entries, err = append(entries, e), w.Add(e.Name, e.Object)
	}
	if err != nil || w.Add("no name", entries[0].Object) == nil || w.Close() != nil {
		t.Fatalf("the writer failed, or accepted an invalid name: %v", err)
	}
	return b.Bytes(), entries
}

func (c *Codec) readAll(file []byte) (all []Entry, err error) {
	r, err := NewReader(bytes.NewReader(file))
	if err != nil {
		return nil, err
	}
	err = r.Blocks(func(b Block) error {
		entries, err := c.Unpack(b)
		all = append(all, entries...)
		return err
	})
	return all, err
}

func TestRoundTrip(t *testing.T) {
	file, want := writeTestArchive(t, 2*MaxEntries+1)
	got, err := new(Codec).readAll(file)
	if err != nil || !slices.EqualFunc(got, want, func(a, b Entry) bool { return a.Name == b.Name && a.Object.Equal(b.Object) }) {
		t.Errorf("read %d of %d entries, or different entries: %v", len(got), len(want), err)
	}
}

func TestAnyCorruptionIsDetected(t *testing.T) {
	file, _ := writeTestArchive(t, 3)
	var c Codec
	for i := range file {
		flipped := slices.Clone(file)
		flipped[i] ^= 1 << (i % 8)
		for what, b := range map[string][]byte{"a flipped bit": flipped, "truncation": file[:i], "trailing data": slices.Concat(file, file[i:])} {
			if _, err := c.readAll(b); err == nil {
				t.Errorf("%s at byte %d is not detected", what, i)
			}
		}
	}
	empty, _ := Encode(Header{Cluster: "c"})
	const end = 9
	if _, err := c.readAll(slices.Concat(file[:len(empty)-end], file[len(file)-end:])); err == nil {
		t.Error("a missing block is not detected")
	}
	if _, err := c.readAll([]byte(magicPrefix + "3\n")); !strings.Contains(fmt.Sprint(err), "newer version") {
		t.Errorf("another format: %v", err)
	}
}

// Gaps survive a round trip both in the header and in a 'G' frame. Corruption cannot hide them, and
// neither form is valid in format 1.
func TestGaps(t *testing.T) {
	gaps := []Gap{{3, "n4 is down"}, {7, "n5 is down"}}
	inHeader, err := Encode(Header{Cluster: "c", Gaps: gaps})
	if err != nil || !bytes.HasPrefix(inHeader, []byte("cartwheel backup 2\n")) {
		t.Fatalf("gaps in the header: %q, %v", inHeader, err)
	}
	var atEnd bytes.Buffer
	w, err := NewWriter(&atEnd, Header{Cluster: "c"})
	if err != nil || w.CloseWithGaps(gaps) != nil {
		t.Fatal("write the gaps at the end:", err)
	}
	r, err := NewReader(bytes.NewReader(atEnd.Bytes()))
	if err != nil {
		t.Fatal(err)
	}
	if kind, _, err := r.readFrame(); err != nil || kind != 'G' {
		t.Errorf("the frame after the header is %q, %v", kind, err)
	}
	for _, file := range [][]byte{inHeader, atEnd.Bytes()} {
		if h, _, err := ReadPage(bytes.NewReader(file)); err != nil || !slices.Equal(h.Gaps, gaps) {
			t.Errorf("read the gaps %v, %v", h.Gaps, err)
		}
		for i := range file {
			changed := slices.Clone(file)
			changed[i] ^= '1' ^ '2'
			for _, damaged := range [][]byte{changed, file[:i]} {
				if _, _, err := ReadPage(bytes.NewReader(damaged)); err == nil {
					t.Errorf("corruption at byte %d is not detected", i)
				}
			}
		}
	}
}

func FuzzRead(f *testing.F) {
	file, entries := writeTestArchive(f, 2)
	f.Add(file)
	f.Add((&Batch{Entries: entries}).Append(nil))
	var c Codec
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = c.readAll(b) // It must not panic.
		if entries, err := DecodeEntries(b); err == nil && !bytes.Equal((&Batch{Entries: entries}).Append(nil), b) {
			t.Error("entries have two encodings")
		}
	})
}
