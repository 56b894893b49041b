package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/internal/codec"
	"cartwheel/vclock"
)

// walkNames returns all names in a partition starting at from, the names of the live objects, and
// the names of the corrupt records.
func walkNames(s *Store, partition uint16, from string) (all, live, damaged []string, err error) {
	err = s.Range("", func(n *Cursor) error {
		for ok := n.Seek(partition, from); ok; ok = n.Next() {
			name := string(n.Name())
			all = append(all, name)
			if lives, err := n.Live(nil); err != nil {
				if !errors.Is(err, ErrCorrupt) {
					return err
				}
				damaged = append(damaged, name)
			} else if lives {
				live = append(live, name)
			}
			if n.Bytes() < int64(len(name)) {
				return fmt.Errorf("%q: %d bytes", name, n.Bytes())
			}
		}
		return n.Err()
	})
	return all, live, damaged, err
}

// From any start position, Names finds the same records as Scan, and no hints or chunks.
func TestNamesEqualScan(t *testing.T) {
	longtest.Heavy(t)
	t.Parallel()
	dir := t.TempDir()
	s := mustOpen(t, smallConfig(dir))
	rnd := rand.New(rand.NewPCG(1, 1))
	sizes := []int{10, 10, 10, 1000, 60_000, 120_000} // the last ones go in chunks
	for i := range 200 {
		k := Key{Partition: uint16(rnd.IntN(3)) * 0x6161, Name: fmt.Sprintf("k%d", rnd.IntN(120))}
		if i%7 == 0 {
			k.Hint = "owner"
		}
		w := vclock.Write{TakeLocal: rnd.IntN(2) == 0, Value: []byte(repeated(sizes[rnd.IntN(len(sizes))], "v"))}
		if rnd.IntN(3) == 0 {
			w.Value, w.Deleted = nil, true
			w.Meta = []vclock.Pair{{Name: "a", Value: repeated(rnd.IntN(2)*60_000, "m")}} // Some tombstones are chunked too.
		}
		mustPut(t, s, k, w)
	}
	for range 2 {
		for _, p := range []uint16{0, 0x6161, 0xc2c2, 5} {
			var want, wantLive []string
			for _, i := range collectScan(t, s, Scan{Partition: p}) {
				want = append(want, i.Key.Name)
				if slices.ContainsFunc(i.Object.Siblings, func(v vclock.Sibling) bool { return !v.Deleted }) {
					wantLive = append(wantLive, i.Key.Name)
				}
			}
			for _, from := range []string{"", "k", "k1", "k17", "k17\x00", "kk"} {
				at, _ := slices.BinarySearch(want, from)
				liveAt, _ := slices.BinarySearch(wantLive, from)
				all, live, damaged, err := walkNames(s, p, from)
				if err != nil || !slices.Equal(all, want[at:]) || !slices.Equal(live, wantLive[liveAt:]) ||
					damaged != nil {
					t.Errorf("partition %d from %q: %v\n got %q\nwant %q\nlive %q\nwant %q", p, from, err, all,
						want[at:], live, wantLive[liveAt:])
				}
			}
		}
		mustClose(t, s)
		s = mustOpen(t, smallConfig(dir)) // The second round reads from tables.
	}
}

// Cursor.Object returns the same objects as Get, including large and deleted objects.
func TestNamesHaveObjects(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	for i, w := range []vclock.Write{{Value: []byte("v")}, {Value: []byte(repeated(120_000, "v"))}, {Deleted: true}} {
		mustPut(t, s, Key{Partition: 3, Name: fmt.Sprint("k", i)}, w)
	}
	found := 0
	err := s.Range("", func(n *Cursor) error {
		for ok := n.Seek(3, ""); ok; ok = n.Next() {
			got, err := n.Object()
			want, werr := s.Get(Key{Partition: 3, Name: string(n.Name())})
			if err != nil || werr != nil || got.Missing() || !got.Equal(want) {
				t.Errorf("%s: %v, %v", n.Name(), err, werr)
			}
			found++
		}
		return n.Err()
	})
	if err != nil || found != 3 {
		t.Errorf("%d objects, %v", found, err)
	}
}

// A corrupt record is reported, and the iteration continues after it.
func TestNamesReportCorruption(t *testing.T) {
	var told []Key
	cfg := smallConfig(t.TempDir())
	observerOf(&cfg).RecordCorrupt = func(k Key) { told = append(told, k) }
	s := mustOpen(t, cfg)
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		mustPut(t, s, key(name), blindWrite(map[bool]string{true: repeated(100_000, "v"), false: "v"}[name > "c"]))
	}
	flipBit(t, s, codec.RecordKey(key("b")))
	h := s.readRecord(readTxn(s), key("d"), readAll).head
	flipBit(t, s, codec.ChunkKey(key("d"), h.Generation, 0))
	all, live, damaged, err := walkNames(s, 7, "")
	if err != nil || !slices.Equal(all, []string{"a", "b", "c", "d", "e"}) ||
		!slices.Equal(live, []string{"a", "c", "e"}) ||
		!slices.Equal(damaged, []string{"b", "d"}) {
		t.Errorf("all %q, live %q, damaged %q, %v", all, live, damaged, err)
	}
	if !slices.Equal(told, []Key{key("b"), key("d")}) || s.Stats().Corrupt != 2 {
		t.Errorf("reported %v, %d counted", told, s.Stats().Corrupt)
	}
}

