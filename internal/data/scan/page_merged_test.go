package scan

import (
	"fmt"
	"testing"
	"testing/synctest"

	"cartwheel/ring"
)

// listingWork counts what a member has done for a listing.
type listingWork struct{ pages, seeks, records int }

// listSortedKeys lists a bucket of one member in order, and returns the work that this took.
func listSortedKeys(t *testing.T, keys, keyBytes, limit int) listingWork {
	t.Helper()
	c := newCluster(t, 1, 256, 1)
	for i := range keys {
		c.put(ring.Key{Bucket: "b", Key: fmt.Sprintf("%0*d", keyBytes, i)}, 0, true)
	}

	got, err := list(c.newCoordinator(), Query{Bucket: "b", Sorted: true, Limit: limit})
	if err != nil || len(got) != keys {
		t.Fatalf("the list has %d of %d keys: %v", len(got), keys, err)
	}

	store := c.members[0].store
	return listingWork{pages: c.requestCount(), seeks: store.seeks, records: store.read}
}

// One long key from each partition is more than a page holds, but few of those keys are certain to
// come first. The page must continue until it is full, because the next page repeats all seeks.
func TestLongKeysCostNoMorePerByteThanShortKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const totalBytes, shortKey, longKey = 2_000_000, 50, 2000
		short := listSortedKeys(t, totalBytes/shortKey, shortKey, 0)

		for _, limit := range []int{0, totalBytes / longKey} {
			long := listSortedKeys(t, totalBytes/longKey, longKey, limit)
			if long.pages > short.pages+1 || long.seeks > short.seeks || long.records > short.records {
				t.Errorf("with the limit %d, long keys took %+v, and short keys took %+v", limit, long, short)
			}
		}
	})
}
