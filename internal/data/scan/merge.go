package scan

import (
	"container/heap"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
)

// A source is one input of a merge, which yields the names of a stream in ascending order.
type source struct {
	stream   *stream
	head     string // the next name, if the source is in the heap
	versions string // the member's versions of head, in mode keysWithVersions
	rest     string // the rest of the page after head
	isPaused bool   // the stream has paused after this page
}

// advance moves head to the next name of the page, which decodeResponse has validated.
func (s *source) advance() {
	s.head, s.rest, _ = cutName(s.rest)
	if s.stream.mode == keysWithVersions {
		s.versions, s.rest, _ = cutName(s.rest)
	}
}

// merger merges the streams of a run into one ascending list without duplicates.
type merger struct {
	r        *run
	heads    []*source // min-heap ordered by head
	waiting  []*source // sources that need another page
	batch    []string  // names that have not been passed to visit yet
	visit    func([]string) error
	last     string // the last name that was merged, even if it was not live
	hasLast  bool
	versions []string // distinct versions of the current name; reused for each name
}

// mergeAll calls mergePartitions for all unfinished partitions.
func (r *run) mergeAll(visit func([]string) error) error {
	single, merged := r.splitPartitions()
	all := append(single, merged...)
	slices.Sort(all)
	return r.mergePartitions(all, visit)
}

// mergePartitions visits the names of the given partitions in storage order, up to the query's
// limit. If it returns errMoreHints or errRingChanged, it has recorded the position at which the
// next run continues.
func (r *run) mergePartitions(partitions []uint16, visit func([]string) error) error {
	if r.mode.isSequential() {
		r.mode = keysSorted // The sequential part of the listing is over.
	}
	m := &merger{r: r, visit: visit}
	err := m.mergeWindow(partitions)
	switch {
	case err == nil && r.hints.end != "" && r.remaining != 0:
		r.advanceTo(partitions, r.hints.end)
		err = errMoreHints
	case !errors.Is(err, errRingChanged):
		return err
	}
	if err := m.flush(); err != nil {
		return err
	}
	if m.hasLast {
		r.advanceTo(partitions, r.nameRange.boundAfter(m.last))
	}
	return err
}

// mergeWindow starts streams of the partitions' names from their owners, merges them with the hints
// that are in memory, and passes the live names to the visitor in order. It stops at the query's
// limit, or at the name up to which the hints have been read.
func (m *merger) mergeWindow(partitions []uint16) error {
	positions, partitionsAt := m.r.groupByPosition(partitions)
	for _, from := range positions {
		if err := m.addSources(partitionsAt[from], from); err != nil {
			return err
		}
	}
	for _, src := range m.r.hints.mergeSources() {
		m.pushSource(src)
	}
	for m.r.remaining != 0 {
		if err := m.fillHeap(); err != nil {
			return err
		}
		if len(m.heads) == 0 || !m.r.hints.contains(m.heads[0].head) {
			break
		}
		if err := m.mergeNextName(); err != nil {
			return err
		}
	}
	return m.flush()
}

// addSources assigns partitions to members, and starts streams that fetch their names from the
// position from.
func (m *merger) addSources(partitions []uint16, from string) error {
	list, err := m.r.newStreams(partitions, from)
	if err != nil {
		return err
	}
	m.r.startStreams(list, len(list)+len(m.heads)+len(m.waiting), func() chan event { return make(chan event) })
	for _, s := range list {
		m.waiting = append(m.waiting, &source{stream: s})
	}
	return nil
}

