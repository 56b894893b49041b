package scan

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v5"

	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/data/coverage"
)

const (
	// busyTimeout is how long a stream retries a busy member before another owner takes over.
	busyTimeout = 10 * time.Second
	// smallBufferBytes replaces Config.BufferBytes in a query with SmallPages.
	smallBufferBytes = 128 << 10
	// firstPageBytes is the size of a stream's first page, unless its share needs more. Each further
	// page is four times as large, up to the limit.
	firstPageBytes = 16 << 10
)

// A stream fetches the pages of a set of partitions from one member.
type stream struct {
	run        *run
	member     int
	uuid, name string
	hintsFor   string // if not empty, the stream reads the hints for this owner
	mode       mode
	isMerged   bool // see replicaCopy
	partitions []uint16
	from       string // the bound at which the next page starts
	pageBytes  int    // size of the next page
	peers      int    // the number of streams that share the run's buffer
	shareLeft  int    // names to fetch before the stream pauses, or 0 if it will not pause
	out        chan event
	demand     chan struct{} // receives a value when the merge has used up an oversized page
}

// An event is a message from a stream. It carries a page, partitions that the member failed to
// list, or only the news that the stream has ended.
type event struct {
	isLast bool

	page        *response
	requested   []uint16 // the partitions for which the page was requested
	pauses      bool     // the stream fetches no page after this one until the run resumes it
	isOversized bool     // the stream fetches no page after this one until it gets a demand

	failed []uint16
	// from is the bound at which the failed partitions continue. In a sequential stream, it applies
	// only to the first of them.
	from         string
	owner        int
	unresponsive bool // the whole request failed, not just some partitions
	reason       string
}

// newStreams assigns partitions to owners, and returns unstarted streams that start at the bound
// from. A partition gets no new stream if its assigned members are already enough. The errors are
// those of checkGaps.
func (r *run) newStreams(partitions []uint16, from string) (list []*stream, err error) {
	v, err := r.checkGaps(partitions)
	if err != nil {
		return nil, err
	}

	for _, g := range r.assignOwners(v, partitions, r.mode == indexHits) {
		mode := r.mode
		if g.merge && !r.UnreadOwners {
			mode = mode.forMerge()
		}

		perStream := maxPagePartitions
		if mode.isSequential() || mode == indexHits {
			perStream = len(g.partitions)
		}
		for chunk := range slices.Chunk(g.partitions, perStream) {
			s := r.newStream(g.member, mode, chunk, from)
			s.isMerged = g.merge
			list = append(list, s)
		}
	}
	return list, nil
}

func (r *run) newStream(member int, m mode, partitions []uint16, from string) *stream {
	if r.isPrevious(member) {
		m = m.forPrevious()
	}

	identity := r.view.Ring.Members()[member]
	return &stream{
		run: r, member: member, uuid: identity.UUID, name: identity.Name, mode: m, partitions: partitions, from: from,
		demand: make(chan struct{}, 1),
	}
}

// startStreams starts a goroutine for each stream, which fetches one page ahead of its receiver.
// total is the number of streams that share the buffer, and out supplies each stream's channel.
func (r *run) startStreams(list []*stream, total int, out func() chan event) {
	for _, s := range list {
		s.peers = total
		if r.remaining > 0 {
			s.assignShare()
		}

		// A small first page returns the first names sooner.
		s.pageBytes = min(max(firstPageBytes, s.shareLeft*s.mode.typicalRowBytes()), s.pageLimit())
		s.out = out()
		r.streams.Go(s.fetchPages)
	}
}

// pageLimit returns the maximum page size when the given number of streams share the buffer.
func (r *run) pageLimit(streams int) int {
	return max(minPageBytes, int(r.buffer.Load())/(2*streams))
}

// pageLimit returns the maximum size of the stream's next page.
func (s *stream) pageLimit() int {
	r := s.run
	limit := r.coordinator.cfg.PageBytes
	if s.mode.hasValues() {
		limit *= valuePageFactor
	}

	switch {
	case s.mode == records: // Such a read holds only one page of each stream.
		return limit
	case r.wanted != nil && r.wanted.limit > 0: // A stream skips only between pages, so a page has about the wanted number of typical names.
		limit = min(limit, minPageBytes+32*r.wanted.limit)
	}
	return min(limit, r.pageLimit(s.peers))
}

