package scan

import (
	"container/heap"
	"context"
	"slices"
	"strings"
	"sync/atomic"
)

// listBuckets visits bucket names in storage order, which is by length and then bytewise. If
// wanted is not nil, the list may omit names that wanted would discard.
func (c *Coordinator) listBuckets(ctx context.Context, q Query, wanted *smallestNames, visit func([]string) error) error {
	return c.read(ctx, selection{Query: q, mode: bucketNames}, func(r *run) error {
		r.wanted = wanted
		return r.mergeAll(&bucketSink{run: r, visit: visit})
	})
}

// listSortedBuckets visits bucket names in bytewise order. Storage order is by length first, so
// each pass reads the names of every length, and keeps the smallest that fit into the limit and
// SortBytes. Further passes follow until all names have been visited.
func (c *Coordinator) listSortedBuckets(ctx context.Context, q Query, visit func([]string) error) error {
	pass := q
	pass.Limit, pass.Sorted = 0, false
	for remaining := q.Limit; ; {
		keep := smallestNames{limit: remaining, bytes: c.cfg.SortBytes}
		err := c.listBuckets(ctx, pass, &keep, func(names []string) error {
			for _, name := range names {
				keep.add(name)
			}
			if largest := keep.names[0]; keep.dropped {
				keep.ceiling.Store(&largest)
			}
			return nil
		})
		if err != nil {
			return err
		}
		names := keep.sortedNames()
		for batch := range slices.Chunk(names, maxBatchNames) {
			if err := visit(batch); err != nil {
				return err
			}
		}
		if remaining -= len(names); !keep.dropped || remaining == 0 {
			return nil
		}
		pass.Start = names[len(names)-1] + "\x00"
	}
}

// smallestNames retains the smallest of the names that are added to it. It retains at most limit
// names, if limit is positive. It also stays within the given number of bytes, but always retains
// one name.
type smallestNames struct {
	limit   int
	bytes   int
	names   maxHeap
	used    int
	dropped bool // whether any name was discarded
	// ceiling, once it is set, is a name above which all names are discarded. Streams read it concurrently.
	ceiling atomic.Pointer[string]
}

// skipUnwantedBuckets moves the stream on to the next length of bucket names, if its remaining names
// of the current length are above the ceiling. The cost of a page of sorted buckets therefore grows
// with the number of different lengths, and not with the number of buckets.
func (s *stream) skipUnwantedBuckets() {
	entry := s.run.nameRange.entryAt(s.from)
	if name := bucketOf(entry); s.run.wanted.discards(name) {
		s.from = prefixEnd(strings.TrimSuffix(entry, name))
	}
}

// discards reports whether the name is above the ceiling. k may be nil.
func (k *smallestNames) discards(name string) bool {
	if k == nil {
		return false
	}

	ceiling := k.ceiling.Load()
	return ceiling != nil && name > *ceiling
}

// nameOverhead is the memory that a retained name uses in addition to its bytes.
const nameOverhead = 24

// isOverLimit reports whether k retains too many names or too many bytes. A single name is never
// over the limit.
func (k *smallestNames) isOverLimit() bool {
	return k.limit > 0 && len(k.names) > k.limit || k.used > k.bytes && len(k.names) > 1
}

// add retains a copy of name, and then discards the largest names until k is within its limits.
func (k *smallestNames) add(name string) {
	if k.dropped && name > k.names[0] {
		return
	}
	heap.Push(&k.names, strings.Clone(name)) // Clone the name, because it pins a whole page.
	k.used += len(name) + nameOverhead
	for k.isOverLimit() {
		k.used -= len(heap.Pop(&k.names).(string)) + nameOverhead
		k.dropped = true
	}
}

// sortedNames returns the retained names in ascending order. It destroys the heap, so add must not
// be called afterwards.
func (k *smallestNames) sortedNames() []string {
	slices.Sort(k.names)
	return k.names
}

// maxHeap is a max-heap of strings. It implements heap.Interface.
type maxHeap []string

func (h maxHeap) Len() int           { return len(h) }
func (h maxHeap) Less(i, j int) bool { return h[i] > h[j] }
func (h maxHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *maxHeap) Push(x any)        { *h = append(*h, x.(string)) }
func (h *maxHeap) Pop() any {
	last := len(*h) - 1
	x := (*h)[last]
	*h = (*h)[:last]
	return x
}
