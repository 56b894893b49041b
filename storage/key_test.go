package storage

import (
	"bytes"
	"strings"
	"testing"

	"cartwheel/storage/internal/codec"
)

func FuzzParseKey(f *testing.F) {
	for _, k := range []Key{{Name: "n"}, {Partition: 3, Name: "n", Hint: "owner"},
		{Name: "n", Hint: strings.Repeat("o", codec.MaxHintOwnerBytes)}} {
		f.Add(codec.RecordKey(k))
		f.Add(codec.ChunkKey(k, 1, 2))
		f.Add(codec.GarbageKey(k, 1))
	}
	f.Add([]byte("\x82\x85\x00owner\x00\x01n")) // a length with two encodings
	f.Add([]byte("\x82\x00\x00\x01n"))          // a hint with an empty owner
	f.Add([]byte("\x82\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, ks := range codec.Keyspaces {
			k, suffix, ok := ks.ParseKey(b)
			if !ok {
				continue
			}
			if back := append(ks.AppendKey(nil, k), suffix...); !bytes.Equal(back, b) {
				t.Errorf("%q is read as %+v with suffix %q, which is %q", b, k, suffix, back)
			}
			if len(suffix) != ks.SuffixBytes || validateOp(&op{kind: opDrop, key: k}) != nil ||
				len(ks.AppendKey(nil, k)) != codec.KeyBytes(k) {
				t.Errorf("%q is read as %+v with suffix %q", b, k, suffix)
			}
		}
	})
}
