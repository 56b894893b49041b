package listing

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"cartwheel/ring"
)

func TestCover(t *testing.T) {
	t.Parallel()
	at := func(sum Sum) Standing { return Standing{Sums: map[int][]Sum{3: {sum}}} }
	down := Standing{Silent: true}
	unread := func(sum Sum) Standing { s := at(sum); s.unreadHints = ErrMalformed; return s }
	anyOf := func(members ...int) cover { return cover{members, false, 1} }
	all := func(enough int, members ...int) cover { return cover{members, true, enough} }
	for _, c := range []struct {
		what     string
		standing []Standing
		hinted   bool
		want     cover
	}{
		{"n=1", []Standing{at(Unsummed)}, false, anyOf(0)},
		{"n=1, with hints", []Standing{at(1)}, true, all(1, 0)},
		{"n=1, down", []Standing{down}, false, cover{enough: 1}},
		{"n=2, one down", []Standing{at(1), down}, false, anyOf(0)},
		{"n=2, different", []Standing{at(1), at(2)}, false, all(1, 0, 1)},
		{"n=3, equal", []Standing{at(1), at(1), at(1)}, false, anyOf(0, 1, 2)},
		{"n=3, empty", []Standing{at(0), at(0), at(0)}, false, anyOf(0, 1, 2)},
		{"n=3, equal, with hints", []Standing{at(1), at(1), at(1)}, true, all(2, 0, 1, 2)},
		{"n=3, two equal and one down", []Standing{at(1), down, at(1)}, false, anyOf(0, 2)},
		{"n=3, one down, with hints", []Standing{at(1), down, at(1)}, true, all(2, 0, 2)},
		{"n=3, one differs", []Standing{at(1), at(2), at(1)}, false, all(2, 0, 1, 2)},
		{"n=3, one has no sum", []Standing{at(1), at(1), at(Unsummed)}, false, all(2, 0, 1, 2)},
		{"n=3, none has a sum", []Standing{at(Unsummed), at(Unsummed), at(Unsummed)}, false, all(2, 0, 1, 2)},
		{"n=3, two different", []Standing{at(1), at(2), down}, false, all(2, 0, 1)},
		{"n=3, one left", []Standing{at(1), down, down}, false, cover{enough: 2}},
		{"n=3, one left, with hints", []Standing{at(1), down, down}, true, cover{enough: 2}},
		{"n=3, one down and one recovering", []Standing{at(1), at(Doubtful), down}, false, cover{enough: 2}},
		{"n=3, unread hints for one", []Standing{at(1), at(1), unread(2)}, false, all(2, 0, 1, 2)},
		{"n=3, unread hints for two", []Standing{unread(1), unread(1), at(1)}, false, cover{enough: 2}},
		{"n=3, unread hints for one, and one down", []Standing{unread(1), at(1), down}, false, cover{enough: 2}},
		{"n=5, three equal", []Standing{at(1), down, at(1), down, at(1)}, false, anyOf(0, 2, 4)},
		{"n=5, two left", []Standing{at(1), down, at(1), down, down}, false, cover{enough: 3}},
	} {
		owners := []int{0, 1, 2, 3, 4}[:len(c.standing)]
		if got := coverOf(owners, c.standing, 3, 0, c.hinted); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, want %+v", c.what, got, c.want)
		}
	}
}

// merge stores a record, unless the store has a newer version of it.
func (s *fakeStore) merge(p uint16, r record) {
	at, found := slices.BinarySearchFunc(s.parts[p], r.name,
		func(r record, name string) int { return strings.Compare(r.name, name) })
	if !found {
		s.parts[p] = slices.Insert(s.parts[p], at, r)
	} else if s.parts[p][at].version < r.version {
		s.parts[p][at] = r
	}
}

// write gives a write quorum of the owners of a key a new version, and some of the others.
func (c *fakeCluster) write(rnd *rand.Rand, k ring.Key, version byte, live bool) {
	name := k.Name()
	p := c.ring.Partition(name)
	owners := slices.Clone(c.ring.Preference(p)[:c.ring.EffectiveN(0)])
	rnd.Shuffle(len(owners), func(i, j int) { owners[i], owners[j] = owners[j], owners[i] })
	for _, m := range owners[:len(owners)/2+1+rnd.IntN((len(owners)+1)/2)] {
		c.members[m].store.merge(p, record{name: name, live: live, version: version})
	}
}

