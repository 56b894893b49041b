package transfer

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/cluster"
)

// sortedItems returns items of one partition in ascending order of name.
func sortedItems(count int) []cluster.Item {
	items := itemsOf(20_000, 1)
	partition := items[0].Partition
	items = slices.DeleteFunc(items, func(it cluster.Item) bool { return it.Partition != partition })
	slices.SortFunc(items, func(a, b cluster.Item) int { return strings.Compare(a.Name, b.Name) })
	return items[:count]
}

func TestSortedBatchIsAcknowledgedOnlyIfAllItemsAreStored(t *testing.T) {
	items := sortedItems(3)
	errDisk := errors.New("the disk has failed")

	for name, c := range map[string]struct {
		version             uint64
		ingestErr, mergeErr error

		wantsAck   bool
		wantMerged int
	}{
		"the rest is merged":   {version: 7, wantsAck: true, wantMerged: 2},
		"the ingestion fails":  {version: 7, ingestErr: errDisk},
		"one merge fails":      {version: 7, mergeErr: errDisk, wantMerged: 1},
		"the ring has changed": {version: 3},
	} {
		store := &memStore{refuse: func(name string) error {
			if name == items[1].Name {
				return c.mergeErr
			}
			return nil
		}}
		ingestFirst := func(_ context.Context, items []cluster.Item) ([]cluster.Item, error) { return items[1:], c.ingestErr }

		err := newTestReceiver(store, currentView).storeSorted(t.Context(), encodeBatch(c.version, items, 0), ingestFirst)
		if (err == nil) != c.wantsAck || store.count() != c.wantMerged {
			t.Errorf("%s: %d items were merged, and the error is %v", name, store.count(), err)
		}
	}
}