// fillHeap waits until every source either has a name in the heap or has ended. It reassigns the
// partitions of sources that fail.
func (m *merger) fillHeap() error {
	for len(m.waiting) > 0 {
		src := m.waiting[len(m.waiting)-1]
		if src.isPaused {
			m.r.resumeStreams()
		}

		e, err := m.nextEvent(src)
		if err != nil {
			return err
		}
		switch {
		case e.page != nil:
			m.waiting = m.waiting[:len(m.waiting)-1]
			src.rest = e.page.decodedNames
			src.isPaused = e.pauses
			m.pushSource(src)
		case e.failed != nil:
			// The source has delivered all names below e.from, so another member continues there.
			m.r.recordFailure(e)
			if err := m.addSources(e.failed, e.from); err != nil {
				return err
			}
		default:
			m.waiting = m.waiting[:len(m.waiting)-1]
		}
	}
	return nil
}

// nextEvent returns the next event of a source. It flushes the batch before it blocks, so that a
// slow member does not delay names that are already merged.
func (m *merger) nextEvent(src *source) (event, error) {
	select {
	case e := <-src.stream.out:
		return e, nil
	default:
	}
	if err := m.flush(); err != nil {
		return event{}, err
	}
	select {
	case e := <-src.stream.out:
		return e, nil
	case <-m.r.ctx.Done():
		return event{}, contextError(m.r.ctx)
	}
}

// mergeNextName removes the smallest name from the sources, and adds it to the batch if it is live
// and not a duplicate. An added name counts against the query's limit, and a full batch is passed
// to the visitor.
func (m *merger) mergeNextName() error {
	name := m.heads[0].head
	live, err := m.popName(name)
	if err != nil {
		return err
	}
	duplicate := m.hasLast && name == m.last // Another partition may yield the same bucket again.
	m.last, m.hasLast = name, true
	if !live || duplicate {
		return nil
	}
	m.batch = append(m.batch, name)
	if m.r.remaining > 0 {
		m.r.remaining--
	}
	if len(m.batch) == maxBatchNames {
		return m.flush()
	}
	return nil
}

// popName removes the smallest name from all sources that have it, and reports whether the name is
// live after merging its versions. No source may be waiting for a page, so that every source with
// this name has it as its head.
func (m *merger) popName(name string) (live bool, err error) {
	m.versions = m.versions[:0]
	for len(m.heads) > 0 && m.heads[0].head == name {
		src := m.heads[0]
		switch {
		case src.stream.mode != keysWithVersions:
			live = true // In the other modes, members send only live names.
		case !slices.Contains(m.versions, src.versions): // Most replicas are equal.
			m.versions = append(m.versions, src.versions)
		}
		if src.rest == "" {
			heap.Pop((*sourceHeap)(&m.heads))
			m.waiting = append(m.waiting, src)
		} else {
			src.advance()
			heap.Fix((*sourceHeap)(&m.heads), 0)
		}
	}
	if live {
		return true, nil
	}
	if live, err = m.r.coordinator.cfg.IsLive(m.r.query.Type, m.r.query.Bucket, m.versions); err != nil {
		return false, fmt.Errorf("scan: merge the replicas of %.64q: %w", name, err)
	}
	return live, nil
}

// pushSource adds a source that has received a new page to the heap.
func (m *merger) pushSource(src *source) {
	src.advance()
	heap.Push((*sourceHeap)(&m.heads), src)
}

// flush passes the batch to the visitor.
func (m *merger) flush() error {
	if len(m.batch) == 0 {
		return nil
	}
	err := m.visit(m.batch)
	m.batch = m.batch[:0]
	return err
}

// sourceHeap is a min-heap of sources, ordered by their next name. It implements heap.Interface.
type sourceHeap []*source

func (h sourceHeap) Len() int           { return len(h) }
func (h sourceHeap) Less(i, j int) bool { return h[i].head < h[j].head }
func (h sourceHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *sourceHeap) Push(x any)        { *h = append(*h, x.(*source)) }
func (h *sourceHeap) Pop() any {
	last := len(*h) - 1
	x := (*h)[last]
	*h = (*h)[:last]
	return x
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
	if ceiling, name := s.run.wanted.ceiling.Load(), bucketOf(entry); ceiling != nil && name > *ceiling {
		s.from = prefixEnd(strings.TrimSuffix(entry, name))
	}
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
