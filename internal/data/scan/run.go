package scan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v5"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/data/coverage"
	"cartwheel/ring"
)

// A run is the part of a listing that uses one ring version and one hint window. Each stream has a
// goroutine, which exits before the run returns. Only the caller's goroutine modifies the run.
type run struct {
	*progress
	coordinator *Coordinator
	ctx         context.Context
	query       Query
	mode        mode
	nameRange   nameRange
	view        *cluster.View

	bucketName string // the name of the bucket's empty key, or "" if any bucket may matter
	nVals      []int  // the n_vals whose owners are read
	coveragePlan
	wanted  *smallestNames // set in a sorted listing of buckets, after the hints have been read
	hints   hintWindow
	states  []ReplicaState
	streams sync.WaitGroup
	events  chan event    // shared by all sequential streams
	resumed chan struct{} // closed when the merge has used up the share of a stream (share.go)
}

// A stream fetches the pages of a set of partitions from one member.
type stream struct {
	run          *run
	member       int
	uuid, name   string
	hintsFor     string // if not empty, the stream reads the hints for this owner
	mode         mode
	partitions   []uint16
	from         string // the bound at which the next page starts
	gotPage      bool   // whether the member has returned a page for this stream
	pageBytes    int    // size of the next page
	maxPageBytes int
	shareLeft    int // names to fetch before the stream pauses, or 0 if it will not pause
	out          chan event
}

// An event is a message from a stream. It carries either a page, or partitions that the member
// failed to list. The last event of a stream carries neither.
type event struct {
	page      *response
	requested []uint16 // the partitions for which the page was requested
	pauses    bool     // the stream fetches no page after this one until the run resumes it
	failed    []uint16
	// from is the bound at which the failed partitions continue. In a sequential stream, it applies
	// only to the first of them.
	from         string
	owner        int
	unresponsive bool // the whole request failed, not just some partitions
	reason       string
}

// runListing performs a whole listing as a series of runs, each of which uses one ring version and
// the hints that fit into memory. For each run it chooses the owners to read, and calls fetch to
// read the names. If fetch returns errMoreHints or errRingChanged, a new run continues from the
// same position. Members still serve a run's ring version while they have the next one.
func (c *Coordinator) runListing(ctx context.Context, q Query, m mode, fetch func(*run) error) error {
	var prog *progress
	for {
		v := c.cfg.View()
		if v == nil {
			return ErrNoRing
		}
		if err := contextError(ctx); err != nil {
			return err
		}
		if prog == nil {
			prog = newProgress(v.Ring.Partitions(), q.Limit)
			prog.replication = v.Ring.Replication()
		}
		err := c.runWithView(ctx, v, q, m, prog, fetch)
		if !errors.Is(err, errRingChanged) && !errors.Is(err, errMoreHints) {
			return err
		}
	}
}

// runWithView plans one run under the view v and calls fetch. When fetch returns, it cancels the
// run's streams and waits for them. It plans again if the n_vals have changed during planning.
func (c *Coordinator) runWithView(
	ctx context.Context, v *cluster.View, q Query, m mode, prog *progress, fetch func(*run) error,
) error {
	if err := coverage.CheckZone(v, q.Zone, q.Type, q.Bucket); err != nil {
		return err
	}
	if q.N == 0 {
		q.N = v.Ring.DefaultNVal()
	}
	ctx, cancel := context.WithCancel(ctx)
	r := &run{
		progress: prog, coordinator: c, ctx: ctx, query: q, mode: m,
		view: v, nVals: []int{q.N},
		nameRange: newNameRange(m, q.Type, q.Bucket, q.Prefix, q.Start), events: make(chan event), resumed: make(chan struct{}),
	}
	if m == bucketNames && len(v.Levels) > 0 {
		// The caller lists the buckets with fewer replicas separately. A change of N can alter which buckets those are.
		_, isChanging := v.Ring.NextReplication()
		isStable := !isChanging && v.Ring.Replication() == prog.replication
		r.nVals = slices.DeleteFunc(slices.Clone(v.Levels), func(n int) bool { return isStable && v.Ring.Count(n) < v.Ring.Count(q.N) })
		if len(r.nVals) == 0 {
			r.nVals = []int{q.N}
		}
	}
	if q.Bucket != "" || v.Ring.Replication().PerZone { // With N per zone, the type decides whether writes are local.
		r.bucketName = ring.Key{Type: q.Type, Bucket: q.Bucket}.Name()
	}
	r.assigned = make(map[uint16][]int)
	if q.UnreadOwners {
		r.chooseUnreadOwners(v)
	} else {
		r.chooseReadSets(v)
	}
	defer r.streams.Wait()
	defer cancel()
	if current := c.cfg.View(); current != nil && ctx.Err() == nil {
		if n, changed := c.changedNVal(q, v, current); changed {
			q.N = n
			return c.runWithView(ctx, current, q, m, prog, fetch)
		}
	}
	defer r.reportMissingOwners()
	return fetch(r)
}

