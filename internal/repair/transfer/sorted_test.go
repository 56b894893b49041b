package transfer

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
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

// sendSortedTo sends a sorted batch through the endpoint of r, whose store ingests nothing.
func sendSortedTo(t *testing.T, r *Receiver, items []cluster.Item) (isStored bool, err error) {
	server := rpc.NewServer(rpc.ServerConfig{Grace: &cluster.Grace{}})
	defer server.Wait()
	r.RegisterSorted(server, ingestNothing)
	return SendSorted(t.Context(), server.CallLocal, "b", 7, items)
}

func ingestNothing(_ context.Context, items []cluster.Item) ([]cluster.Item, error) {
	return items, nil
}

// The caller falls back to ordinary batches only if the result is false without an error.
func TestSendSortedReportsWhetherTheItemsAreStored(t *testing.T) {
	items := sortedItems(3)
	otherPartition := slices.Clone(items)
	otherPartition[2].Partition++
	tooLarge := slices.Clone(items)
	tooLarge[0].Object = object(0, maxSortedBytes)

	for name, c := range map[string]struct {
		items    []cluster.Item
		isBusy   bool
		mergeErr error

		wantStored bool
	}{
		"a sorted batch":   {items: items, wantStored: true},
		"a failed merge":   {items: items, mergeErr: errors.New("the disk has failed")},
		"a busy receiver":  {items: items, isBusy: true},
		"no items":         {},
		"descending names": {items: []cluster.Item{items[1], items[0]}},
		"a repeated name":  {items: []cluster.Item{items[0], items[0]}},
		"two partitions":   {items: otherPartition},
		"too many bytes":   {items: tooLarge},
	} {
		store := &memStore{refuse: func(string) error { return c.mergeErr }}
		r := newTestReceiver(store, currentView)
		if c.isBusy {
			r.admitBatch(int(r.cfg.MaxBytes))
		}

		isStored, err := sendSortedTo(t, r, c.items)
		if isStored != c.wantStored || (err != nil) != (c.mergeErr != nil) || (store.count() == len(items)) != c.wantStored {
			t.Errorf("%s: got %t and the error %v, and the store has %d items", name, isStored, err, store.count())
		}
	}
}

func TestInvalidSortedBatchDoesNotReachTheStore(t *testing.T) {
	items := sortedItems(2)
	valid := encodeBatch(7, items, 0)
	misplaced := items[0]
	misplaced.Partition++

	for name, c := range map[string]struct {
		payload []byte
		view    *cluster.View
	}{
		"a truncated batch":          {valid[:len(valid)-1], currentView},
		"descending names":           {encodeBatch(7, []cluster.Item{items[1], items[0]}, 0), currentView},
		"a key of another partition": {encodeBatch(7, []cluster.Item{misplaced}, 0), currentView},
		"a node without a ring":      {valid, nil},
	} {
		store := &memStore{}
		if err := newTestReceiver(store, c.view).storeSorted(t.Context(), c.payload, ingestNothing); err == nil || store.count() > 0 {
			t.Errorf("%s: %d items were stored, and the error is %v", name, store.count(), err)
		}
	}
}
