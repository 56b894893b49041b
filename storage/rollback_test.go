package storage

import (
	"slices"
	"testing"

	"cartwheel/vclock"
)

// A virtual machine is restored to a snapshot that includes its memory. The process continues with
// its old run id and counters, and assigns dots that other nodes have already seen. Two stores with
// the same run id simulate the process before and after the rollback.
func TestProcessRollbackIsDetected(t *testing.T) {
	k := key("k")
	write := func(s *Store, before vclock.Object, value string) vclock.Object {
		return mustPut(t, s, k, vclock.Write{Context: before.Context(), Value: []byte(value)})
	}
	open := func(told func()) *Store {
		cfg := smallConfig(t.TempDir())
		cfg.Run, observerOf(&cfg).StoreCorrupt = 7, func(string) { told() }
		return mustOpen(t, cfg)
	}
	first := open(nil)
	peers := write(first, write(first, write(first, vclock.Object{}, "one"), "two"), "three")

	told := 0
	again := open(func() { told++ })
	after := write(again, write(again, vclock.Object{}, "one"), "acknowledged")
	mustMerge(t, again, k, peers)
	o := mustGet(t, again, k)
	if got := values(o); !slices.Contains(siblings(o), "acknowledged") || !slices.Contains(siblings(o), "three") ||
		told != 1 {
		t.Errorf("%q, reported %d times", got, told)
	}
	// Later writes get dots that no node has seen, and the other node accepts the acknowledged
	// value.
	last := write(again, o, "last")
	if peers.Clock.Covers(last.Siblings[0].Dot) || after.Clock.Covers(last.Siblings[0].Dot) {
		t.Error("a dot was used twice")
	}
	mustMerge(t, first, k, o)
	if got := siblings(mustGet(t, first, k)); !slices.Contains(got, "acknowledged") {
		t.Errorf("the other node keeps %q", got)
	}
	mustMerge(t, again, k, peers)
	if told != 1 {
		t.Errorf("reported %d times", told)
	}
}

// Writes that are acknowledged between a rollback and its detection survive under all keys, not
// only under the key that reveals the rollback. This holds even if a peer has discarded the write
// as known and kept only its request marker.
func TestProcessRollbackKeepsAllKeys(t *testing.T) {
	for _, how := range []string{"plain", "repeated"} {
		t.Run(how, func(t *testing.T) {
			write := func(s *Store, k Key, before vclock.Object, value string) vclock.Object {
				w := vclock.Write{Context: before.Context(), Value: []byte(value)}
				if how == "repeated" {
					w.RequestID = vclock.NewRequestID()
					w = w.Repeated()
				}
				return mustPut(t, s, k, w)
			}
			open := func() *Store {
				cfg := smallConfig(t.TempDir())
				cfg.Run = 7
				return mustOpen(t, cfg)
			}
			first, again := open(), open()
			keys := []Key{key("a"), key("b"), key("c")}
			peers := map[string]vclock.Object{}
			for _, k := range keys {
				peers[k.Name] = write(first, k, write(first, k, write(first, k, vclock.Object{}, "one"), "two"),
					"three")
			}
			for _, k := range keys {
				after := write(again, k, write(again, k, vclock.Object{}, "one"), "acknowledged")
				mustMerge(t, first, k, after) // The other node discards this acknowledged write.
				peers[k.Name] = mustGet(t, first, k)
			}
			for _, k := range keys {
				mustMerge(t, again, k, peers[k.Name])
				o := mustGet(t, again, k)
				if got := siblings(o); !slices.Contains(got, "acknowledged") {
					t.Errorf("%s here: %q", k.Name, got)
				}
				mustMerge(t, first, k, o)
				if got := siblings(mustGet(t, first, k)); !slices.Contains(got, "acknowledged") {
					t.Errorf("%s at the other node: %q", k.Name, got)
				}
			}
		})
	}
}

// A rollback can also be revealed by the context of a client that has read a lost write from
// another node. That context covers the reused dot of a value that the client has not read.
func TestProcessRollbackIsDetectedFromAContext(t *testing.T) {
	k, told := key("k"), 0
	open := func() *Store {
		cfg := smallConfig(t.TempDir())
		cfg.Run, observerOf(&cfg).StoreCorrupt = 7, func(string) { told++ }
		return mustOpen(t, cfg)
	}
	write := func(s *Store, read vclock.Object, value string) vclock.Object {
		return mustPut(t, s, k, vclock.Write{Context: read.Context(), Value: []byte(value)})
	}
	first, again := open(), open()
	three := write(first, write(first, write(first, vclock.Object{}, "one"), "two"), "three")
	write(again, write(again, vclock.Object{}, "one"), "acknowledged")
	everywhere, _ := vclock.Merge(three, write(again, three, "four"))
	if got := slices.Sorted(slices.Values(siblings(everywhere))); !slices.Equal(got, []string{"acknowledged", "four"}) || told != 1 {
		t.Errorf("%q, reported %d times", got, told)
	}
}

func siblings(o vclock.Object) (values []string) {
	for _, s := range o.Siblings {
		values = append(values, string(s.Value))
	}
	return values
}