// reportMissingOwners informs Query.Observer at the end of a run.
func (r *run) reportMissingOwners() {
	if r.query.Observer == nil {
		return
	}

	owners := r.view.Ring.EffectiveN(r.query.N)
	for p, sets := range r.readSets {
		for _, set := range sets {
			if readable := len(r.usableOwners(r.view, uint16(p), set).Readable); readable < owners {
				r.query.Observer.OnMissingOwners(readable)
			}
		}
	}
}

// changedNVal reports whether the n_vals have changed between the views before and current, so that
// the query must read other owners. If so, it also returns the query's new N.
func (c *Coordinator) changedNVal(q Query, before, current *cluster.View) (n int, changed bool) {
	switch {
	case q.Bucket != "" && c.cfg.NVal != nil:
		n = c.cfg.NVal(q.Type, q.Bucket)
		return n, n != q.N
	case q.Bucket == "" && current.Placement != before.Placement:
		n = slices.MinFunc(current.Levels, coverage.ByReplicas(current.Ring))
		return n, current.Ring.Count(n) < current.Ring.Count(q.N) || !slices.Equal(current.Levels, before.Levels)
	}
	return q.N, false
}

// splitPartitions divides the unfinished partitions into those that can be read sequentially from a
// single replica and those that must be merged.
//
// A partition that an earlier run has started is merged, because merged streams can start at any
// bound. If the hint window has an end, all partitions are merged, because only a merge can stop at
// a given name.
func (r *run) splitPartitions() (single, merged []uint16) {
	for p, pos := range r.positions {
		switch {
		case pos.done:
		case pos.from != "" || r.hints.end != "" || slices.ContainsFunc(r.readSets[p], readSet.needsMerge):
			merged = append(merged, uint16(p))
		default:
			single = append(single, uint16(p))
		}
	}
	return single, merged
}

// pageMode returns what to request from the member that g assigns partitions to. That is the
// listing's own mode, unless the keys of several replicas are merged. A merge needs
// keysWithVersions.
func (r *run) pageMode(g assignment) mode {
	if !g.merge || r.mode == bucketNames || r.query.UnreadOwners {
		return r.mode
	}
	return keysWithVersions
}

// newStreams assigns partitions to owners, and returns unstarted streams that start at the bound
// from. A partition gets no new stream if its assigned members are already enough.
//
// newStreams returns errRingChanged if the run's ring is no longer current, and an *IncompleteError
// if a partition has too few owners.
func (r *run) newStreams(partitions []uint16, from string) ([]*stream, error) {
	v := r.coordinator.cfg.View()
	if v == nil || v.Ring.Version() != r.view.Ring.Version() {
		return nil, errRingChanged
	}
	assignments, gaps := r.assignOwners(v, partitions)
	if r.query.Gaps != nil {
		maps.Copy(*r.query.Gaps, gaps)
	} else if len(gaps) > 0 {
		return nil, newIncompleteError(gaps, v.Ring.Partitions())
	}
	r.reportMissedWrites(v)
	var list []*stream
	for _, g := range assignments {
		m, mode := v.Ring.Members()[g.member], r.pageMode(g)
		for rest := g.partitions; len(rest) > 0; {
			n := len(rest)
			if !mode.isSequential() {
				n = min(n, maxPagePartitions)
			}
			list = append(list, &stream{
				run: r, member: g.member, uuid: m.UUID, name: m.Name, mode: mode, partitions: rest[:n:n], from: from,
			})
			rest = rest[n:]
		}
	}
	return list, nil
}

