package storage

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"cartwheel/ring"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// overwrite replaces the raw value of a database key; the committer must be idle.
func overwrite(t *testing.T, s *Store, key, value []byte) {
	t.Helper()
	w := writer{s.db.NewBatch(0), s}
	if err := errors.Join(w.Add(engine.Entry{Key: key, Value: value}), w.Commit()); err != nil {
		t.Fatal(err)
	}
}

func rawValue(t *testing.T, s *Store, key []byte) []byte {
	t.Helper()
	txn := readTxn(s)
	value, err := txn.GetCopy(key)
	if err != nil {
		t.Fatal(err)
	}
	return value
}

func flipBit(t *testing.T, s *Store, key []byte) {
	t.Helper()
	value := rawValue(t, s, key)
	value[len(value)/2] ^= 4
	overwrite(t, s, key, value)
}

func TestCorruptRecordIsFound(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	mustPut(t, s, key("k"), blindWrite("value"))
	mustPut(t, s, key("moved"), blindWrite("value"))
	good := rawValue(t, s, codec.RecordKey(key("k")))
	cases := map[string][]byte{
		"another key's": rawValue(t, s, codec.RecordKey(key("moved"))),
		"empty":         {},
		"short":         good[:4],
		"cut":           good[:len(good)-1],
		"unknown form":  codec.Seal(codec.RecordKey(key("k")), codec.NewValue(99, 0)),
		"chunk":         codec.Seal(codec.RecordKey(key("k")), append(codec.NewValue(codec.FormChunk, 1), 1)),
		"no record":     codec.Seal(codec.RecordKey(key("k")), append(codec.NewValue(codec.FormRecord, 1), 1)),
		"short head":    codec.Seal(codec.RecordKey(key("k")), append(codec.NewValue(codec.FormChunkHeader, 1), 1)),
		"head of zeros": codec.Seal(codec.RecordKey(key("k")), codec.ChunkHeader{}.Append(codec.NewValue(codec.FormChunkHeader, codec.ChunkHeaderBytes))),
		"head of nobody": codec.Seal(codec.RecordKey(key("k")),
			codec.ChunkHeader{Generation: 1, Count: 1 << 31, Length: 1 << 62}.Append(codec.NewValue(codec.FormChunkHeader, codec.ChunkHeaderBytes))),
	}
	for i := range good {
		flipped := bytes.Clone(good)
		flipped[i] ^= 1 << (i % 8)
		cases[fmt.Sprint("bit of byte ", i)] = flipped
	}
	count := int64(0)
	for name, value := range cases {
		overwrite(t, s, codec.RecordKey(key("k")), value)
		if o, err := s.Get(key("k")); !errors.Is(err, ErrCorrupt) || !o.Missing() {
			t.Errorf("%s: read %v, %v", name, o, err)
		}
		if count++; s.Stats().Corrupt != count {
			t.Errorf("%s: %d counted, want %d", name, s.Stats().Corrupt, count)
		}
	}
	overwrite(t, s, codec.RecordKey(key("k")), good)
	if got := values(mustGet(t, s, key("k"))); got != "value" {
		t.Errorf("the valid record reads %q", got)
	}
}

// A write replaces a corrupt record and quarantines its bytes (see Store.loadRecord).
func TestWritesReplaceACorruptRecord(t *testing.T) {
	elsewhere := vclock.Record{}.Put(blindWrite("elsewhere"), vclock.NewActors(3)).Object
	writes := map[string]func(t *testing.T, s *Store) string{
		"put": func(t *testing.T, s *Store) string {
			o := mustPut(t, s, key("k"), blindWrite("new"))
			if n := o.Siblings[0].Dot.Actor.Epoch; n != 2 {
				t.Errorf("minted with epoch %d, want a fresh actor", n)
			}
			return "new"
		},
		"merge": func(t *testing.T, s *Store) string { mustMerge(t, s, key("k"), elsewhere); return "elsewhere" },
	}
	for name, write := range writes {
		for _, size := range []int{10, 100_000} {
			t.Run(fmt.Sprint(name, size), func(t *testing.T) {
				s := mustOpen(t, smallConfig(t.TempDir()))
				mustPut(t, s, key("k"), blindWrite(strings.Repeat("v", size)))
				if size == 10 {
					flipBit(t, s, codec.RecordKey(key("k")))
				} else {
					h := s.readRecord(readTxn(s), key("k"), readAll).head
					if h.Count < 2 {
						t.Fatalf("%d chunks", h.Count)
					}
					flipBit(t, s, codec.ChunkKey(key("k"), h.Generation, 1))
				}
				damaged := rawValue(t, s, codec.RecordKey(key("k")))
				want := write(t, s)
				if got := values(mustGet(t, s, key("k"))); got != want {
					t.Errorf("stored %q, want %q", got, want)
				}
				if kept := rawValue(t, s, codec.QuarantineKeyspace.AppendKey(nil, key("k"))); !bytes.Equal(kept, damaged) {
					t.Errorf("%d bytes in quarantine, want the %d damaged ones", len(kept), len(damaged))
				}
			})
		}
	}
}

