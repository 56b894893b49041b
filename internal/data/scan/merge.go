package scan

import (
	"container/heap"
	"errors"
	"slices"
)

// maxBatchNames limits the number of names in one call of a visitor.
const maxBatchNames = 1024

// errEndOfPage ends a merge in mode records when a source would need a second page.
var errEndOfPage = errors.New("the page has ended")

// A replicaCopy is what one source has sent for a name.
type replicaCopy struct {
	owner    int // the member whose replica this is, or noOwner for a hint
	mode     mode
	payload  string
	isMerged bool // other replicas or hints of the same partitions may differ
}

const noOwner = -1

// A sink turns the copies of each name into a row, and passes batches of rows to a visitor.
type sink interface {
	// add receives all copies of the next name, and reports whether it has added a row to the batch.
	add(name string, copies []replicaCopy) (isAdded bool, err error)
	// flush passes the batch, which is not empty, to the visitor. It returns the number of rows that it has dropped instead.
	// If its error wraps errPlanAgain, it has recorded where the next run continues.
	flush() (dropped int, err error)
}

// A source is one input of a merge, which yields names in ascending order.
type source struct {
	stream *stream // nil for hints
	replicaCopy
	head string // the next name, if the source is in the heap
	rest string // the rest of the page after head
	last event  // the event that has brought the page
}

// advance moves head to the next name of the page, which decodeResponse has validated.
func (s *source) advance() {
	s.head, s.rest, _ = cutName(s.rest)
	if s.mode.hasPayloads() {
		s.payload, s.rest, _ = cutName(s.rest)
	}
}

// merger merges the streams of a run into one ascending list without duplicates.
type merger struct {
	r       *run
	sink    sink
	heads   sourceHeap
	waiting []*source     // sources that need another page
	copies  []replicaCopy // of the current name; reused for each name

	batchRows  int    // the rows that the sink has not passed on yet
	batchBytes int    // the size of their payloads
	last       string // the last name that was merged, even if it was not live
	hasLast    bool
}

// mergeAll calls mergePartitions for all unfinished partitions.
func (r *run) mergeAll(to sink) error { return r.mergePartitions(r.open, to) }

// mergePartitions passes the names of the given partitions to a sink in storage order, up to the
// query's limit. If its error wraps errPlanAgain, it has recorded where the next run continues.
func (r *run) mergePartitions(partitions []uint16, to sink) error {
	m := &merger{r: r, sink: to}
	err := m.mergeWindow(partitions)

	if errors.Is(err, errPlanAgain) {
		if err := m.flush(); err != nil {
			return err
		}
	}

	if err == nil && r.hints.end != "" && r.remaining != 0 {
		r.advanceTo(partitions, r.hints.end)
		err = errMoreHints
	}
	if errors.Is(err, errPlanAgain) && m.hasLast {
		r.advanceTo(partitions, r.nameRange.boundAfter(m.last))
	}
	return err
}

// mergeWindow starts streams of the partitions' names from their owners, and merges them with the
// hints that are in memory. It stops at the query's limit, or at the name up to which the hints have been read.
func (m *merger) mergeWindow(partitions []uint16) error {
	positions, partitionsAt := m.r.groupByPosition(partitions)
	for _, from := range positions {
		if err := m.addSources(partitionsAt[from], from); err != nil {
			return err
		}
	}
	for _, src := range m.r.hints.sources {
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
		m.waiting = append(m.waiting, &source{stream: s, replicaCopy: replicaCopy{owner: s.member, mode: s.mode, isMerged: s.isMerged}})
	}
	return nil
}