// startStreams starts a goroutine for each stream, which fetches one page ahead of its receiver.
// total is the number of streams that share BufferBytes, and out supplies each stream's channel.
func (r *run) startStreams(list []*stream, total int, out func() chan event) {
	for _, s := range list {
		s.maxPageBytes = r.pageLimit(total)
		if r.wanted != nil && r.wanted.limit > 0 { // A stream skips only between pages, so a page has about the wanted number of typical names.
			s.maxPageBytes = min(s.maxPageBytes, minPageBytes+32*r.wanted.limit)
		}
		if r.remaining > 0 {
			s.assignShare()
		}

		// A small first page returns the first names sooner.
		s.pageBytes = min(max(firstPageBytes, s.shareLeft*bytesPerSharedName), s.maxPageBytes)
		s.out = out()
		r.streams.Go(s.fetchPages)
	}
}

// pageLimit returns the maximum page size when the given number of streams share BufferBytes.
func (r *run) pageLimit(streams int) int {
	buffer := r.coordinator.cfg.BufferBytes
	if r.query.SmallPages {
		buffer = min(buffer, smallBufferBytes)
	}
	return min(r.coordinator.cfg.PageBytes, max(minPageBytes, buffer/(2*streams)))
}

// smallBufferBytes replaces Config.BufferBytes in a query with SmallPages.
const smallBufferBytes = 128 << 10

// firstPageBytes is the size of a stream's first page, unless its share needs more. Each further
// page is four times as large, up to the limit.
const firstPageBytes = 16 << 10

// readSequential reads each partition from one replica, calls handlePage for each page in any
// order, and records the listing's progress. If a member fails to list a partition, another owner
// continues it.
func (r *run) readSequential(partitions []uint16, handlePage func(*response) error) error {
	list, err := r.newStreams(partitions, "")
	if err != nil {
		return err
	}
	out := func() chan event { return r.events }
	r.startStreams(list, len(list), out)
	for open := len(list); open > 0; {
		var e event
		select {
		case e = <-r.events:
		case <-r.ctx.Done():
			return contextError(r.ctx)
		}
		switch {
		case e.page != nil:
			if err := handlePage(e.page); err != nil {
				return err
			}
			r.recordPage(e.requested, e.page)
		case e.failed != nil:
			// The first failed partition may be partly read. The others have not been started.
			r.recordFailure(e)
			more, err := r.newStreams(e.failed[:1], e.from)
			if err == nil && len(e.failed) > 1 {
				var others []*stream
				others, err = r.newStreams(e.failed[1:], "")
				more = append(more, others...)
			}
			if err != nil {
				return err
			}
			open += len(more)
			r.startStreams(more, open, out)
		default:
			open--
		}
	}
	r.markDone(partitions)
	return nil
}

// fetchPages fetches the stream's pages and sends them to s.out, followed by an empty event.
// Partitions that the member refuses or fails to list are reported there too. It returns early if
// the run is cancelled.
func (s *stream) fetchPages() {
	for len(s.partitions) > 0 {
		if s.run.wanted != nil {
			s.skipUnwantedBuckets()
		}
		requested := s.partitions[:min(len(s.partitions), maxPagePartitions)]
		resp, err := s.nextPage(requested)
		switch {
		case s.run.ctx.Err() != nil:
			return
		case err != nil:
			reasons := fmt.Sprintf("member %s: %v", s.name, err)
			if s.send(event{failed: s.partitions, from: s.from, owner: s.member, unresponsive: true, reason: reasons}) {
				s.send(event{})
			}
			return
		case len(resp.refused) > 0:
			if !s.releaseRefused(resp.refused) {
				return
			}
			continue
		}
		s.gotPage, s.from = true, resp.from
		if s.partitions = s.partitions[resp.finished:]; len(s.partitions) == 0 {
			s.partitions = nil
		}
		s.pageBytes = min(4*s.pageBytes, s.maxPageBytes)

		isShareComplete := s.spendShare(int(resp.count))
		pauses := isShareComplete && len(s.partitions) > 0
		if resp.count > 0 && !s.send(event{page: &resp, requested: requested, pauses: pauses}) {
			return
		}
		if pauses && !s.awaitResume() {
			return
		}
	}
	s.send(event{})
}

