package codec

import (
	"bytes"
	"errors"
	"testing"

	"cartwheel/vclock"
)

func FuzzSeal(f *testing.F) {
	f.Add([]byte("key"), FormRecord, []byte("body"), uint(3))
	f.Add([]byte(""), FormChunkHeader, []byte(""), uint(0))
	f.Fuzz(func(t *testing.T, key []byte, form byte, body []byte, flip uint) {
		value := Seal(key, append(NewValue(form, len(body)), body...))
		gotForm, gotBody, err := Unseal(key, value)
		if err != nil || gotForm != form || !bytes.Equal(gotBody, body) {
			t.Fatalf("unseal(seal(%d, %q)) = %d, %q, %v", form, body, gotForm, gotBody, err)
		}
		// One flipped bit is always found, in the value and in the key.
		flip %= uint(len(value)+len(key)) * 8
		if at := flip / 8; at < uint(len(value)) {
			value[at] ^= 1 << (flip % 8)
		} else {
			key[at-uint(len(value))] ^= 1 << (flip % 8)
		}
		if _, _, err := Unseal(key, value); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("bit %d flipped: %v", flip, err)
		}
	})
}

func FuzzDecode(f *testing.F) {
	record := vclock.Record{}.Put(vclock.Write{Value: []byte("v")}, vclock.NewActors(1)).Append(nil)
	f.Add([]byte("k"), record)
	f.Add([]byte("k"), ChunkHeader{Generation: 1, Count: 2, Length: 3, Sum: 4}.Append(nil))
	f.Add([]byte("k"), EncodeMetadata([]byte("k"), 7))
	f.Add(GarbageKey(Key{Partition: 3, Name: "name"}, 9), []byte{})
	f.Fuzz(func(t *testing.T, key, b []byte) {
		if h, err := DecodeChunkHeader(b); err == nil && !bytes.Equal(h.Append(nil), b) {
			t.Errorf("head %v has two encodings", h)
		}
		if n, err := DecodeMetadata(key, b); err == nil && !bytes.Equal(EncodeMetadata(key, n), b) {
			t.Errorf("note %d has two encodings", n)
		}
		if _, body, err := Unseal(key, b); err == nil && len(body)+SealBytes != len(b) {
			t.Errorf("%d bytes of body in %d", len(body), len(b))
		}
		if k, generation, ok := ParseGarbageKey(key); ok && !bytes.Equal(GarbageKey(k, generation), key) {
			t.Errorf("garbage key %q is read as %v, %d", key, k, generation)
		}
	})
}

// This layout is on users' disks, so it must not change.
func TestKeysMatchTheDiskFormat(t *testing.T) {
	own := Key{Partition: 0x0102, Name: "name"}
	hint := Key{Partition: 0x0102, Name: "name", Hint: "owner"}
	for want, got := range map[string][]byte{
		"\x01\x00\x00run":           MetadataKey("run"),
		"\x02\x01\x02name":          RecordKey(own),
		"\x05\x01\x02name":          QuarantineKeyspace.AppendKey(nil, own),
		"\x82\x05owner\x01\x02name": RecordKey(hint),
		"\x85\x05owner\x01\x02name": QuarantineKeyspace.AppendKey(nil, hint),
		"\x03\x01\x02name\x00\x00\x00\x00\x00\x00\x00\x07\x00\x00\x00\x09":          ChunkKey(own, 7, 9),
		"\x83\x05owner\x01\x02name\x00\x00\x00\x00\x00\x00\x00\x07\x00\x00\x00\x09": ChunkKey(hint, 7, 9),
		"\x04\x01\x02name\x00\x00\x00\x00\x00\x00\x00\x07":                          GarbageKey(own, 7),
		"\x84\x05owner\x01\x02name\x00\x00\x00\x00\x00\x00\x00\x07":                 GarbageKey(hint, 7),
	} {
		if string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// Database keys of different records differ, and those of a partition are one range.
func TestKeysAreOneToOne(t *testing.T) {
	long := Key{Name: "a\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00"}
	keys := []Key{{Name: "a"}, {Name: "aa"}, {Partition: 1, Name: "a"}, {Partition: 256, Name: "a"}, long,
		{Name: "a", Hint: "a"}, {Name: "aa", Hint: "a"}, {Name: "a", Hint: "aa"},
		{Partition: 0x6161, Name: "a", Hint: "a"},
		{Partition: 1, Name: "a", Hint: "\x00\x01"}}
	seen := map[string]Key{}
	for _, k := range keys {
		for _, b := range [][]byte{RecordKey(k), ChunkKey(k, 1, 0), ChunkKey(k, 1, 1), ChunkKey(k, 2, 0),
			GarbageKey(k, 1)} {
			if earlier, ok := seen[string(b)]; ok {
				t.Errorf("%v and %v share %q", earlier, k, b)
			}
			seen[string(b)] = k
		}
	}
	below, within, above := RecordKey(Key{Partition: 1, Name: "\xff"}), RecordKey(Key{Partition: 2, Name: "\x00"}),
		RecordKey(Key{Partition: 3, Name: ""})
	if bytes.Compare(below, within) >= 0 || bytes.Compare(within, above) >= 0 {
		t.Error("partitions are not in order")
	}
}
