package listing

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cluster"
)

// run is a list under way, as long as the members to ask are the same. Its goroutines, one per stream, end before it does.
// Only the streams run on them; all else belongs to the caller's goroutine.
type run struct {
	*progress
	c       *Coordinator
	ctx     context.Context
	q       Query
	mode    mode
	space   space
	version uint64 // of the ring
	of      int    // partitions of the ring

	levels []int // the n_vals whose owners are asked
	coverage
	hints   hintWindow
	why     []string // why members could not answer, for people
	streams sync.WaitGroup
	shared  chan event // the events of all streams, when partitions are read in turn
}

// A stream fetches the pages of some partitions from one member.
type stream struct {
	r          *run
	member     int
	uuid, name string
	hintsFor   string // if not empty, the stream reads the hints for this owner
	mode       mode
	partitions []uint16
	from       string // where the next page begins
	asked      bool   // the member has made a page for this stream
	pageBytes  int    // size of the next page
	limit      int    // largest size of a page
	out        chan event
}

// An event is a page, or partitions that the member cannot answer for. left are these partitions,
// and from is where they go on; when partitions are read in turn, from is for the first of them
// only. The last event of a stream has neither page nor left.
type event struct {
	page  *answer
	of    []uint16 // the partitions that the page was asked of
	left  []uint16
	from  string
	owner int
	lost  bool // the member gave no answer
	why   string
}

// run prepares a list and calls follow, which fetches it. Members answer for the ring that the list began with and for
// the next one. If a member does not, and the ring has changed, follow is called again for the rest of the list.
// The same happens at the end of a hint window.
func (c *Coordinator) run(ctx context.Context, q Query, m mode, follow func(*run) error) error {
	var at *progress
	for {
		v := c.cfg.View()
		if v == nil {
			return ErrNoRing
		}
		if err := endCause(ctx); err != nil {
			return err
		}
		if at == nil {
			at = newProgress(v.Ring.Partitions(), q.Limit)
		}
		err := c.runUnder(ctx, v, q, m, at, follow)
		if !errors.Is(err, errRingChanged) && !errors.Is(err, errMoreHints) {
			return err
		}
	}
}

// runUnder is run for one ring.
func (c *Coordinator) runUnder(
	ctx context.Context, v *cluster.View, q Query, m mode, at *progress, follow func(*run) error,
) error {
	if q.N == 0 {
		q.N = v.Ring.N()
	}
	ctx, cancel := context.WithCancel(ctx)
	r := &run{
		progress: at, c: c, ctx: ctx, q: q, mode: m, version: v.Ring.Version(), of: v.Ring.Partitions(), levels: []int{q.N},
		space: newSpace(m, q.Type, q.Bucket, q.Prefix, q.Start), shared: make(chan event),
	}
	if m == buckets && len(v.Levels) > 0 {
		// The caller lists buckets with a smaller n_val by itself.
		r.levels = slices.DeleteFunc(slices.Clone(v.Levels), func(n int) bool { return n < q.N })
		if len(r.levels) == 0 {
			r.levels = []int{q.N}
		}
	}
	r.asked, r.failed = make(map[uint16][]int), make(map[uint16][]int)
	r.survey(v)
	defer r.streams.Wait()
	defer cancel()
	if now := c.cfg.View(); now != nil && ctx.Err() == nil {
		if n, learned := c.learnedN(q, v, now); learned {
			q.N = n
			return c.runUnder(ctx, now, q, m, at, follow)
		}
	}
	return follow(r)
}

// learnedN reports whether the node has learned of n_vals by which other owners have to be asked, since it had the view
// before. It returns the N for the query then.
func (c *Coordinator) learnedN(q Query, before, now *cluster.View) (n int, learned bool) {
	switch {
	case q.Bucket != "" && c.cfg.N != nil:
		n = c.cfg.N(q.Type, q.Bucket)
		return n, n != q.N
	case q.Bucket == "" && now.Placement != before.Placement:
		return now.Levels[0], now.Levels[0] < q.N || !slices.Equal(now.Levels, before.Levels)
	}
	return q.N, false
}