// releaseRefused removes the refused partitions from the stream, and reports them in an event so
// that other owners list them. It returns false if the run was cancelled. In a sequential stream
// only the first partition has been started, so only that partition has a bound.
func (s *stream) releaseRefused(list []refusal) bool {
	failed := make([]uint16, 0, len(list))
	kept := make([]uint16, 0, len(s.partitions))
	next := 0
	for i, p := range s.partitions {
		if next < len(list) && list[next].index == i {
			failed = append(failed, p)
			next++
		} else {
			kept = append(kept, p)
		}
	}
	from := s.from
	if s.mode.isSequential() {
		if list[0].index == 0 {
			s.from = ""
		} else {
			from = ""
		}
	}
	s.partitions = kept
	reasons := fmt.Sprintf("member %s: %s", s.name, list[0].reason)
	return s.send(event{failed: failed, from: from, owner: s.member, reason: reasons})
}

// send sends an event to s.out. It returns false if the run was cancelled.
func (s *stream) send(e event) bool {
	select {
	case s.out <- e:
		return true
	case <-s.run.ctx.Done():
		return false
	}
}

// nextPage requests the next page of the given partitions. While the member is busy, it retries
// with exponential backoff for up to busyTimeout.
func (s *stream) nextPage(partitions []uint16) (response, error) {
	r := s.run
	req := request{
		mode: s.mode, firstPage: !s.gotPage, ringVersion: r.view.Ring.Version(), nVal: slices.MaxFunc(r.nVals, coverage.ByReplicas(r.view.Ring)),
		typ: r.query.Type, bucket: r.query.Bucket, prefix: r.query.Prefix, start: r.query.Start,
		from: s.from, pageBytes: s.pageBytes, maxNames: cmp.Or(s.shareLeft, r.query.Limit), partitions: partitions,
		scanTime: r.view.Clock.Now().UnixMilli(), asUnreadOwner: r.query.UnreadOwners,
	}
	if s.hintsFor != "" {
		// The query's limit does not apply to hints, because a small limit would split many
		// tombstones into many windows.
		req.hintsFor, req.maxNames = s.hintsFor, 0
	}
	payload := req.encode()
	delays := &backoff.ExponentialBackOff{InitialInterval: 10 * time.Millisecond, Multiplier: 2, MaxInterval: time.Second}
	return backoff.Retry(r.ctx, func() (response, error) {
		resp, err := s.sendRequest(payload, &req)
		switch {
		case err != nil:
			return resp, backoff.Permanent(err)
		case resp.status == statusRefused:
			return resp, backoff.Permanent(errors.New(resp.reason))
		case resp.status == statusBusy:
			return resp, errBusy
		}
		return resp, nil
	}, backoff.WithBackOff(delays), backoff.WithMaxElapsedTime(busyTimeout))
}

// sendRequest sends one page request, which payload encodes, and returns the validated response.
func (s *stream) sendRequest(payload []byte, req *request) (response, error) {
	ctx, cancel := rpc.WithGrowingTimeout(s.run.ctx, s.run.coordinator.cfg.PageTimeout)
	defer cancel()
	stopExtending := s.run.coordinator.extendWhileProgressing(ctx, s.uuid, payload)
	defer stopExtending()

	b, err := s.run.coordinator.cfg.FetchPage(ctx, s.uuid, payload)
	switch {
	case ctx.Err() != nil && s.run.ctx.Err() == nil:
		return response{}, fmt.Errorf("no response within %v", s.run.coordinator.cfg.PageTimeout)
	case err != nil:
		return response{}, err
	}
	return decodeResponse(b, req)
}
