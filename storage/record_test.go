package storage

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"cartwheel/vclock"
)

func FuzzSeal(f *testing.F) {
	f.Add([]byte("key"), formRecord, []byte("body"), uint(3))
	f.Add([]byte(""), formChunkHeader, []byte(""), uint(0))
	f.Fuzz(func(t *testing.T, key []byte, form byte, body []byte, flip uint) {
		value := seal(key, append(newValue(form, len(body)), body...))
		gotForm, gotBody, err := unseal(key, value)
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
		if _, _, err := unseal(key, value); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("bit %d flipped: %v", flip, err)
		}
	})
}

func FuzzDecode(f *testing.F) {
	record := vclock.Record{}.Put(vclock.Write{Value: []byte("v")}, vclock.NewActors(1)).Append(nil)
	f.Add([]byte("k"), record)
	f.Add([]byte("k"), chunkHeader{generation: 1, count: 2, length: 3, sum: 4}.append(nil))
	f.Add([]byte("k"), encodeMetadata([]byte("k"), 7))
	f.Add(garbageKey(Key{Partition: 3, Name: "name"}, 9), []byte{})
	f.Fuzz(func(t *testing.T, key, b []byte) {
		if h, err := decodeChunkHeader(b); err == nil && !bytes.Equal(h.append(nil), b) {
			t.Errorf("head %v has two encodings", h)
		}
		if n, err := decodeMetadata(key, b); err == nil && !bytes.Equal(encodeMetadata(key, n), b) {
			t.Errorf("note %d has two encodings", n)
		}
		if _, body, err := unseal(key, b); err == nil && len(body)+sealBytes != len(b) {
			t.Errorf("%d bytes of body in %d", len(body), len(b))
		}
		if k, generation, ok := parseGarbageKey(key); ok && !bytes.Equal(garbageKey(k, generation), key) {
			t.Errorf("garbage key %q is read as %v, %d", key, k, generation)
		}
	})
}

// This layout is on users' disks, so it must not change.
func TestKeysMatchTheDiskFormat(t *testing.T) {
	own := Key{Partition: 0x0102, Name: "name"}
	hint := Key{Partition: 0x0102, Name: "name", Hint: "owner"}
	for want, got := range map[string][]byte{
		"\x01\x00\x00run":           metadataKeyspace.appendKey(nil, Key{Name: "run"}),
		"\x02\x01\x02name":          recordKey(own),
		"\x05\x01\x02name":          quarantineKeyspace.appendKey(nil, own),
		"\x82\x05owner\x01\x02name": recordKey(hint),
		"\x85\x05owner\x01\x02name": quarantineKeyspace.appendKey(nil, hint),
		"\x03\x01\x02name\x00\x00\x00\x00\x00\x00\x00\x07\x00\x00\x00\x09":          chunkKey(own, 7, 9),
		"\x83\x05owner\x01\x02name\x00\x00\x00\x00\x00\x00\x00\x07\x00\x00\x00\x09": chunkKey(hint, 7, 9),
		"\x04\x01\x02name\x00\x00\x00\x00\x00\x00\x00\x07":                          garbageKey(own, 7),
		"\x84\x05owner\x01\x02name\x00\x00\x00\x00\x00\x00\x00\x07":                 garbageKey(hint, 7),
	} {
		if string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func FuzzParseKey(f *testing.F) {
	for _, k := range []Key{{Name: "n"}, {Partition: 3, Name: "n", Hint: "owner"},
		{Name: "n", Hint: strings.Repeat("o", maxHintOwnerBytes)}} {
		f.Add(recordKey(k))
		f.Add(chunkKey(k, 1, 2))
		f.Add(garbageKey(k, 1))
	}
	f.Add([]byte("\x82\x85\x00owner\x00\x01n")) // a length with two encodings
	f.Add([]byte("\x82\x00\x00\x01n"))          // a hint with an empty owner
	f.Add([]byte("\x82\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, ks := range keyspaces {
			k, suffix, ok := ks.parseKey(b)
			if !ok {
				continue
			}
			if back := append(ks.appendKey(nil, k), suffix...); !bytes.Equal(back, b) {
				t.Errorf("%q is read as %+v with suffix %q, which is %q", b, k, suffix, back)
			}
			if len(suffix) != ks.suffixBytes || validateOp(&op{kind: opDrop, key: k}) != nil ||
				len(ks.appendKey(nil, k)) != keyBytes(k) {
				t.Errorf("%q is read as %+v with suffix %q", b, k, suffix)
			}
		}
	})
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
		for _, b := range [][]byte{recordKey(k), chunkKey(k, 1, 0), chunkKey(k, 1, 1), chunkKey(k, 2, 0),
			garbageKey(k, 1)} {
			if earlier, ok := seen[string(b)]; ok {
				t.Errorf("%v and %v share %q", earlier, k, b)
			}
			seen[string(b)] = k
		}
	}
	below, within, above := recordKey(Key{Partition: 1, Name: "\xff"}), recordKey(Key{Partition: 2, Name: "\x00"}),
		recordKey(Key{Partition: 3, Name: ""})
	if bytes.Compare(below, within) >= 0 || bytes.Compare(within, above) >= 0 {
		t.Error("partitions are not in order")
	}
}

func TestReserveGrowsWithTheDatabase(t *testing.T) {
	cases := []struct{ tables, least, most int64 }{
		{0, 70 * mib, 80 * mib},           // five tables of 15 MiB and a transaction
		{100 * mib, 170 * mib, 180 * mib}, // and one copy of a small database
		{10 << 30, 2 << 30, 2300 * mib},   // parts of a large one
		{1 << 40, 2 << 30, 20 << 30},      // tables double with each level
	}
	for _, c := range cases {
		if got := reserveFor(c.tables, defaultMemTableBytes); got < c.least || got > c.most {
			t.Errorf("the reserve for %s is %s, want %s to %s", megabytes(c.tables), megabytes(got), megabytes(c.least),
				megabytes(c.most))
		}
	}
	if got := (diskState{memTable: defaultMemTableBytes, minFree: 1 << 40}).reserve(); got != 1<<40 {
		t.Errorf("a raised reserve is %s", megabytes(got))
	}
}

// If all replicas flushed at the same moment, the whole quorum would stall, so each node has its
// own memtable size.
func TestMemTablesDifferByOwner(t *testing.T) {
	seen := map[int64]bool{}
	for i := range 1000 {
		owner := fmt.Sprint("node ", i)
		n := jitteredMemTableSize(defaultMemTableBytes, owner)
		if n < defaultMemTableBytes || n >= maxJitteredMemTableSize(defaultMemTableBytes) {
			t.Fatalf("%s has memtables of %s", owner, megabytes(n))
		}
		seen[n/mib] = true
	}
	if len(seen) != 4 {
		t.Errorf("memtables have %v MiB", seen)
	}
}
