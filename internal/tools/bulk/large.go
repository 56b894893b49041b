package bulk

import (
	"cmp"
	"errors"
	"slices"

	"cartwheel/client"
	"cartwheel/internal/base/valuesize"
)

// This file stores the records that are too large for a batch.

const (
	// maxObjectBytes is the size beyond which a node lets no put grow a key. Only concurrent writes can exceed it.
	maxObjectBytes = 16 << 20
	// batchReadLimit limits the values that a load or an export reads at once.
	batchReadLimit = 4 << 20
)

var errSiblingsTooLarge = errors.New("the key's siblings together exceed 16 MiB, which is the limit for writes, so none was stored; " +
	`merge the siblings in the source, or copy the bucket with "cartwheel backup" and "cartwheel restore"`)

// bodyBytes returns the size of the values without their metadata.
func bodyBytes(values []client.Value) (n int) {
	for _, v := range values {
		n += len(v.Body)
	}
	return n
}

// hasLargeValue reports whether a value might not fit into a batch once it is encoded as JSON.
func (i *loadItem) hasLargeValue() bool {
	return slices.ContainsFunc(i.values, func(v itemValue) bool { return len(v.Body) > valuesize.DefaultLimit })
}

// putLargestFirst orders the values so that max_value_bytes refuses the first write, if it refuses any. Otherwise a small
// sibling would replace the exported version, and the large sibling of that version could not be stored again.
func (i *loadItem) putLargestFirst() {
	slices.SortStableFunc(i.values, func(a, b itemValue) int { return cmp.Compare(len(b.Body), len(a.Body)) })
}

// exceedsObjectLimit reports whether the item has siblings of which a node would refuse the last. Such an item must not be
// written, because its first value would replace all exported siblings.
func (i *loadItem) exceedsObjectLimit() bool { return len(i.values) > 1 && i.size() > maxObjectBytes }
