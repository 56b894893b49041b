package scan

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/cluster"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/ring"
)

// hint stores a record on a fallback for an owner.
func (c *fakeCluster) hint(fallback, owner int, r record) {
	hints, uuid := c.members[fallback].hints, c.ring.Members()[owner].UUID
	if hints[uuid] == nil {
		hints[uuid] = &fakeStore{parts: map[uint16][]record{}}
	}
	hints[uuid].merge(c.ring.Partition(r.name), r)
}

// sloppyWrite stores a record on exactly a write quorum. With a probability of hinted percent, a
// fallback acknowledges the write in place of an owner.
func (c *fakeCluster) sloppyWrite(rnd *rand.Rand, r record, hinted int) {
	p, n := c.ring.Partition(r.name), c.ring.EffectiveN(0)
	owners, fallbacks := c.ring.Preference(p)[:n], c.ring.Preference(p)[n:]
	for _, i := range rnd.Perm(n)[:n/2+1] {
		if len(fallbacks) > 0 && rnd.IntN(100) < hinted {
			c.hint(fallbacks[0], owners[i], r)
			fallbacks = fallbacks[1:]
		} else {
			c.members[owners[i]].store.merge(p, r)
		}
	}
}

// deliver hands the hints of one partition from a fallback to their owner.
func (c *fakeCluster) deliver(fallback int, owner string, p uint16) {
	hints := c.members[fallback].hints[owner]
	m, _ := c.ring.Index(owner)
	for _, r := range hints.parts[p] {
		c.members[m].store.merge(p, r)
	}
	delete(hints.parts, p)
}

// deliverSome delivers all hints of a fallback, or those of one partition, or none.
func (c *fakeCluster) deliverSome(rnd *rand.Rand) {
	fallback, chance := rnd.IntN(len(c.members)), rnd.IntN(12)
	for _, owner := range slices.Sorted(maps.Keys(c.members[fallback].hints)) {
		for p := range uint16(c.ring.Partitions()) {
			if chance == 0 || chance < 4 && rnd.IntN(c.ring.Partitions()) == 0 {
				c.deliver(fallback, owner, p)
			}
		}
	}
}

// sloppyHistory writes and deletes random keys. It returns the live keys of bucket b, and the
// buckets whose keys are never deleted.
func (c *fakeCluster) sloppyHistory(rnd *rand.Rand) (keys, buckets []string) {
	hinted, live := []int{5, 50, 100}[rnd.IntN(3)], map[string]bool{}
	for version := range byte(1 + rnd.IntN([]int{4, 100, 100}[rnd.IntN(3)])) {
		key := randomName(rnd, 3)
		live[key] = rnd.IntN(3) > 0
		c.sloppyWrite(rnd, record{name: ring.Key{Bucket: "b", Key: key}.Name(), live: live[key], version: version}, hinted)
		k := ring.Key{Type: "t", Bucket: randomName(rnd, 2), Key: key}
		c.sloppyWrite(rnd, record{name: k.Name(), live: true}, hinted)
		buckets = append(buckets, k.Bucket)
		// Tombstones let pages of hints end in the middle of a bucket.
		c.sloppyWrite(rnd, record{name: ring.Key{Type: "t", Bucket: k.Bucket, Key: key + "-deleted"}.Name()}, hinted)
	}
	maps.DeleteFunc(live, func(_ string, lives bool) bool { return !lives })
	slices.Sort(buckets)
	return slices.Sorted(maps.Keys(live)), slices.Compact(buckets)
}

// selected returns those of the sorted names that a query selects.
func selected(names []string, q Query) []string {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return !strings.HasPrefix(name, q.Prefix) || name < q.Start
	})
	if q.Limit > 0 {
		return names[:min(len(names), q.Limit)]
	}
	return names
}