// The store still remembers request ids after a record is lost. A write counts as a retry only
// while the object has the first attempt's value, or a value that replaced it.
func TestRetryOfALostWriteIsAWrite(t *testing.T) {
	id := vclock.RequestID{1}
	for _, replaced := range []bool{false, true} {
		t.Run(fmt.Sprint("replaced=", replaced), func(t *testing.T) {
			s := mustOpen(t, smallConfig(t.TempDir()))
			w := vclock.Write{RequestID: id, Value: []byte("v")}
			mustPut(t, s, key("k"), w)
			flipBit(t, s, codec.RecordKey(key("k")))
			if replaced {
				mustPut(t, s, key("k"), blindWrite("other"))
			}
			if o := mustPut(t, s, key("k"), w); !o.HasRequest(id) {
				t.Errorf("acknowledged with %q", values(o))
			}
			if o := mustGet(t, s, key("k")); !o.HasRequest(id) {
				t.Errorf("stored %q", values(o))
			}
		})
	}
}

func TestCorruptChunks(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	value := strings.Repeat("0123456789", 20_000)
	mustPut(t, s, key("k"), blindWrite(value))
	txn := readTxn(s)
	h := s.readRecord(txn, key("k"), readAll).head
	first, second := codec.ChunkKey(key("k"), h.Generation, 0), codec.ChunkKey(key("k"), h.Generation, 1)
	good, other := rawValue(t, s, first), rawValue(t, s, second)
	resealed := codec.Seal(first, append(append(codec.NewValue(codec.FormChunk, 0), good[codec.SealBytes:]...), 'x'))
	altered := bytes.Clone(good)
	altered[len(altered)-1]++ // This byte is in the value, so the record still decodes.
	altered = codec.Seal(first, altered)
	cases := map[string][]byte{
		"another version of it": altered,
		"another chunk":         other, "missing": nil, "empty": {}, "longer": resealed,
		"a record": codec.Seal(first, append(codec.NewValue(codec.FormRecord, 0), good[codec.SealBytes:]...)),
	}
	for name, value := range cases {
		overwrite(t, s, first, value)
		if o, err := s.Get(key("k")); !errors.Is(err, ErrCorrupt) || !o.Missing() {
			t.Errorf("%s: read %d siblings, %v", name, len(o.Siblings), err)
		}
	}
	overwrite(t, s, first, good)
	if got := values(mustGet(t, s, key("k"))); got != value {
		t.Errorf("the valid record reads %d bytes", len(got))
	}
}

func TestLogNamesOnlyTheBucketOfACorruptRecord(t *testing.T) {
	var logs bytes.Buffer
	cfg := smallConfig(t.TempDir())
	cfg.Logger = slog.New(slog.NewTextHandler(&logs, &slog.HandlerOptions{Level: slog.LevelError}))
	s := mustOpen(t, cfg)

	k := key(ring.Key{Bucket: "sessions", Key: "secret"}.Name())
	mustPut(t, s, k, blindWrite("v"))
	flipBit(t, s, codec.RecordKey(k))
	mustPut(t, s, k, blindWrite("new"))

	if text := logs.String(); !strings.Contains(text, "bucket=default/sessions") || strings.Contains(text, "secret") {
		t.Errorf("the log is %q", text)
	}
}
