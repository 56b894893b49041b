package scan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/props"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// A reader reads the bucket b in one way, and returns its live keys with their values, or with "" if it has none.
type reader func(*Coordinator, Query) (map[string]string, error)

func valueOf(o vclock.Object) string { return string(o.Siblings[0].Value) }

func readNames(co *Coordinator, q Query) (map[string]string, error) {
	names, err := list(co, q)
	found := map[string]string{}
	for _, name := range names {
		found[name] = ""
	}
	if len(found) != len(names) {
		return nil, fmt.Errorf("names are repeated in %q", names)
	}
	return found, err
}

func readRows(co *Coordinator, q Query) (map[string]string, error) {
	found := map[string]string{}
	return found, co.Rows(context.Background(), q, func(rows []Row) error {
		for _, row := range rows {
			// This stands for a quorum read that has missed the key.
			o, _, err := row.AddTo(context.Background(), vclock.Object{}, co, q)
			if err == nil && o.Missing() {
				o, err = co.Load(context.Background(), q, row.Key)
			}
			if err != nil {
				return err
			}
			if o.Lives(time.Now(), false) {
				found[row.Key] = valueOf(o)
			}
		}
		return nil
	})
}

func readAllRecords(co *Coordinator, q Query) (map[string]string, error) {
	found := map[string]string{}
	for p := range uint16(co.cfg.View().Ring.Partitions()) {
		for next := (RecordQuery{Partition: p, Bucket: q.Bucket, Limit: 3, Gaps: q.Gaps}); ; {
			page, after, err := co.Records(context.Background(), next)
			if err != nil {
				return nil, err
			}
			for _, r := range page {
				if key, _ := ring.ParseName(r.Name); r.Object.Lives(time.Now(), false) {
					found[key.Key] = valueOf(r.Object)
				}
			}
			if next.After = after; after == "" {
				break
			}
		}
	}
	return found, nil
}

func readHits(co *Coordinator, q Query) (map[string]string, error) {
	query := HitQuery{
		Query: q, Terms: Terms{WithObjects: true},
		Check:    func(*cluster.View, []MemberState) error { return nil },
		FindTerm: func(_ Hit, o vclock.Object) (string, bool) { return "t", o.Lives(time.Now(), false) },
		Accepts:  func(string) (bool, error) { return true, nil },
	}

	found := map[string]string{}
	return found, co.Hits(context.Background(), query, func(hits []Hit) error {
		for _, hit := range hits {
			if found[hit.Key] != "" {
				return fmt.Errorf("the key %q is repeated", hit.Key)
			}
			found[hit.Key] = valueOf(hit.Object)
		}
		return nil
	})
}

var readers = map[string]reader{
	"names": readNames, "rows": readRows, "records": readAllRecords, "hits": readHits,
	"sorted names": func(co *Coordinator, q Query) (map[string]string, error) {
		q.Limit = 1000
		return readNames(co, q)
	},
}

// acknowledge stores a record in w slots of its partition. A slot is filled by its owner, or by a
// fallback node with a hint for that owner or for a former one.
func (c *fakeCluster) acknowledge(rnd *rand.Rand, r record, n, w int, hintChance float64) {
	p := c.ring.Partition(r.name)
	order := c.ring.Preference(p)

	for i, slot := range rnd.Perm(n)[:w] {
		store := c.members[order[slot]].store
		if rnd.Float64() < hintChance {
			owner := []string{"", "", "former-"}[rnd.IntN(3)] + c.ring.Members()[order[slot]].UUID
			hints := c.members[order[n+i]].hints
			if hints[owner] == nil {
				hints[owner] = &fakeStore{parts: map[uint16][]record{}}
			}
			store = hints[owner]
		}
		store.merge(p, r)
	}
}

// disturb lets members be down or recovering, or fail after some requests.
func (c *fakeCluster) disturb(rnd *rand.Rand) {
	requestsLeft := map[int]int{}
	for m := range c.members {
		switch rnd.IntN(16) {
		case 0:
			c.down[m] = m != c.self
		case 1:
			c.members[m].recovering[0] = true
		case 2, 3:
			requestsLeft[m] = rnd.IntN(3)
		}
	}

	c.interceptFetch = func(m int) error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if left, mayFail := requestsLeft[m]; mayFail {
			if requestsLeft[m]--; left <= 0 {
				return errors.New("connection reset")
			}
		}
		return nil
	}
	c.intercept = func(_ context.Context, m int, _ request) error { return c.interceptFetch(m) }
}