// Lists limit their pages with Cursor.Bytes, so it must include chunks.
func TestNamesBytesIncludesChunks(t *testing.T) {
	const size = 100_000
	s := mustOpen(t, smallConfig(t.TempDir()))
	mustPut(t, s, key("a"), blindWrite(repeated(size, "v")))
	err := s.Range("", func(n *Cursor) error {
		if !n.Seek(7, "") {
			t.Fatal("no record")
		}
		if got := n.Bytes(); got < size || got > size+1000 {
			t.Errorf("%d bytes for a value of %d", got, size)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// Close stops an iteration at its next step, and waits for it.
func TestCloseStopsNames(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	for i := range 10 {
		mustPut(t, s, key(fmt.Sprint(i)), blindWrite("v"))
	}
	closed := make(chan struct{})
	err := s.Range("", func(n *Cursor) error {
		if !n.Seek(7, "") || !n.Next() {
			t.Error("nothing there")
		}
		go func() {
			s.Close()
			close(closed)
		}()
		for !s.db.Snapshots.IsClosed() {
		}
		if n.Next() || n.Seek(7, "") {
			t.Error("the iteration continues after Close")
		}
		select {
		case <-closed:
			t.Error("Close did not wait")
		default:
		}
		return n.Err()
	})
	if !errors.Is(err, ErrClosed) {
		t.Error(err)
	}
	<-closed
	if err := s.Range("", func(*Cursor) error { return nil }); !errors.Is(err, ErrClosed) {
		t.Error(err)
	}
}

func BenchmarkNames(b *testing.B) {
	s := mustOpen(b, Config{Dir: b.TempDir(), Durability: OS})
	for i := range 5000 {
		mustPut(b, s, key(fmt.Sprintf("key-%09d", i)), blindWrite(repeated(100, "v")))
	}
	b.ReportAllocs()
	for b.Loop() {
		if all, _, _, err := walkNames(s, 7, ""); err != nil || len(all) != 5000 {
			b.Fatal(len(all), err)
		}
	}
}

// After AwaitWrites, Range includes all writes that were submitted earlier, even if they were not
// committed yet. A failed store is read in its current state.
func TestAwaitWritesWaitsForQueuedWrites(t *testing.T) {
	h := newBatchGate()
	s := mustOpenHooked(t, smallConfig(t.TempDir()), h.hooks)
	mustPutHeld(t, s, h, key("first"), blindWrite("v"))
	s.Put(Put{Key: key("second"), Write: blindWrite("v"), Done: func(_ vclock.Object, err error) {
		if err != nil {
			t.Error(err)
		}
	}})
	names := func(settled bool) (n int) {
		if settled {
			if err := s.AwaitWrites(); err != nil {
				t.Error(err)
			}
		}
		err := s.Range("", func(n2 *Cursor) error {
			for ok := n2.Seek(key("").Partition, ""); ok; ok = n2.Next() {
				n++
			}
			return n2.Err()
		})
		if err != nil {
			t.Error(err)
		}
		return n
	}
	if n := names(false); n > 1 {
		t.Errorf("%d names are there before the second write is durable", n)
	}
	settled := make(chan int)
	go func() { settled <- names(true) }()
	h.release()
	if n := <-settled; n != 2 {
		t.Errorf("%d names after the second write was given to the store, want 2", n)
	}
	s.markFailed(errors.New("planted"))
	if n := names(true); n != 2 {
		t.Errorf("%d names of a fenced store, want 2", n)
	}
	mustClose(t, s)
}

// In a last-write-wins bucket, a key whose latest sibling is a tombstone is not live, however large
// its other siblings are. In other buckets it is live.
func TestNamesInLastWriteWinsBuckets(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	at := func(run uint64, time vclock.Time, value string) vclock.Object {
		w := vclock.Write{Time: time, Deleted: value == "", Value: []byte(value)}
		return vclock.Record{}.Put(w, vclock.NewActors(run)).Object
	}
	for name, o := range map[string][2]vclock.Object{
		"alone":           {at(9, 1, "v"), vclock.Object{}},
		"deleted":         {at(1, 10, "v"), at(2, 20, "")},
		"deleted-large":   {at(1, 10, repeated(120_000, "v")), at(2, 20, "")},
		"kept":            {at(1, 30, "v"), at(2, 20, "")},
		"kept-large":      {at(2, 30, repeated(120_000, "v")), at(1, 20, "")},
		"tombstones":      {at(1, 30, ""), at(2, 20, "")},
		"values":          {at(1, 30, "v"), at(2, 20, "v")},
		"deleted-by-dot":  {at(1, 10, "v"), at(2, 10, "")},
		"kept-by-the-dot": {at(1, 10, ""), at(2, 10, "v")},
	} {
		whole, _ := vclock.Merge(o[0], o[1])
		mustMerge(t, s, key(name), whole)
	}
	calls := 0
	live := func(lossy func([]byte) bool) (names []string) {
		err := s.Range("", func(n *Cursor) error {
			for ok := n.Seek(key("").Partition, ""); ok; ok = n.Next() {
				lives, err := n.Live(lossy)
				if err != nil {
					return err
				}
				if lives {
					names = append(names, string(n.Name()))
				}
			}
			return n.Err()
		})
		if err != nil {
			t.Error(err)
		}
		return names
	}
	all := []string{"alone", "deleted", "deleted-by-dot", "deleted-large", "kept", "kept-by-the-dot", "kept-large",
		"values"}
	if got := live(nil); !slices.Equal(got, all) {
		t.Errorf("got %q, want %q", got, all)
	}
	want := []string{"alone", "kept", "kept-by-the-dot", "kept-large", "values"}
	if got := live(func(name []byte) bool { calls++; return string(name) != "alone" }); !slices.Equal(got, want) {
		t.Errorf("where the last write wins: %q, want %q", got, want)
	}
	if calls < 7 {
		t.Errorf("asked about %d records", calls)
	}
}
