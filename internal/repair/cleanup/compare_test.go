package cleanup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"testing"
	"weak"

	"cartwheel/internal/cluster"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// fixedReplicas is a store that has the same object under every name.
type fixedReplicas struct {
	object           vclock.Object
	readErr, syncErr error
}

func (c fixedReplicas) Get(uint16, string) (vclock.Object, error) { return c.object, c.readErr }

func (fixedReplicas) ScanOutlines(uint16, string, func(), func(string, vclock.Object) bool, func(string, vclock.Object, error) bool) error {
	return errUnreadable
}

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

// sortedReplicas is a store of one partition, which counts its reads. Its scans strip the values that are not needed.
type sortedReplicas struct {
	fixedReplicas
	objects       map[string]vclock.Object // a missing object stands for a corrupt record
	gets, scanned int
}

func (s *sortedReplicas) read(name string) (vclock.Object, error) {
	o, exists := s.objects[name]
	if exists && o.Missing() {
		return o, errUnreadable
	}
	return o, nil
}

func (s *sortedReplicas) Get(_ uint16, name string) (vclock.Object, error) {
	s.gets++
	return s.read(name)
}

func (s *sortedReplicas) ScanOutlines(_ uint16, after string, _ func(), needsValues func(string, vclock.Object) bool,
	visit func(string, vclock.Object, error) bool) error {
	for _, name := range slices.Sorted(maps.Keys(s.objects)) {
		if name <= after {
			continue
		}

		s.scanned++
		o, err := s.read(name)
		if !needsValues(name, o) {
			o.Siblings = nil
		}
		if !visit(name, o, err) {
			break
		}
	}
	return nil
}

// The law: readReplicas equals a lookup of each key, and costs no more than a few records for each.
func TestReadReplicasEqualsLookups(t *testing.T) {
	view := &cluster.View{Ring: newCluster(t).ring}
	var names []string
	for i := 0; len(names) < 200; i++ {
		if name := (ring.Key{Bucket: "b", Key: fmt.Sprint(i)}).Name(); view.Ring.Partition(name) == 0 {
			names = append(names, name)
		}
	}
	slices.Sort(names)

	r, actors := rand.New(rand.NewPCG(longtest.Seed(t), 0)), vclock.NewActors(7)
	for _, share := range []struct{ stored, corrupt, asked float64 }{{1, 0, 1}, {0.7, 0.1, 0.7}, {1, 0, 0.03}, {0.05, 0, 1}, {0, 0, 1}} {
		store := &sortedReplicas{objects: map[string]vclock.Object{}}
		var items []cluster.Item
		for _, name := range names {
			if r.Float64() < share.stored {
				store.objects[name] = vclock.Record{}.Put(vclock.Write{Value: []byte(name)}, actors).Object
			}
			if r.Float64() < share.corrupt {
				store.objects[name] = vclock.Object{}
			}
			if r.Float64() < share.asked {
				items = append(items, cluster.Item{Name: name})
			}
		}

		var locals []cluster.Item
		readReplicas(view, store, items, func(_, local cluster.Item) { locals = append(locals, local) })
		if len(locals) != len(items) {
			t.Fatalf("%+v: %d records for %d keys", share, len(locals), len(items))
		}

		for i, got := range locals {
			if want := store.objects[items[i].Name]; got.Name != items[i].Name || !reflect.DeepEqual(got.Object, want) {
				t.Errorf("%+v: %q has %v, want %v", share, items[i].Name, got.Object, want)
			}
		}

		isDense := share.stored == 1 && share.asked == 1
		if isDense && store.gets != 1 || store.scanned > len(items)*(maxSkippedRecords+1) {
			t.Errorf("%+v: %d lookups and %d scanned records for %d keys", share, store.gets, store.scanned, len(items))
		}
	}
}

// freshReplicas allocates a value for each read, and counts how many of them are in memory at once.
type freshReplicas struct {
	fixedReplicas
	values   []weak.Pointer[byte]
	mostLive int
}

func (f *freshReplicas) Get(uint16, string) (vclock.Object, error) {
	runtime.GC()
	f.values = slices.DeleteFunc(f.values, func(p weak.Pointer[byte]) bool { return p.Value() == nil })
	f.mostLive = max(f.mostLive, len(f.values))

	o := vclock.Record{}.Put(vclock.Write{Value: make([]byte, 1024)}, vclock.NewActors(7)).Object
	f.values = append(f.values, weak.Make(&o.Siblings[0].Value[0]))
	return o, nil
}

// The sender limits the size of its own records, but the owner's newer values can have any size.
func TestServeHasVersionsKeepsFewValues(t *testing.T) {
	view := &cluster.View{Ring: newCluster(t).ring, N: func(string) int { return 3 }}
	var items []cluster.Item
	for i := range 20 {
		items = append(items, cluster.Item{Name: ring.Key{Bucket: "b", Key: fmt.Sprint(i)}.Name()})
	}

	store := &freshReplicas{}
	if _, err := ServeHasVersions(view, store, encodeHasRequest(items)); err != nil || store.mostLive > 3 {
		t.Errorf("%d of %d values were in memory at once, and the error is %v", store.mostLive, len(items), err)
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
