package listing

import (
	"container/heap"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A source is a stream of ascending names in a merge.
type source struct {
	s        *stream
	head     string // the next name, if the source is in the heap
	versions string // the versions that the member has of it, in mode keysVersions
	rest     string // the page after head
}

// next takes the next name off the page, which decodeAnswer has checked.
func (s *source) next() {
	s.head, s.rest, _ = cutName(s.rest)
	if s.s.mode == keysVersions {
		s.versions, s.rest, _ = cutName(s.rest)
	}
}

// merger merges the streams of a run into one ascending list without duplicates.
type merger struct {
	r       *run
	heads   []*source // a heap, smallest head first
	waiting []*source // sources that need another page
	batch   []string  // names that visit has not seen yet
	visit   func([]string) error
	last    string   // the last name that was taken, live or not
	any     bool     // last is set
	copies  []string // different versions of the present name; the slice is used again
}

// mergeAll is merge for all partitions.
func (r *run) mergeAll(visit func([]string) error) error {
	single, joint := r.split()
	all := append(single, joint...)
	slices.Sort(all)
	return r.merge(all, visit)
}

// merge visits the names of partitions up to the limit, in the order of their records.
func (r *run) merge(partitions []uint16, visit func([]string) error) error {
	if r.mode.inTurn() {
		r.mode = keysSorted // nothing is read in turn any more
	}
	m := &merger{r: r, visit: visit}
	err := m.takeAll(partitions)
	switch {
	case err == nil && r.hints.end != "" && r.left != 0:
		r.reach(partitions, r.hints.end)
		err = errMoreHints
	case !errors.Is(err, errRingChanged):
		return err
	}
	if err := m.flush(); err != nil {
		return err
	}
	if m.any {
		r.reach(partitions, r.space.past(m.last))
	}
	return err
}

// takeAll merges the owners and the hints until enough names are taken, or all names of the hint window.
func (m *merger) takeAll(partitions []uint16) error {
	places, at := m.r.byPlace(partitions)
	for _, from := range places {
		if err := m.addSources(at[from], from); err != nil {
			return err
		}
	}
	for _, src := range m.r.hints.sources() {
		m.push(src)
	}
	for m.r.left != 0 {
		if err := m.fill(); err != nil {
			return err
		}
		if len(m.heads) == 0 || !m.r.hints.covers(m.heads[0].head) {
			break
		}
		if err := m.takeName(); err != nil {
			return err
		}
	}
	return m.flush()
}

// addSources adds sources for partitions.
func (m *merger) addSources(partitions []uint16, from string) error {
	list, err := m.r.assign(partitions, from)
	if err != nil {
		return err
	}
	m.r.start(list, len(list)+len(m.heads)+len(m.waiting), func() chan event { return make(chan event) })
	for _, s := range list {
		m.waiting = append(m.waiting, &source{s: s})
	}
	return nil
}

// fill waits until every source has a head or has ended.
func (m *merger) fill() error {
	for len(m.waiting) > 0 {
		src := m.waiting[len(m.waiting)-1]
		e, err := m.receive(src)
		if err != nil {
			return err
		}
		switch {
		case e.page != nil:
			m.waiting = m.waiting[:len(m.waiting)-1]
			src.rest = e.page.list
			m.push(src)
		case e.left != nil:
			// The list has all names of this source below e.from. Another member goes on there.
			m.r.noteRefusal(e)
			if err := m.addSources(e.left, e.from); err != nil {
				return err
			}
		default:
			m.waiting = m.waiting[:len(m.waiting)-1]
		}
	}
	return nil
}

// receive returns the next event of a source. Before it waits, it gives the visitor the names so
// far.
func (m *merger) receive(src *source) (event, error) {
	select {
	case e := <-src.s.out:
		return e, nil
	default:
	}
	if err := m.flush(); err != nil {
		return event{}, err
	}
	select {
	case e := <-src.s.out:
		return e, nil
	case <-m.r.ctx.Done():
		return event{}, endCause(m.r.ctx)
	}
}

// takeName removes the smallest name from the sources, and adds it to the batch if it is live.
func (m *merger) takeName() error {
	name := m.heads[0].head
	live, err := m.takeCopies(name)
	if err != nil {
		return err
	}
	again := m.any && name == m.last // a bucket may come again from another partition
	m.last, m.any = name, true
	if !live || again {
		return nil
	}
	m.batch = append(m.batch, name)
	if m.r.left > 0 {
		m.r.left--
	}
	if len(m.batch) == batchNames {
		return m.flush()
	}
	return nil
}

// takeCopies removes a name from all sources that have it, and reports whether it is live. Every
// source that has the name has it as its head now, since none waits for a page.
func (m *merger) takeCopies(name string) (live bool, err error) {
	m.copies = m.copies[:0]
	for len(m.heads) > 0 && m.heads[0].head == name {
		src := m.heads[0]
		switch {
		case src.s.mode != keysVersions:
			live = true // in other modes members list only live names
		case !slices.Contains(m.copies, src.versions): // most copies are equal
			m.copies = append(m.copies, src.versions)
		}
		if src.rest == "" {
			heap.Pop((*heads)(&m.heads))
			m.waiting = append(m.waiting, src)
		} else {
			src.next()
			heap.Fix((*heads)(&m.heads), 0)
		}
	}
	if live {
		return true, nil
	}
	if live, err = m.r.c.cfg.Live(m.r.q.Type, m.r.q.Bucket, m.copies); err != nil {
		return false, fmt.Errorf("listing: merge the replicas of %.64q: %w", name, err)
	}
	return live, nil
}

// push adds a source that has a new page to the heap.
func (m *merger) push(src *source) {
	src.next()
	heap.Push((*heads)(&m.heads), src)
}

// flush gives the batch to the visitor.
func (m *merger) flush() error {
	if len(m.batch) == 0 {
		return nil
	}
	err := m.visit(m.batch)
	m.batch = m.batch[:0]
	return err
}

// heads implements heap.Interface.
type heads []*source

func (h heads) Len() int           { return len(h) }
func (h heads) Less(i, j int) bool { return h[i].head < h[j].head }
func (h heads) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *heads) Push(x any)        { *h = append(*h, x.(*source)) }
func (h *heads) Pop() any {
	last := len(*h) - 1
	x := (*h)[last]
	*h = (*h)[:last]
	return x
}