// The law: a read reflects every write that the bucket's write quorum has acknowledged, or it fails. A partial read
// differs only in its gaps.
func TestEveryReadIsCompleteOrFails(t *testing.T) {
	t.Parallel()
	for name, read := range readers {
		synctest.Test(t, func(t *testing.T) {
			complete, failed, seeds := 0, 0, longtest.Sample[uint64](300, 3000)
			for seed := range seeds {
				rnd := rand.New(rand.NewPCG(seed, 6))
				n := 1 + rnd.IntN(4)
				w := []int{n/2 + 1, 1 + rnd.IntN(n)}[rnd.IntN(2)]

				c := newCluster(t, 8, 2, n)
				c.useStates, c.self = true, rnd.IntN(8)
				c.config.PageBytes, c.server.PageRecords = minPageBytes, 1+rnd.IntN(20)
				c.config.Buckets = func(string, string, bool) []props.Properties {
					return []props.Properties{{NVal: n, W: props.Quorum(w), RW: props.Quorum(w), DW: 1, SloppyQuorum: true}}
				}

				want, hintChance := map[string]string{}, []float64{0, 0.05, 0.4}[rnd.IntN(3)]
				for i := range 1 + rnd.IntN(12) {
					key := ring.Key{Bucket: "b", Key: fmt.Sprint("k", i)}
					c.put(key, n, rnd.IntN(2) == 0)

					last := record{name: key.Name(), live: rnd.IntN(2) == 0, version: 1}
					c.acknowledge(rnd, last, n, w, hintChance)
					if last.live {
						want[key.Key] = valueOf(last.object())
					}
				}

				valueBytes := []int64{0, 2 * maxRowBytes}[rnd.IntN(2)]
				for _, m := range c.members {
					m.store.size = valueBytes
				}
				c.disturb(rnd)

				q := Query{Bucket: "b"}
				if rnd.IntN(2) == 0 {
					q.Gaps = coverage.Gaps{}
				}
				got, err := read(c.newCoordinator(), q)
				if _, isIncomplete := errors.AsType[*IncompleteError](err); isIncomplete && q.Gaps == nil {
					failed++
					continue
				}
				if err != nil {
					t.Fatalf("%s, seed %d: %v", name, seed, err)
				}

				for i := range 12 {
					key := ring.Key{Bucket: "b", Key: fmt.Sprint("k", i)}
					_, isInGap := q.Gaps[c.ring.Partition(key.Name())]
					value, isFound := got[key.Key]
					if !isInGap && (isFound != (want[key.Key] != "") || value != "" && value != want[key.Key]) {
						t.Fatalf("%s, seed %d, N=%d, W=%d: got %q, want %q", name, seed, n, w, got, want)
					}
				}
				if len(q.Gaps) == 0 {
					complete++
				}
			}
			if complete < int(seeds)/4 || failed < int(seeds)/20 {
				t.Errorf("%s: %d reads were complete, and %d have failed", name, complete, failed)
			}
		})
	}
}

// One owner has missed a delete. After that owner's page has been read, the delete reaches it, and all owners reap the tombstone.
func TestReapingDuringAReadBringsNoKeyBack(t *testing.T) {
	t.Parallel()
	for name, read := range readers {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 3, 1, 3)
			c.useStates = true
			key := ring.Key{Bucket: "b", Key: "k"}
			c.put(key, 3, true)
			for _, m := range c.members[1:] {
				m.store.merge(0, record{name: key.Name(), version: 1})
			}

			start := time.Now()
			c.config.ReapEpoch = func(uint16) uint64 { return uint64(min(1, time.Since(start)/time.Second)) }
			c.beforeStep = func() {
				for _, m := range c.members {
					if c.config.ReapEpoch(0) > 0 {
						clear(m.store.parts)
					}
				}
			}
			c.intercept = func(_ context.Context, m int, _ request) error {
				if m > 0 {
					time.Sleep(time.Until(start.Add(time.Second)))
				}
				return nil
			}

			if got, err := read(c.newCoordinator(), Query{Bucket: "b"}); err != nil || len(got) > 0 {
				t.Errorf("%s: got %q, %v", name, got, err)
			}
		})
	}
}

// One replica has missed the delete of a bucket's only key, or only hints have that delete.
func TestBucketsWithOnlyDeletedKeysAreNotListed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 8, 3)
		c.useStates = true

		var want []string
		for i := range 90 {
			key := ring.Key{Bucket: fmt.Sprintf("b%02d", i), Key: "k"}
			p := c.ring.Partition(key.Name())
			order := c.ring.Preference(p)
			tombstone := record{name: key.Name(), version: 1}
			c.put(key, 3, true)

			switch {
			case i%3 == 0:
				want = append(want, key.Bucket)
			case p%2 == 0:
				c.members[order[0]].store.merge(p, tombstone)
				c.members[order[1]].store.merge(p, tombstone)
			default:
				c.hint(order[3], order[0], tombstone)
				c.hint(order[4], order[1], tombstone)
			}
		}

		for _, limit := range []int{0, 1, 20} {
			got, err := list(c.newCoordinator(), Query{Limit: limit})
			if err != nil || !slices.Equal(got, want[:cmp.Or(limit, len(want))]) {
				t.Errorf("with the limit %d: got %q, %v", limit, got, err)
			}
		}
	})
}

