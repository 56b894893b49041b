package cleanup

import (
	"context"
	"errors"
	"slices"
	"testing"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// fixedReplicas is a store that has the same object under every name.
type fixedReplicas struct {
	object           vclock.Object
	readErr, syncErr error
}

func (c fixedReplicas) Get(uint16, string) (vclock.Object, error) { return c.object, c.readErr }

func (c fixedReplicas) Merge(_ uint16, _ string, _ vclock.Object, done func(error)) { done(c.syncErr) }

func TestServeHasVersions(t *testing.T) {
	actors := vclock.NewActors(7)
	after := func(r vclock.Record) vclock.Record { return r.Put(vclock.Write{Context: r.Object.Clock}, actors) }
	earlier := after(vclock.Record{})
	misplaced := after(earlier)
	name, r := ring.Key{Bucket: "b", Key: "k"}.Name(), newCluster(t).ring
	for what, c := range map[string]struct {
		fixedReplicas
		place int // the member's position in the key's preference list
		want  bool
	}{
		"the same":                {fixedReplicas: fixedReplicas{object: misplaced.Object}, want: true},
		"a later version":         {fixedReplicas: fixedReplicas{object: after(misplaced).Object}, want: true},
		"an earlier version":      {fixedReplicas: fixedReplicas{object: earlier.Object}},
		"a concurrent version":    {fixedReplicas: fixedReplicas{object: after(vclock.Record{Object: earlier.Object}).Object}},
		"nothing":                 {},
		"a corrupt record":        {fixedReplicas: fixedReplicas{object: misplaced.Object, readErr: errUnreadable}},
		"a disk that fails":       {fixedReplicas: fixedReplicas{object: misplaced.Object, syncErr: errors.New("fenced")}},
		"the same, but misplaced": {fixedReplicas: fixedReplicas{object: misplaced.Object}, place: 3},
	} {
		view := &cluster.View{Ring: r, Self: r.Preference(r.Partition(name))[c.place], N: func(string) int { return 3 }}
		ask := NewHasVersions(func(_ context.Context, _ string, _ cluster.Kind, request []byte) ([]byte, error) {
			return ServeHasVersions(view, c.fixedReplicas, request)
		})
		has, err := ask(t.Context(), "owner", []cluster.Item{{Name: name, Object: misplaced.Object}})
		if !errors.Is(err, c.syncErr) || slices.Contains(has, true) != c.want {
			t.Errorf("the member has %s, and responds %v, %v", what, has, err)
		}
	}
}

func FuzzHasRequest(f *testing.F) {
	var items []cluster.Item
	for i, key := range []string{"anna", "anne", "ann", "bob"} {
		clock := vclock.Clock{{Actor: vclock.Actor{Run: 7, Epoch: 1}, Counter: uint64(i + 1)}}
		items = append(items, cluster.Item{Name: ring.Key{Bucket: "b", Key: key}.Name(), Object: vclock.Object{Clock: clock}})
	}
	same := func(a, b cluster.Item) bool { return a.Name == b.Name && a.Object.Clock.Equal(b.Object.Clock) }
	whole := encodeHasRequest(items)
	if got, err := decodeHasRequest(whole); err != nil || !slices.EqualFunc(got, items, same) {
		f.Fatalf("%v, %v; want %v", got, err, items)
	}
	for end := range len(whole) + 1 {
		f.Add(whole[:end])
	}
	f.Add([]byte{1, 9, 0, 0}) // The shared prefix is longer than the previous name.
	f.Fuzz(func(t *testing.T, b []byte) {
		if items, err := decodeHasRequest(b); err == nil {
			if again, err := decodeHasRequest(encodeHasRequest(items)); err != nil || !slices.EqualFunc(again, items, same) {
				t.Errorf("%v comes back as %v, %v", items, again, err)
			}
		}
	})
}
