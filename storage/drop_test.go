package storage

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"cartwheel/storage/internal/codec"
	"cartwheel/vclock"
)

func drop(s *Store, k Key, digest uint64) (bool, error) {
	type result struct {
		dropped bool
		err     error
	}
	done := make(chan result, 1)
	s.Drop(Drop{Key: k, Digest: digest, Done: func(dropped bool, err error) { done <- result{dropped, err} }})
	a := <-done
	return a.dropped, a.err
}

func mustDrop(t testing.TB, s *Store, k Key, digest uint64, want bool) {
	t.Helper()
	if got, err := drop(s, k, digest); err != nil || got != want {
		t.Fatalf("drop of %s: %t, %v, want %t", k.Name, got, err, want)
	}
}

// hint returns the key of the hint for owner that corresponds to key(name).
func hint(owner, name string) Key { return Key{Partition: 7, Name: name, Hint: owner} }

func TestDropComparesAndDeletes(t *testing.T) {
	for _, k := range []Key{key("k"), hint("owner", "k")} {
		for _, size := range []int{10, 300_000} { // inline, and in chunks
			t.Run(fmt.Sprint(k.Hint, size), func(t *testing.T) {
				dir := t.TempDir()
				s := mustOpen(t, smallConfig(dir))
				mustDrop(t, s, k, 1, true) // A missing record counts as dropped.
				seen := mustPut(t, s, k, blindWrite(repeated(size, "a")))
				now := mustPut(t, s, k, blindWrite("meanwhile"))
				awaitGarbageDeleted(t, s)
				before := s.Stats().Transactions
				mustDrop(t, s, k, seen.Digest(), false)
				mustDrop(t, s, k, 0, false) // The digest 0 does not match a valid record.
				if got := mustGet(t, s, k); !got.Equal(now) || s.Stats().Transactions != before {
					t.Errorf("what was not seen is gone: %d siblings, %d transactions", len(got.Siblings),
						s.Stats().Transactions-before)
				}
				mustDrop(t, s, k, now.Digest(), true)
				mustDrop(t, s, k, now.Digest(), true) // a repetition
				if got := mustGet(t, s, k); !got.Missing() {
					t.Errorf("still there: %d siblings", len(got.Siblings))
				}
				mustClose(t, s)
				s = mustOpen(t, smallConfig(dir))
				if got := mustGet(t, s, k); !got.Missing() {
					t.Errorf("it came back: %d siblings", len(got.Siblings))
				}
				for _, kind := range []byte{codec.RecordKeyspace.Prefix, codec.ChunkKeyspace.Prefix, codec.GarbageKeyspace.Prefix, codec.QuarantineKeyspace.Prefix} {
					if n := countKeysWithPrefix(s, kind) + countKeysWithPrefix(s, kind|codec.HintFlag); n != 0 {
						t.Errorf("%d keys of kind %d are left", n, kind)
					}
				}
				// A dropped object can be merged again, for example from a late message of another
				// replica.
				mustMerge(t, s, k, now)
				if got := mustGet(t, s, k); !got.Equal(now) {
					t.Errorf("merged %d siblings", len(got.Siblings))
				}
			})
		}
	}
}

// Dropping one hint affects neither the hints for other owners nor the local record.
func TestDropAffectsOnlyItsKey(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	copies := []Key{key("k"), hint("a", "k"), hint("b", "k"), {Partition: 8, Name: "k", Hint: "a"}}
	o := mustPut(t, s, copies[0], blindWrite("v"))
	for _, k := range copies[1:] {
		mustMerge(t, s, k, o)
	}
	mustDrop(t, s, copies[1], o.Digest(), true)
	for i, k := range copies {
		if got := mustGet(t, s, k); got.Missing() != (i == 1) {
			t.Errorf("%+v: missing %t", k, got.Missing())
		}
	}
}