// fillHeap waits until every source either has a name in the heap or has ended. It reassigns the
// partitions of sources that fail.
func (m *merger) fillHeap() error {
	for len(m.waiting) > 0 {
		src := m.waiting[len(m.waiting)-1]
		if err := m.requestMore(src); err != nil {
			return err
		}

		e, err := m.nextEvent(src)
		if err != nil {
			return err
		}
		if e.page != nil || e.isLast {
			m.waiting = m.waiting[:len(m.waiting)-1]
		}

		switch {
		case e.page != nil:
			src.rest, src.last = e.page.decodedNames, e
			m.pushSource(src)
		case e.failed != nil:
			// The source has delivered all names below e.from, so another member continues there.
			m.r.recordFailure(e)
			if err := m.addSources(e.failed, e.from); err != nil {
				return err
			}
		}
	}
	return nil
}

// requestMore lets the stream of a source go on after the merge has used up its page.
func (m *merger) requestMore(src *source) error {
	used := src.last
	src.last = event{}

	switch {
	case used.page == nil:
		return nil
	case m.r.mode == records:
		return errEndOfPage
	}

	m.r.growBuffer(src.stream.peers)
	if used.pauses {
		m.r.resumeStreams()
	}
	if !used.isOversized {
		return nil
	}

	err := m.flush() // The batch would otherwise pin the large object while the next one arrives.
	src.stream.demand <- struct{}{}
	return err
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

// mergeNextName removes the smallest name from the sources, and passes its copies to the sink. A row
// counts against the query's limit, and a full batch is passed to the visitor.
func (m *merger) mergeNextName() error {
	name := m.heads[0].head
	m.popCopies(name)

	if m.mayLackTombstone(name) {
		return errReaped
	}

	isDuplicate := m.hasLast && name == m.last // Another partition may yield the same bucket again.
	m.last, m.hasLast = name, true
	if isDuplicate {
		return nil
	}

	isAdded, err := m.sink.add(name, m.copies)
	if err != nil || !isAdded {
		return err
	}

	m.batchRows++
	m.batchBytes += len(m.copies[0].payload)
	if m.r.remaining > 0 {
		m.r.remaining--
	}

	isFull := m.batchRows == maxBatchNames || m.batchBytes >= int(m.r.buffer.Load())/4
	if isFull || m.r.remaining == 0 {
		return m.flush()
	}
	return nil
}

// popCopies removes the smallest name from all sources that have it, and sets m.copies. No source may
// be waiting for a page, so that every source with this name has it as its head.
func (m *merger) popCopies(name string) {
	m.copies = m.copies[:0]

	for len(m.heads) > 0 && m.heads[0].head == name {
		src := m.heads[0]
		m.copies = append(m.copies, src.replicaCopy)

		if src.rest != "" {
			src.advance()
			heap.Fix(&m.heads, 0)
			continue
		}

		heap.Pop(&m.heads)
		if src.stream != nil && !src.last.isLast {
			m.waiting = append(m.waiting, src)
		}
	}
}

// mayLackTombstone reports whether a tombstone of the current name may have been reaped since some of its
// copies were read. An owner has then sent no copy, or a later object that does not replace the deleted value.
func (m *merger) mayLackTombstone(name string) bool {
	if !slices.ContainsFunc(m.copies, func(c replicaCopy) bool { return c.mode.hasDeleted() }) {
		return false
	}

	p := m.r.partitionOf(name)
	differs := func(c replicaCopy) bool { return c.payload != m.copies[0].payload }
	isUnanimous := m.r.isOnAllOwners(p, m.copies) && !slices.ContainsFunc(m.copies[1:], differs)
	return !isUnanimous && m.r.hasReapedSinceStart(p)
}

// pushSource adds a source that has received a new page to the heap.
func (m *merger) pushSource(src *source) {
	src.advance()
	heap.Push(&m.heads, src)
}

// flush passes the batch to the visitor.
func (m *merger) flush() error {
	if m.batchRows == 0 {
		return nil
	}
	m.batchRows, m.batchBytes = 0, 0

	dropped, err := m.sink.flush()
	if m.r.Limit > 0 {
		m.r.remaining += dropped
	}
	if err != nil {
		m.hasLast = false // The sink may not have got that far.
	}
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
