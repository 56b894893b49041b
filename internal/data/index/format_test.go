package index

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"testing"

	"cartwheel/internal/data/index/terms"
	"cartwheel/internal/data/props"
	"cartwheel/internal/data/scan"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

func TestEntryFormat(t *testing.T) {
	c := emptyCatalog.clone()
	if err := c.declare(props.Scope{Type: "t", Bucket: "b"}, `{"f_bin":"/f"}`); err != nil {
		t.Fatal(err)
	}
	sum, bucket := sha256.Sum256([]byte("\x01\x01t\x01b\x05f_bin\x02/f")), ring.Key{Type: "t", Bucket: "b"}.Name()
	want := []storage.IndexEntry{{Index: storage.IndexID(binary.BigEndian.Uint64(sum[:])), Key: bucket + "x\x00\x01k"}}
	if got := slices.Collect(c.Entries(bucket+"k", vclock.Object{Siblings: []vclock.Sibling{{Value: []byte(`{"f":"x"}`)}}})); !slices.Equal(got, want) {
		t.Errorf("got %#v, want %#v", got, want)
	}
	// The field "a" is a test vector of FNV-1a.
	if got := headersIndex.entryPrefix("", "a"); headersID != 1 || got != "\xaf\x63\xdc\x4c\x86\x01\xec\x8c" {
		t.Errorf("the prefix of header terms is %x", got)
	}
}

func TestMessageFormat(t *testing.T) {
	const id = "\x00\x00\x00\x00\x00\x00\x00\x09"
	to, encodedTo := scan.IndexTarget{Type: []byte("t"), Bucket: []byte("b"), Field: []byte("f"), ID: 9, NVal: 3}, "\x01t\x01b\x01f"+id+"\x03"
	for want, got := range map[string][]byte{
		encodedTo + "\x07\x01\x02":     countRequest{to, 7, scan.PartitionSet{2}}.append(nil),
		"\x01\x00\x03\x01\x09\x02\x05": tally{true, false, 3, []mismatchCount{{terms.Mismatch{Cause: terms.OtherKind, Pointer: 2}, 5}}}.append(nil),
	} {
		if string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// Stored entries of joined terms may have unescaped separators, so their index must have another id and be rebuilt.
func TestIDOfAJoinedIndex(t *testing.T) {
	d := newDefinition(props.Scope{Type: "t", Bucket: "b"}, terms.Declaration{Field: "f_bin", Pointers: []string{"/f", "/g"}})
	sum := sha256.Sum256([]byte("\x01\x02\x01t\x01b\x05f_bin\x02/f\x02/g"))
	if want := storage.IndexID(binary.BigEndian.Uint64(sum[:])); d.id != want {
		t.Errorf("got %x, want %x", d.id, want)
	}

	// Members of 0.14.0 and their continuations use this id.
	sum = sha256.Sum256([]byte("\x01\x01t\x01b\x05f_bin\x02/f\x02/g"))
	if want := storage.IndexID(binary.BigEndian.Uint64(sum[:])); d.sharedID != want {
		t.Errorf("the shared id is %x, want %x", d.sharedID, want)
	}
}