// Writes are acknowledged by any mix of owners and fallbacks, hints are delivered at any moment of
// the list, and one member is down or fails in the middle. The list must be exact. It may fail only
// if a member reports hints and then does not list them.
func TestListingMatchesSloppyQuorumWrites(t *testing.T) {
	longtest.Heavy(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		complete, windowed, failed := 0, 0, 0
		for seed := range longtest.Sample[uint64](150, 600) {
			rnd := rand.New(rand.NewPCG(seed, 5))
			c := newCluster(t, 4+rnd.IntN(4), 1<<rnd.IntN(4), 3)
			c.useStates = true
			want, buckets := c.sloppyHistory(rnd)
			q := randomQuery(rnd, []string{"b"})
			if q.Type = ""; q.Bucket == "" {
				q.Type, want = "t", buckets
			}
			want = selected(want, q)
			if rnd.IntN(4) > 0 {
				c.smallPages(rnd)
				c.server.PageRecords, c.config.BufferBytes = 1+rnd.IntN(8), 1+rnd.IntN(3)*rnd.IntN(500)
			}
			if rnd.IntN(3) > 0 {
				c.beforeStep = func() { c.deliverSome(rnd) }
			}
			victim, pagesLeft := 1+rnd.IntN(len(c.members)-1), rnd.IntN(6)
			c.down[victim] = rnd.IntN(3) == 0
			c.intercept = func(_ context.Context, m int, _ request) error {
				c.mu.Lock()
				defer c.mu.Unlock()
				if m != victim || seed%2 == 0 {
					return nil
				}
				if pagesLeft--; pagesLeft < 0 {
					c.down[m] = true
					return errors.New("connection reset")
				}
				return nil
			}
			mixed := rnd.IntN(5) == 0
			for _, m := range c.members {
				m.old = mixed && rnd.IntN(2) == 0
			}
			co := c.newCoordinator()
			got, err := list(co, q)
			if !q.Sorted && q.Limit == 0 {
				slices.Sort(got)
			}
			// A fallback that fails after reporting its hints has the same effect as a fallback that
			// cannot list hints.
			if _, incomplete := errors.AsType[*IncompleteError](err); incomplete && (mixed || pagesLeft < 0) &&
				strings.Contains(err.Error(), "could not be read") {
				failed++
				continue
			}
			if err != nil || !slices.Equal(got, want) {
				t.Fatalf("seed %d: %+v: %v\n got %q\nwant %q", seed, q, err, got, want)
			}
			complete++
			if slices.ContainsFunc(c.calls, func(q request) bool { return q.hintsFor != "" && q.from != "" }) {
				windowed++
			}
			if mixed || seed%2 == 1 {
				continue
			}
			if n, err := co.Count(t.Context(), q); err != nil || n != int64(len(want)) {
				t.Fatalf("seed %d: count %+v: %d, %v; want %d", seed, q, n, err, len(want))
			}
		}
		t.Attr("listings", fmt.Sprintf("%d complete, %d of them with several pages of hints, %d failed", complete, windowed, failed))
		if complete < longtest.Sample(40, 400) || windowed < longtest.Sample(5, 50) || failed < longtest.Sample(2, 20) {
			t.Errorf("%d complete, %d with several pages of hints, %d failed: the cases are not covered", complete, windowed, failed)
		}
	})
}

// Two fallbacks have acknowledged a write. Both hints are delivered at each possible step of the
// list, and the owner that lists never receives the write.
func TestHintsDeliveredDuringListingAreNotMissed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for name, q := range queries {
			for moment := range 20 {
				c := newCluster(t, 5, 1, 3)
				c.useStates = true
				order := c.ring.Preference(0)
				c.self = order[0]
				for i := range 2 {
					c.hint(order[3+i], order[1+i], record{name: ring.Key{Bucket: "b", Key: "b"}.Name(), live: true})
				}
				// The owners report before the fallbacks.
				c.reportOrder = order
				steps := 0
				c.beforeStep = func() {
					if steps++; steps == moment {
						for i := range 2 {
							c.deliver(order[3+i], c.ring.Members()[order[1+i]].UUID, 0)
						}
					}
				}
				if got, err := list(c.newCoordinator(), q); err != nil || !slices.Equal(got, []string{"b"}) {
					t.Errorf("%s, delivered at step %d: %q, %v", name, moment, got, err)
				}
			}
		}
	})
}

// A hint makes a list merge the replicas of its own partition only, and only for its own bucket.
func TestHintsAffectOnlyTheirPartitionAndBucket(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 16, 3)
		c.useStates = true
		for i := range 50 {
			k := ring.Key{Bucket: "other", Key: fmt.Sprint(i)}
			if i == 0 {
				k.Bucket = "b"
			}
			order := c.ring.Preference(c.ring.Partition(k.Name()))
			c.hint(order[3], order[0], record{name: k.Name(), live: true})
		}
		got, err := list(c.newCoordinator(), Query{Bucket: "b"})
		merged := map[uint16]bool{}
		for _, q := range c.calls {
			for _, p := range q.partitions {
				if q.hintsFor == "" && q.mode == keysWithVersions {
					merged[p] = true
				}
			}
		}
		if err != nil || !slices.Equal(got, []string{"0"}) || len(merged) != 1 {
			t.Errorf("listed %q, %v, and merged the partitions %v; want one key and one partition", got, err, merged)
		}
	})
}

// A corrupt hint may be the only copy of a write that can be reached, so it is never skipped.
func TestCorruptHintFailsTheList(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 1, 3)
		order := c.ring.Preference(0)
		c.useStates, c.self, c.down[order[2]] = true, order[0], true
		c.hint(order[3], order[1], record{name: ring.Key{Bucket: "b", Key: "k"}.Name(), live: true, corrupt: true})
		for name, q := range queries {
			_, err := list(c.newCoordinator(), q)
			if _, incomplete := errors.AsType[*IncompleteError](err); !incomplete || !strings.Contains(err.Error(), "corrupt") {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

// After a ring change, a list continues with partitions at different positions. A hint for a key
// that the list has passed must not make the key appear twice.
func TestHintsForPassedKeysAreOmitted(t *testing.T) {
	t.Parallel()
	placement := testRing(t, 3, 1, 3)
	page := func(keys ...string) string {
		var b []byte
		for _, key := range keys {
			b = wire.AppendBytes(wire.AppendBytes(b, key), "versions")
		}
		return string(b)
	}
	for at, want := range map[position]string{{}: page("a", "b", "c"), {from: "b"}: page("b", "c"), {done: true}: ""} {
		r := &run{
			progress: &progress{positions: []position{at}}, view: &cluster.View{Ring: placement}, hints: hintWindow{end: "d"},
		}
		r.addHints(keysWithVersions, page("a", "b", "c", "d"))
		got := ""
		for _, src := range r.hints.sources {
			got += src.rest
		}
		if got != want {
			t.Errorf("at %+v: kept %q, want %q", at, got, want)
		}
	}
}