// Each write and each deletion has reached a write quorum, and some owners lack it: a list has
// exactly what a reader would see, or is an error, whoever is away, in doubt, damaged, of the
// version before, or dies in the middle.
//
//test:heavy
func TestListsHaveWhatAQuorumHas(t *testing.T) {
	t.Parallel()
	complete, merged, incomplete := 0, 0, 0
	for seed := range uint64(400) {
		rnd := rand.New(rand.NewPCG(seed, 3))
		c := newCluster(t, 3+rnd.IntN(3), 1<<rnd.IntN(5), 1+rnd.IntN(3))
		c.told = true
		ever, shown := map[string]bool{}, map[string]bool{}
		for version := range byte(1 + rnd.IntN(200)) {
			name := randomName(rnd, 3)
			ever[name], shown[name] = true, rnd.IntN(3) > 0
			c.write(rnd, ring.Key{Bucket: "b", Key: name}, version, shown[name])
		}
		if rnd.IntN(2) == 0 {
			c.smallPages(rnd)
		}
		if rnd.IntN(3) > 0 {
			c.breakMembers(rnd)
		}
		plain := rnd.IntN(4) == 0
		if plain {
			c.members[rnd.IntN(len(c.members))].standing.Plain = true
		}
		var want []string
		for name, live := range shown {
			if live {
				want = append(want, name)
			}
		}
		slices.Sort(want)
		q := Query{Bucket: "b", Sorted: rnd.IntN(2) == 0}
		co := c.serve()
		got, err := list(co, q)
		slices.Sort(got)
		if _, lack := errors.AsType[*IncompleteError](err); lack {
			incomplete++
			continue
		}
		complete++
		if slices.ContainsFunc(c.calls, func(q request) bool { return q.mode == keysVersions }) {
			merged++
		}
		extra := slices.DeleteFunc(slices.Clone(got), func(name string) bool { return slices.Contains(want, name) })
		for _, name := range want {
			if !slices.Contains(got, name) {
				t.Errorf("seed %d: %+v lacks %q", seed, q, name)
			}
		}
		// Who tells no versions may show what was deleted elsewhere.
		if err != nil || len(slices.Compact(slices.Clone(got))) != len(got) || len(extra) > 0 && !plain {
			t.Errorf("seed %d: %+v: %v, %q too much of %q", seed, q, err, extra, got)
		}
		if n, err := co.Count(context.Background(), q); err == nil && !plain && n != int64(len(want)) {
			t.Errorf("seed %d: counted %d, want %d", seed, n, len(want))
		}
		if t.Failed() {
			return
		}
	}
	t.Attr("listings", fmt.Sprintf("%d complete, %d of them merged from several copies, %d incomplete", complete,
		merged, incomplete))
	if complete < 100 || merged < 50 || incomplete < 20 {
		t.Errorf("%d complete, %d merged, %d incomplete: the faults are not those meant", complete, merged, incomplete)
	}
}

// As long as copies are equal a list reads one of each partition, as it did before it asked for sums.
func TestEqualCopiesAreReadOnce(t *testing.T) {
	t.Parallel()
	for name, q := range queries {
		c := filled(t, 400)
		before := c.serve()
		check(t, c, before, q)
		pages := c.asked()
		c.told = true
		check(t, c, c.serve(), q)
		if n := c.asked() - pages; n >= 2*pages { // a busy machine ends some pages earlier
			t.Errorf("%s: %d pages, %d without asking for sums", name, n, pages)
		}
	}
}

// A list of buckets needs the owners of every n_val in use: a bucket of three copies may be missing
// at the only owner of one with one copy.
func TestBucketsOfEveryLevel(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, 8, 3)
	c.told = true
	c.levels = []int{1, 3}
	var want []string
	for i := range 40 {
		k := ring.Key{Bucket: fmt.Sprintf("b%02d", i), Key: "k"}
		want = append(want, k.Bucket)
		c.put(k, 3, true)
		p := c.ring.Partition(k.Name())
		s := c.members[c.ring.Preference(p)[0]].store // it missed the write
		s.parts[p] = slices.DeleteFunc(s.parts[p], func(r record) bool { return r.name == k.Name() })
	}
	got, err := list(c.serve(), Query{Sorted: true})
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%d of %d buckets, %v", len(got), len(want), err)
	}
}
