package storage

import (
	"errors"
	"runtime"
	"slices"
	"sync"
	"testing"

	"cartwheel/vclock"

	"github.com/dgraph-io/badger/v4"
)

// Every replica remembers the writes with an idempotency key whose values were replaced, regardless
// of which node coordinated them and of the order in which they arrived. A retry of such a write
// gets no new dot.
func TestReplacedWritesAreRemembered(t *testing.T) {
	t.Parallel()
	minter := mustOpen(t, smallConfig(t.TempDir()))
	k, id := key("k"), vclock.RequestID{2: 7}.Lasting()
	w := vclock.Write{RequestID: id, Value: []byte("one")}
	first := mustPut(t, minter, k, w)
	second := mustPut(t, minter, k, vclock.Write{Context: first.Clock, Value: []byte("two")})
	for name, how := range map[string]struct {
		before, after []vclock.Object // objects that are merged before and after a restart
		want          bool
	}{
		"in order":         {after: []vclock.Object{first, second}, want: true},
		"the newer first":  {after: []vclock.Object{second, first}, want: true},
		"replaced later":   {before: []vclock.Object{first}, after: []vclock.Object{second}, want: true},
		"heard of again":   {before: []vclock.Object{first, second}, after: []vclock.Object{first}, want: true},
		"never heard of":   {after: []vclock.Object{second}, want: true},
		"before a restart": {before: []vclock.Object{first, second}, want: true},
	} {
		dir := t.TempDir()
		s := mustOpen(t, smallConfig(dir))
		for _, o := range how.before {
			mustMerge(t, s, k, o)
		}
		mustClose(t, s)
		s = mustOpen(t, smallConfig(dir))
		for _, o := range how.after {
			mustMerge(t, s, k, o)
		}
		if got := s.Applied(k, id, second); got != how.want {
			t.Errorf("%s: known %v", name, got)
		}
		if how.want {
			if o := mustPut(t, s, k, w); !o.Equal(second) {
				t.Errorf("%s: a retry left %q", name, values(o))
			}
		}
	}
}

func TestDid(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	k, id := key("k"), vclock.RequestID{2: 7}.Lasting()
	first := mustPut(t, s, k, vclock.Write{RequestID: id, Value: []byte("one")})
	if !s.Applied(k, id, first) || s.Applied(k, vclock.RequestID{2: 8}.Lasting(), first) ||
		s.Applied(k, vclock.RequestID{}, first) {
		t.Error("a sibling was not found, or found under another id")
	}
	mustPut(t, s, k, blindWrite("beside"))
	mustMerge(t, s, k, first)
	if n := len(s.recentWrites.younger); n != 0 {
		t.Errorf("%d siblings take room among the replaced ones", n)
	}
	second := mustPut(t, s, k, vclock.Write{Context: first.Clock, RequestID: vclock.RequestID{9}, Value: []byte("two")})
	third := mustPut(t, s, k, vclock.Write{Context: second.Clock, Value: []byte("three")})
	if !s.Applied(k, id, third) || !s.Applied(k, vclock.RequestID{9}, third) {
		t.Error("a replaced write was not recognized")
	}
	third.Clock = slices.DeleteFunc(slices.Clone(third.Clock), vclock.Dot.IsMark) // Simulate many later writes.
	if !s.Applied(k, id, third) || s.Applied(k, vclock.RequestID{9}, third) {
		t.Error("other ids than the lasting ones are remembered")
	}
	if s.Applied(key("other"), id, third) || s.Applied(hint("owner", k.Name), id, third) {
		t.Error("known under another key")
	}
	if s.Applied(k, id, vclock.Object{}) {
		t.Error("known to an object that lacks it")
	}
	// Once a hint is dropped, its writes no longer count as applied.
	kept := hint("owner", k.Name)
	mustMerge(t, s, kept, first)
	mustMerge(t, s, kept, third)
	if !s.Applied(kept, id, third) {
		t.Error("unknown to the hint")
	}
	mustDrop(t, s, kept, third.Digest(), true)
	if o := mustPut(t, s, kept, vclock.Write{RequestID: id, Value: []byte("one")}); values(o) != "one" {
		t.Errorf("a retry was taken for known where nothing is: %q", values(o))
	}
}

// A write whose commit has failed does not count as applied, and the earlier write still does.
func TestDidAfterFailedCommit(t *testing.T) {
	k, id, other := key("k"), vclock.RequestID{2: 1}.Lasting(), vclock.RequestID{2: 2}.Lasting()
	h, fails := defaultHooks(), false
	commit := h.Commit
	h.Commit = func(txn *badger.Txn, at uint64) error {
		if fails {
			return errors.New("the disk is gone")
		}
		return commit(txn, at)
	}
	s := mustOpenHooked(t, smallConfig(t.TempDir()), h)
	first := mustPut(t, s, k, vclock.Write{RequestID: id, Value: []byte("one")})
	fails = true // This is not a race, because the put is submitted afterwards.
	if _, err := put(s, k, vclock.Write{Context: first.Clock, RequestID: other,
		Value: []byte("two")}); !errors.Is(err, ErrFenced) {
		t.Fatal(err)
	}
	if o, err := s.Get(k); err != nil || s.Applied(k, other, o) || !s.Applied(k, id, o) {
		t.Errorf("%q, %v: not as before", values(o), err)
	}
}

func TestDidWhileWritten(t *testing.T) {
	s := mustOpen(t, quickConfig(t.TempDir()))
	k := key("k")
	var wg sync.WaitGroup
	defer wg.Wait()
	stop := make(chan struct{})
	for range 2 {
		wg.Go(func() {
			for i := byte(0); ; i++ {
				select {
				case <-stop:
					return
				default:
					s.Applied(k, vclock.RequestID{15: i}.Lasting(), vclock.Object{})
					runtime.Gosched() // With one processor, the writer would otherwise wait for a preemption.
				}
			}
		})
	}
	var o vclock.Object
	for i := range byte(50) {
		o = mustPut(t, s, k, vclock.Write{Context: o.Clock, RequestID: vclock.RequestID{15: i}.Lasting(),
			Value: []byte("v")})
	}
	close(stop)
}