// A hint may have been delivered between the hashes of its owners and the report of its fallback node.
func TestSurveyIsRepeatedUnlessNoMemberHasHadHints(t *testing.T) {
	t.Parallel()
	for withoutHints, want := range map[time.Duration]int{0: 2, 20 * time.Millisecond: 2, time.Second: 1} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 4, 4, 3)
			for _, m := range c.members {
				m.state.WithoutHints = time.Hour
			}
			c.members[3].state.WithoutHints = withoutHints

			co, surveys := c.newCoordinator(), 0
			co.cfg.Survey = func(ctx context.Context, v *cluster.View, q Question) []MemberState {
				surveys++
				time.Sleep(10 * time.Millisecond)
				return c.replicaStates(ctx, v, q)
			}
			if _, err := list(co, Query{Bucket: "b"}); err != nil || surveys != want {
				t.Errorf("after %v without hints: %d surveys, want %d: %v", withoutHints, surveys, want, err)
			}
		})
	}
}

// Only a key on which all readable owners agree may skip its own read, because that read repairs it.
func TestRowsCountTheAgreeingOwners(t *testing.T) {
	t.Parallel()
	for down, want := range [][]int{{3, 0, 0, 0}, {2, 0, 0, 0}} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 4, 1, 3)
			order := c.ring.Preference(0)
			c.useStates, c.self, c.down[order[2]] = true, order[0], down == 1
			name := func(key string) string { return ring.Key{Bucket: "b", Key: key}.Name() }

			for _, key := range []string{"a", "b-newer", "d-hinted"} {
				c.put(ring.Key{Bucket: "b", Key: key}, 3, true)
			}
			c.members[order[1]].store.merge(0, record{name: name("b-newer"), live: true, version: 1})
			c.members[order[1]].store.merge(0, record{name: name("c-absent"), live: true})
			c.members[order[3]].hints["former"] = &fakeStore{parts: map[uint16][]record{0: {{name: name("d-hinted"), live: true, version: 1}}}}

			var got []int
			err := c.newCoordinator().Rows(t.Context(), Query{Bucket: "b"}, func(rows []Row) error {
				for _, row := range rows {
					got = append(got, row.agreeing)
				}
				return nil
			})
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("with %d owners down: got %v, want %v: %v", down, got, want, err)
			}
		})
	}
}

func TestCanReplaceRead(t *testing.T) {
	t.Parallel()
	start := time.UnixMilli(1000)
	expiring := func(at int64) vclock.Object { return vclock.Object{Siblings: []vclock.Sibling{{Expiry: at}}} }

	for name, test := range map[string]struct {
		row   Row
		level quorum.Level
		want  bool
	}{
		"all owners":              {Row{agreeing: 3}, quorum.LevelAll, true},
		"two of all":              {Row{agreeing: 2}, quorum.LevelAll, false},
		"a majority":              {Row{agreeing: 2}, quorum.LevelQuorum, true},
		"a minority":              {Row{agreeing: 1}, quorum.LevelQuorum, false},
		"a number":                {Row{agreeing: 2}, 2, true},
		"a higher number":         {Row{agreeing: 2}, 3, false},
		"differing owners":        {Row{}, 0, false},
		"a majority of the zone":  {Row{agreeing: 2, isLocal: true}, quorum.LevelLocalQuorum, true},
		"a majority of all zones": {Row{agreeing: 2}, quorum.LevelLocalQuorum, false},
		"all owners of the zone":  {Row{agreeing: 2, isLocal: true}, quorum.LevelAll, false},
		"a gap":                   {Row{isInGap: true}, quorum.LevelAll, true},
		"expired before":          {Row{agreeing: 3, Object: expiring(1000)}, 1, true},
		"expired since":           {Row{agreeing: 3, Object: expiring(2000)}, 1, false},
		"not expired":             {Row{agreeing: 3, Object: expiring(2001)}, 1, true},
	} {
		row := test.row
		row.owners, row.time = 3, start
		if row.CanReplaceRead(start.Add(time.Second), test.level) {
			t.Errorf("%s: a row without values replaces a read", name)
		}

		row.HasValues = true
		if got := row.CanReplaceRead(start.Add(time.Second), 0, test.level); got != test.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

// A page with a limit must not read the hints that lie far beyond it.
func TestShortListReadsFewHints(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 1, 3)
		c.useStates = true
		hints := &fakeStore{parts: map[uint16][]record{}}
		for i := range 5000 {
			hints.merge(0, record{name: ring.Key{Bucket: "b", Key: fmt.Sprintf("k%04d", i)}.Name(), live: i >= 100})
		}
		c.members[3].hints["former"] = hints

		got, err := list(c.newCoordinator(), Query{Bucket: "b", Limit: 10})
		if err != nil || len(got) != 10 || got[0] != "k0100" || hints.visited > 500 {
			t.Errorf("got %q after %d hints: %v", got, hints.visited, err)
		}
	})
}
