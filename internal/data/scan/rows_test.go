package scan

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// A drop ends at the last page, so a wrong isLast would leave keys behind.
func TestPagesOfAllPartsHaveEachLiveKeyOnce(t *testing.T) {
	t.Parallel()

	for _, limits := range []struct{ keys, bytes int }{{3, 1 << 20}, {100, 1}, {100, 1 << 20}} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 3, 4, 3)
			c.useStates = true

			var want []string
			for i := range 20 {
				want = append(want, fmt.Sprint(10+i))
				c.put(ring.Key{Bucket: "b", Key: want[i]}, 3, true)
			}

			deleted := ring.Key{Bucket: "b", Key: "deleted on one owner"}
			c.put(deleted, 3, true)
			c.members[1].store.merge(c.ring.Partition(deleted.Name()), record{name: deleted.Name(), version: 1})

			co := c.newCoordinator()
			var got []string
			for index := range 5 {
				q := Query{Bucket: "b", Limit: limits.keys, Part: Part{Index: index, Count: 5}}
				got = append(got, readAllPages(t, co, q, limits.bytes)...)
			}

			slices.Sort(got)
			if !slices.Equal(got, want) {
				t.Errorf("with the limits %+v: got %q", limits, got)
			}
		})
	}
}

func readAllPages(t *testing.T, co *Coordinator, q Query, maxBytes int) (keys []string) {
	for {
		page, isLast, err := ReadPage(t.Context(), co, q, maxBytes)
		if err != nil || len(page) > min(q.Limit, maxBytes) {
			t.Fatalf("a page has %d rows and the error %v", len(page), err)
		}

		for _, row := range page {
			keys = append(keys, row.Key)
			q.Start = row.Key + "\x00"
		}
		if isLast {
			return keys
		}
	}
}

// failingLister is a Lister whose reads fail with ErrClosed.
type failingLister struct{ Lister }

func (failingLister) Rows(context.Context, Query, func([]Row) error) error { return ErrClosed }

func (failingLister) Load(context.Context, Query, string) (vclock.Object, error) {
	return vclock.Object{}, ErrClosed
}

func TestRowsPassOnTheErrorsOfTheirReads(t *testing.T) {
	_, _, pageErr := ReadPage(t.Context(), failingLister{}, Query{Limit: 1}, 1)

	large := Row{Object: stripValues(record{name: "k", live: true}.object())}
	_, _, addErr := large.AddTo(t.Context(), vclock.Object{}, failingLister{}, Query{})

	onlyKey := Row{agreeing: 2, owners: 3}
	loadErr := onlyKey.LoadIfUnconfirmed(t.Context(), 1, failingLister{}, Query{})

	for name, err := range map[string]error{"ReadPage": pageErr, "AddTo": addErr, "LoadIfUnconfirmed": loadErr} {
		if !errors.Is(err, ErrClosed) {
			t.Errorf("%s returns %v", name, err)
		}
	}
}

func TestRowIsLoadedIfTheReadMayHaveMissedAllEqualOwners(t *testing.T) {
	object := record{name: "k", live: true}.object()

	for name, test := range map[string]struct {
		row                   Row
		ownersRead, wantLoads int
	}{
		"no overlap":        {Row{agreeing: 2}, 1, 1},
		"an overlap":        {Row{agreeing: 2}, 2, 0},
		"all owners agree":  {Row{agreeing: 3}, 1, 0},
		"differing owners":  {Row{}, 1, 0},
		"an object is here": {Row{agreeing: 2, Object: object}, 1, 0},
	} {
		row, lister := test.row, &loadCounter{object: object}
		row.owners = 3

		err := row.LoadIfUnconfirmed(t.Context(), test.ownersRead, lister, Query{})
		isLoaded := row.HasValues && row.Object.Equal(object)
		if err != nil || lister.loads != test.wantLoads || isLoaded != (test.wantLoads == 1) {
			t.Errorf("%s: got %+v and %v after %d loads", name, row, err, lister.loads)
		}
	}
}