// sortedBuckets visits buckets sorted by bytes. They come by length first, so a pass over all of
// them keeps the smallest names that fit into SortBytes. If there are more, another pass follows.
func (c *Coordinator) sortedBuckets(ctx context.Context, q Query, visit func([]string) error) error {
	pass := q
	pass.Limit, pass.Sorted = 0, false
	for left := q.Limit; ; {
		keep := smallest{limit: left, bytes: c.cfg.SortBytes}
		err := c.buckets(ctx, pass, func(names []string) error {
			for _, name := range names {
				keep.add(name)
			}
			return nil
		})
		if err != nil {
			return err
		}
		names := keep.sorted()
		for batch := range slices.Chunk(names, batchNames) {
			if err := visit(batch); err != nil {
				return err
			}
		}
		if left -= len(names); !keep.dropped || left == 0 {
			return nil
		}
		pass.Start = names[len(names)-1] + "\x00"
	}
}

// smallest keeps the smallest of the names that were added: at most limit (0 or less is no limit),
// and at most bytes, but at least one.
type smallest struct {
	limit   int
	bytes   int
	names   largestFirst
	used    int
	dropped bool // some names were not kept
}

// smallestOverhead is what a name takes besides its bytes.
const smallestOverhead = 24

func (k *smallest) full() bool {
	return k.limit > 0 && len(k.names) > k.limit || k.used > k.bytes && len(k.names) > 1
}

func (k *smallest) add(name string) {
	if k.dropped && name > k.names[0] {
		return
	}
	heap.Push(&k.names, strings.Clone(name)) // a clone, as name keeps a whole page in memory
	k.used += len(name) + smallestOverhead
	for k.full() {
		k.used -= len(heap.Pop(&k.names).(string)) + smallestOverhead
		k.dropped = true
	}
}

// sorted returns the names, ascending. Nothing may be added after it.
func (k *smallest) sorted() []string {
	slices.Sort(k.names)
	return k.names
}

// largestFirst implements heap.Interface.
type largestFirst []string

func (h largestFirst) Len() int           { return len(h) }
func (h largestFirst) Less(i, j int) bool { return h[i] > h[j] }
func (h largestFirst) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *largestFirst) Push(x any)        { *h = append(*h, x.(string)) }
func (h *largestFirst) Pop() any {
	last := len(*h) - 1
	x := (*h)[last]
	*h = (*h)[:last]
	return x
}