// growBuffer asks for the memory of large pages, if the query allows that.
func (r *run) growBuffer(streams int) {
	if r.Reserve == nil || r.reservedBytes > 0 {
		return
	}

	cfg := &r.coordinator.cfg
	bytes := min(cfg.BufferBytes, 2*streams*cfg.PageBytes)
	if r.Reserve(bytes) {
		r.reservedBytes = bytes
		r.buffer.Store(int64(bytes))
	}
}

// fetchPages fetches the stream's pages and sends them to s.out. Partitions that the member refuses
// or fails to list are reported there too. It returns early if the run is cancelled.
func (s *stream) fetchPages() {
	for len(s.partitions) > 0 {
		if s.run.wanted != nil {
			s.skipUnwantedBuckets()
		}

		requested := s.partitions
		if s.mode.isSequential() {
			requested = requested[:min(len(requested), maxPagePartitions)]
		}

		resp, err := s.nextPage(requested)
		switch {
		case s.run.ctx.Err() != nil:
			return
		case err != nil:
			reason := fmt.Sprintf("member %s: %v", s.name, err)
			s.send(event{isLast: true, failed: s.partitions, from: s.from, owner: s.member, unresponsive: true, reason: reason})
			return
		case len(resp.refused) > 0:
			if !s.releaseRefused(resp.refused) {
				return
			}
		case !s.deliver(&resp, requested):
			return
		}
	}
}

// deliver sends a page to s.out, and waits until the next page is wanted. It returns false if the run was cancelled.
func (s *stream) deliver(resp *response, requested []uint16) bool {
	e := event{requested: requested, isOversized: len(resp.decodedNames) > 2*s.pageBytes && s.mode.hasValues()}
	if resp.count > 0 {
		e.page = resp
	}

	s.from = resp.from
	s.partitions = s.partitions[resp.finished:]
	s.pageBytes = min(4*s.pageBytes, s.pageLimit())

	e.isLast = len(s.partitions) == 0
	isShareComplete := s.spendShare(int(resp.count))
	e.pauses = !e.isLast && (isShareComplete || s.mode == records)

	switch {
	case e.page == nil && !e.isLast:
		return true
	case !s.send(e):
		return false
	case e.isLast:
		return true
	case e.pauses && !s.await(s.run.resumed):
		return false
	}
	return !e.isOversized || s.await(s.demand)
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
	reason := fmt.Sprintf("member %s: %s", s.name, list[0].reason)
	return s.send(event{isLast: len(kept) == 0, failed: failed, from: from, owner: s.member, reason: reason})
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

// await waits for a signal. It returns false if the run was cancelled.
func (s *stream) await(signal <-chan struct{}) bool {
	select {
	case <-signal:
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
		mode: s.mode, ringVersion: r.view.Ring.Version(), nVal: slices.MaxFunc(r.nVals, coverage.ByReplicas(r.view.Ring)),
		typ: r.Type, bucket: r.Bucket, prefix: r.Prefix, start: r.Start,
		from: s.from, pageBytes: s.pageBytes, maxNames: cmp.Or(s.shareLeft, r.Limit), partitions: partitions, hintsFor: s.hintsFor,
		scanTime: r.view.Clock.Now().UnixMilli(), asUnreadOwner: r.UnreadOwners, placement: r.view.Placement, terms: r.terms,
	}

	delays := &backoff.ExponentialBackOff{InitialInterval: 10 * time.Millisecond, Multiplier: 2, MaxInterval: time.Second}
	return backoff.Retry(r.ctx, func() (response, error) {
		resp, err := s.sendRequest(&req)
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

// sendRequest sends one page request, and returns the validated response.
func (s *stream) sendRequest(req *request) (response, error) {
	c := s.run.coordinator
	ctx, cancel := rpc.WithGrowingTimeout(s.run.ctx, c.cfg.PageTimeout)
	defer cancel()

	var encoded []byte
	var err error
	if s.run.isPrevious(s.member) && req.mode.hasValues() {
		encoded, err = pageOfPrevious(ctx, c.cfg.Call, s.uuid, req)
	} else {
		payload := req.encode()
		defer c.extendWhileProgressing(ctx, s.uuid, payload)()
		encoded, err = pageEndpoint.Call(ctx, c.cfg.Call, s.uuid, payload)
	}

	switch {
	case ctx.Err() != nil && s.run.ctx.Err() == nil:
		return response{}, fmt.Errorf("no response within %v", c.cfg.PageTimeout)
	case err != nil:
		return response{}, err
	}
	return decodeResponse(encoded, req)
}