// split returns the partitions that are not done: those of which one copy is enough, and those whose copies are merged.
// One that another run has begun is merged too, since streams that are merged can begin anywhere.
// If the hint window has an end, all partitions are merged, because only a merge can stop at a name.
func (r *run) split() (single, joint []uint16) {
	for p, at := range r.at {
		switch {
		case at.done:
		case at.from != "" || r.hints.end != "" || r.joint(uint16(p)):
			joint = append(joint, uint16(p))
		default:
			single = append(single, uint16(p))
		}
	}
	return single, joint
}

// modeOf returns the mode of the pages for a group.
func (r *run) modeOf(g group) mode {
	switch {
	case !g.joint || r.mode == buckets:
		return r.mode
	case r.standing[g.member].Plain:
		return keysSorted // it cannot tell versions, so its live keys count without a merge
	}
	return keysVersions
}

// assign returns new streams for partitions, all beginning at from, which are not started yet.
// There are none for a partition if the members that were asked before are enough. The error is errRingChanged if the
// run knows the members by a ring that is no longer the present one.
func (r *run) assign(partitions []uint16, from string) ([]*stream, error) {
	v := r.c.cfg.View()
	if v == nil || v.Ring.Version() != r.version {
		return nil, errRingChanged
	}
	groups, missing := r.plan(v, partitions)
	if len(missing) > 0 {
		return nil, newIncomplete(missing, r.of, append(r.explain(v, slices.Max(r.levels), missing), r.why...))
	}
	var list []*stream
	for _, g := range groups {
		m, mode := v.Ring.Members()[g.member], r.modeOf(g)
		for rest := g.partitions; len(rest) > 0; {
			n := len(rest)
			if !mode.inTurn() {
				n = min(n, maxPagePartitions)
			}
			list = append(list, &stream{
				r: r, member: g.member, uuid: m.UUID, name: m.Name, mode: mode, partitions: rest[:n:n], from: from,
			})
			rest = rest[n:]
		}
	}
	return list, nil
}

// start starts streams. Each fetches one page ahead of what was received from its channel. under is
// how many streams share BufferBytes.
func (r *run) start(list []*stream, under int, out func() chan event) {
	for _, s := range list {
		s.limit = r.pageLimit(under)
		s.pageBytes = min(firstPageBytes, s.limit) // so that the first names come soon
		s.out = out()
		r.streams.Go(s.fetch)
	}
}

// pageLimit returns the largest size of a page if this many streams share BufferBytes.
func (r *run) pageLimit(streams int) int {
	return min(r.c.cfg.PageBytes, max(minPageBytes, r.c.cfg.BufferBytes/(2*streams)))
}

// firstPageBytes is the size of a stream's first page. Each next one is four times as large, up to
// the limit.
const firstPageBytes = 16 << 10

// inTurn calls take with each page of the partitions, in any order. If a member cannot answer for
// some of them, it asks others.
func (r *run) inTurn(partitions []uint16, take func(*answer) error) error {
	list, err := r.assign(partitions, "")
	if err != nil {
		return err
	}
	out := func() chan event { return r.shared }
	r.start(list, len(list), out)
	for open := len(list); open > 0; {
		var e event
		select {
		case e = <-r.shared:
		case <-r.ctx.Done():
			return endCause(r.ctx)
		}
		switch {
		case e.page != nil:
			if err := take(e.page); err != nil {
				return err
			}
			r.took(e.of, e.page)
		case e.left != nil:
			// The first of them may be half done. The others have not begun.
			r.noteRefusal(e)
			more, err := r.assign(e.left[:1], e.from)
			if err == nil && len(e.left) > 1 {
				var others []*stream
				others, err = r.assign(e.left[1:], "")
				more = append(more, others...)
			}
			if err != nil {
				return err
			}
			open += len(more)
			r.start(more, open, out)
		default:
			open--
		}
	}
	r.finish(partitions)
	return nil
}