// In one batch a drop sees the operations before it, and those after it see the drop.
func TestDropInABatch(t *testing.T) {
	hold := newBatchGate()
	s := mustOpenHooked(t, smallConfig(t.TempDir()), hold.hooks)
	first := mustPutHeld(t, s, hold, key("k"), blindWrite("first"))
	var wg sync.WaitGroup
	var order []string
	wg.Add(6)
	var minted []vclock.Object
	submit := func(value string) {
		s.Put(Put{
			Key: key("k"), Write: blindWrite(value), Minted: func(o vclock.Object) { minted = append(minted, o) },
			Done: func(o vclock.Object, err error) { order = append(order, fmt.Sprint(values(o), err)); wg.Done() },
		})
	}
	dropIt := func(digest uint64) {
		s.Drop(Drop{Key: key("k"), Digest: digest, Done: func(dropped bool, err error) {
			order = append(order, fmt.Sprint(dropped, err))
			wg.Done()
		}})
	}
	dropIt(first.Digest())
	submit("second")
	dropIt(first.Digest()) // The object has changed by now.
	submit("third")
	dropIt(0)
	dropIt(99)
	hold.release()
	wg.Wait()
	if got, want := strings.Join(order, "; "),
		"true <nil>; second<nil>; false <nil>; second,third<nil>; false <nil>; false <nil>"; got != want {
		t.Errorf("answers %s\n   want %s", got, want)
	}
	if n := s.Stats().Batches; n != 2 {
		t.Errorf("%d batches, want one before and one with all", n)
	}
	seen := map[vclock.Dot]string{first.Siblings[0].Dot: "first"}
	for _, o := range minted {
		for _, sibling := range o.Siblings {
			if earlier, ok := seen[sibling.Dot]; ok && earlier != string(sibling.Value) {
				t.Errorf("dot %v names %q and %q", sibling.Dot, earlier, sibling.Value)
			}
			seen[sibling.Dot] = string(sibling.Value)
		}
	}
	if len(seen) != 3 {
		t.Errorf("%d dots for three writes", len(seen))
	}
}

// A record's actor is dropped with the record. Otherwise the next put would reuse the dropped
// record's dots, and a replica that still has them would mistake the new value for the old one.
func TestNoDotTwiceAfterDrop(t *testing.T) {
	for _, k := range []Key{key("k"), hint("owner", "k")} {
		log := &dotLog{t: t, seen: map[Key]map[vclock.Dot]string{}}
		dir := t.TempDir()
		s := mustOpen(t, smallConfig(dir))
		var all vclock.Object // the object at another replica
		for i := range 12 {
			o := log.putAndRecordDot(s, k, fmt.Sprint(i))
			all, _ = vclock.Merge(all, o)
			switch i % 4 {
			case 1:
				mustDrop(t, s, k, o.Digest(), true)
			case 2:
				mustMerge(t, s, k, all)
			case 3:
				mustDrop(t, s, k, mustGet(t, s, k).Digest(), true)
				mustClose(t, s)
				s = mustOpen(t, smallConfig(dir))
			}
		}
		if len(all.Siblings) != 12 {
			t.Errorf("%q: %d of 12 blind writes survive at the other replica", k.Hint, len(all.Siblings))
		}
	}
}

// A retry of a write that has since been dropped is a new write. It must not be acknowledged
// without being stored.
func TestRetryOfADroppedWriteIsAWrite(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	w := vclock.Write{RequestID: vclock.RequestID{1}, Value: []byte("v")}
	k := hint("owner", "k")
	first := mustPut(t, s, k, w)
	if o := mustPut(t, s, k, w); !o.Equal(first) {
		t.Errorf("a retry of a hint minted: %q", values(o))
	}
	if o := mustPut(t, s, hint("other", "k"), w); o.Equal(first) {
		t.Error("another owner's hint was taken for a retry")
	}
	// The other owner's hint does not affect the request ids that are remembered for this hint.
	replaced := mustPut(t, s, k, vclock.Write{TakeLocal: true, Value: []byte("w")})
	if o := mustPut(t, s, k, w); !o.Equal(replaced) {
		t.Errorf("a late retry brought back %q", values(o))
	}
	mustDrop(t, s, k, replaced.Digest(), true)
	if o := mustPut(t, s, k, w); !o.HasRequest(w.RequestID) || o.Siblings[0].Dot == first.Siblings[0].Dot {
		t.Errorf("acknowledged with %q, dot %v", values(o), o.Siblings)
	}
}

func TestDropOfACorruptRecord(t *testing.T) {
	for _, size := range []int{10, 100_000} {
		s := mustOpen(t, smallConfig(t.TempDir()))
		k := hint("owner", "k")
		o := mustPut(t, s, k, blindWrite(repeated(size, "v")))
		flipBit(t, s, codec.RecordKey(k))
		damaged := rawValue(t, s, codec.RecordKey(k))
		if dropped, err := drop(s, k, o.Digest()); dropped || !errors.Is(err, ErrCorrupt) {
			t.Errorf("dropped %t, %v, want ErrCorrupt", dropped, err)
		}
		mustDrop(t, s, k, 0, true)
		if o := mustGet(t, s, k); !o.Missing() {
			t.Errorf("left %q", values(o))
		}
		if kept := rawValue(t, s, codec.QuarantineKeyspace.AppendKey(nil, k)); string(kept) != string(damaged) {
			t.Errorf("%d bytes in quarantine, want the %d damaged ones", len(kept), len(damaged))
		}
		if h := s.Hints(); len(h) != 0 {
			t.Errorf("hints %+v", h)
		}
	}
}
