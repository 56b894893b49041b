package scan

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"cartwheel/internal/data/coverage"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/ring"
)

func TestChooseReadSet(t *testing.T) {
	t.Parallel()
	at := func(sum RootHash) MemberState { return MemberState{RootHashes: map[int][]RootHash{3: {sum}}} }
	down := MemberState{Unresponsive: true}
	unread := func(sum RootHash) MemberState { s := at(sum); s.DataLoss = "marks the owner of unread hints"; return s }
	type choice struct {
		members  []int
		merge    bool
		required int
	}
	anyOf := func(members ...int) choice { return choice{members, false, 1} }
	all := func(enough int, members ...int) choice { return choice{members, true, enough} }
	for _, c := range []struct {
		what     string
		standing []MemberState
		hinted   bool
		want     choice
	}{
		{"n=1", []MemberState{at(HashUnknown)}, false, anyOf(0)},
		{"n=1, with hints", []MemberState{at(1)}, true, all(1, 0)},
		{"n=1, down", []MemberState{down}, false, choice{required: 1}},
		{"n=2, one down", []MemberState{at(1), down}, false, anyOf(0)},
		{"n=2, different", []MemberState{at(1), at(2)}, false, all(1, 0, 1)},
		{"n=3, equal", []MemberState{at(1), at(1), at(1)}, false, anyOf(0, 1, 2)},
		{"n=3, empty", []MemberState{at(0), at(0), at(0)}, false, anyOf(0, 1, 2)},
		{"n=3, equal, with hints", []MemberState{at(1), at(1), at(1)}, true, all(2, 0, 1, 2)},
		{"n=3, two equal and one down", []MemberState{at(1), down, at(1)}, false, anyOf(0, 2)},
		{"n=3, one down, with hints", []MemberState{at(1), down, at(1)}, true, all(2, 0, 2)},
		{"n=3, one differs", []MemberState{at(1), at(2), at(1)}, false, all(2, 0, 1, 2)},
		{"n=3, one has no sum", []MemberState{at(1), at(1), at(HashUnknown)}, false, all(2, 0, 1, 2)},
		{"n=3, none has a sum", []MemberState{at(HashUnknown), at(HashUnknown), at(HashUnknown)}, false, all(2, 0, 1, 2)},
		{"n=3, two different", []MemberState{at(1), at(2), down}, false, all(2, 0, 1)},
		{"n=3, one left", []MemberState{at(1), down, down}, false, choice{required: 2}},
		{"n=3, one left, with hints", []MemberState{at(1), down, down}, true, choice{required: 2}},
		{"n=3, one down and one recovering", []MemberState{at(1), at(HashRecovering), down}, false, choice{required: 2}},
		{"n=3, unread hints for one", []MemberState{at(1), at(1), unread(2)}, false, all(2, 0, 1, 2)},
		{"n=3, unread hints for two", []MemberState{unread(1), unread(1), at(1)}, false, choice{required: 2}},
		{"n=3, unread hints for one, and one down", []MemberState{unread(1), at(1), down}, false, choice{required: 2}},
		{"n=5, three equal", []MemberState{at(1), down, at(1), down, at(1)}, false, anyOf(0, 2, 4)},
		{"n=5, two left", []MemberState{at(1), down, at(1), down, down}, false, choice{required: 3}},
	} {
		owners := []int{0, 1, 2, 3, 4}[:len(c.standing)]
		members, hints := testRing(t, 5, 1, 3).Members(), hintState{areFound: c.hinted}
		for m, state := range c.standing {
			if state.DataLoss != "" {
				hints.unreadFor = append(hints.unreadFor, members[m].UUID)
			}
		}
		set := chooseReadSet(members, coverage.Of(owners), c.standing, 3, 0, hints)
		got := choice{required: set.Required}
		if set.IsCovered() && !set.isEqual {
			got = all(set.Required, set.Readable...)
		} else if set.isEnough() {
			got = anyOf(set.Readable...)
		}
		if !reflect.DeepEqual(got, c.want) {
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

// write stores a new version of a key on a write quorum of its owners, and on a random number of
// the others.
func (c *fakeCluster) write(rnd *rand.Rand, k ring.Key, version byte, live bool) {
	name := k.Name()
	p := c.ring.Partition(name)
	owners := slices.Clone(c.ring.Preference(p)[:c.ring.EffectiveN(0)])
	rnd.Shuffle(len(owners), func(i, j int) { owners[i], owners[j] = owners[j], owners[i] })
	for _, m := range owners[:len(owners)/2+1+rnd.IntN((len(owners)+1)/2)] {
		c.members[m].store.merge(p, record{name: name, live: live, version: version})
	}
}

// Each write and delete has reached a write quorum, but not every owner. A listing must either fail
// or return exactly the keys that a read would find. This holds when members are down, recovering,
// corrupt or of an older release, and when they fail during the listing.
func TestListingMatchesQuorumWrites(t *testing.T) {
	longtest.Heavy(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		complete, merged, incomplete := 0, 0, 0
		for seed := range longtest.Sample[uint64](100, 400) {
			rnd := rand.New(rand.NewPCG(seed, 3))
			c := newCluster(t, 3+rnd.IntN(3), 1<<rnd.IntN(5), 1+rnd.IntN(3))
			c.useStates = true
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
				c.injectFaults(rnd)
			}
			var want []string
			for name, live := range shown {
				if live {
					want = append(want, name)
				}
			}
			slices.Sort(want)
			q := Query{Bucket: "b", Sorted: rnd.IntN(2) == 0}
			co := c.newCoordinator()
			got, err := list(co, q)
			slices.Sort(got)
			if _, incompleteErr := errors.AsType[*IncompleteError](err); incompleteErr {
				incomplete++
				continue
			}
			complete++
			if slices.ContainsFunc(c.calls, func(q request) bool { return q.mode == keysWithVersions }) {
				merged++
			}
			extra := slices.DeleteFunc(slices.Clone(got), func(name string) bool { return slices.Contains(want, name) })
			for _, name := range want {
				if !slices.Contains(got, name) {
					t.Errorf("seed %d: %+v lacks %q", seed, q, name)
				}
			}
			if err != nil || len(slices.Compact(slices.Clone(got))) != len(got) || len(extra) > 0 {
				t.Errorf("seed %d: %+v: %v, %q too much of %q", seed, q, err, extra, got)
			}
			if n, err := co.Count(context.Background(), q); err == nil && n != int64(len(want)) {
				t.Errorf("seed %d: counted %d, want %d", seed, n, len(want))
			}
			if t.Failed() {
				return
			}
		}
		t.Attr("listings", fmt.Sprintf("%d complete, %d of them merged from several replicas, %d incomplete", complete,
			merged, incomplete))
		if complete < longtest.Sample(10, 100) || merged < longtest.Sample(5, 50) || incomplete < longtest.Sample(2, 20) {
			t.Errorf("%d complete, %d merged, %d incomplete: the faults do not cover all cases", complete, merged, incomplete)
		}
	})
}

// If all replicas are equal, a listing reads one replica of each partition, as it does without
// replica states.
func TestEqualReplicasAreReadOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for name, q := range queries {
			c := newFilledCluster(t, 400)
			before := c.newCoordinator()
			checkListing(t, c, before, q)
			pages := c.requestCount()
			c.useStates = true
			checkListing(t, c, c.newCoordinator(), q)
			if n := c.requestCount() - pages; n >= 2*pages { // On a busy machine, some pages reach their deadline early.
				t.Errorf("%s: %d pages, %d without replica states", name, n, pages)
			}
		}
	})
}

// A listing of buckets must read the owners for every n_val in use. The only owner for n_val 1 may
// have missed the writes to a bucket with n_val 3.
func TestBucketListingReadsOwnersOfEveryNVal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 8, 3)
		c.useStates = true
		c.nVals = []int{1, 3}
		var want []string
		for i := range 40 {
			k := ring.Key{Bucket: fmt.Sprintf("b%02d", i), Key: "k"}
			want = append(want, k.Bucket)
			c.put(k, 3, true)
			p := c.ring.Partition(k.Name())
			s := c.members[c.ring.Preference(p)[0]].store // The first owner has missed the write.
			s.parts[p] = slices.DeleteFunc(s.parts[p], func(r record) bool { return r.name == k.Name() })
		}
		got, err := list(c.newCoordinator(), Query{Sorted: true})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%d of %d buckets, %v", len(got), len(want), err)
		}
	})
}