// noteRefusal notes that an owner could not answer for partitions.
func (r *run) noteRefusal(e event) {
	r.noteFailure(e.owner, e.left)
	if e.lost {
		r.lost = append(r.lost, e.owner)
	}
	if len(r.why) < 4*maxWhy {
		r.why = append(r.why, e.why)
	}
}

// fetch sends the stream's pages, and an empty event at the end. It returns early when the run
// ends.
func (s *stream) fetch() {
	for len(s.partitions) > 0 {
		asked := s.partitions[:min(len(s.partitions), maxPagePartitions)]
		a, err := s.page(asked)
		switch {
		case s.r.ctx.Err() != nil:
			return
		case err != nil:
			why := fmt.Sprintf("member %s: %v", s.name, err)
			if s.send(event{left: s.partitions, from: s.from, owner: s.member, lost: true, why: why}) {
				s.send(event{})
			}
			return
		case len(a.refused) > 0:
			if !s.giveUp(a.refused) {
				return
			}
			continue
		}
		s.asked, s.from = true, a.from
		if s.partitions = s.partitions[a.finished:]; len(s.partitions) == 0 {
			s.partitions = nil
		}
		s.pageBytes = min(4*s.pageBytes, s.limit)
		if a.count > 0 && !s.send(event{page: &a, of: asked}) {
			return
		}
	}
	s.send(event{})
}

// giveUp removes the refused partitions from the stream and sends them back, so that other members
// are asked. When partitions are read in turn, only the first one has begun, so only it has a
// bound.
func (s *stream) giveUp(list []refusal) bool {
	left := make([]uint16, 0, len(list))
	kept := make([]uint16, 0, len(s.partitions))
	next := 0
	for i, p := range s.partitions {
		if next < len(list) && list[next].at == i {
			left = append(left, p)
			next++
		} else {
			kept = append(kept, p)
		}
	}
	from := s.from
	if s.mode.inTurn() {
		if list[0].at == 0 {
			s.from = ""
		} else {
			from = ""
		}
	}
	s.partitions = kept
	why := fmt.Sprintf("member %s: %s", s.name, list[0].text)
	return s.send(event{left: left, from: from, owner: s.member, why: why})
}

func (s *stream) send(e event) bool {
	select {
	case s.out <- e:
		return true
	case <-s.r.ctx.Done():
		return false
	}
}

// page asks for the next page, again and again while the member is busy.
func (s *stream) page(partitions []uint16) (a answer, err error) {
	r := s.r
	q := request{
		mode: s.mode, fresh: !s.asked, version: r.version, n: slices.Max(r.levels),
		typ: r.q.Type, bucket: r.q.Bucket, prefix: r.q.Prefix, start: r.q.Start,
		from: s.from, pageBytes: s.pageBytes, names: r.q.Limit, partitions: partitions,
	}
	if s.hintsFor != "" {
		// The limit does not apply to hints: a small one would split many tombstones into many windows.
		q.hintsFor, q.names = s.hintsFor, 0
	}
	payload := q.encode()
	pause := 10 * time.Millisecond
	for until := time.Now().Add(r.c.cfg.BusyFor); ; pause = min(2*pause, time.Second) {
		a, err = s.ask(payload, &q)
		if err != nil || a.verdict == answered {
			return a, err
		}
		if a.verdict == refused {
			return a, errors.New(a.text)
		}
		if time.Now().After(until) {
			return a, errors.New("the node is busy with too many other lists")
		}
		if err := timeutil.Sleep(r.ctx, pause); err != nil {
			return a, err
		}
	}
}

// ask sends one request for a page and checks the answer.
func (s *stream) ask(payload []byte, q *request) (answer, error) {
	ctx, cancel := context.WithTimeout(s.r.ctx, s.r.c.cfg.PageTimeout)
	defer cancel()
	b, err := s.r.c.cfg.Ask(ctx, s.uuid, payload)
	switch {
	case ctx.Err() != nil && s.r.ctx.Err() == nil:
		return answer{}, fmt.Errorf("no response within %v", s.r.c.cfg.PageTimeout)
	case err != nil:
		return answer{}, err
	}
	return decodeAnswer(b, q)
}
