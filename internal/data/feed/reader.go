package feed

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/data/props"
	"cartwheel/internal/data/scan"
	"cartwheel/ring"
	"cartwheel/vclock"
)

const (
	// pollWait is how long a member holds a request while its log has no new entries.
	pollWait = 5 * time.Second
	// minPollWait replaces pollWait for a reader that has only just started.
	minPollWait = 100 * time.Millisecond
	// positionTimeout limits a request that does not wait for entries.
	positionTimeout = time.Second
	// maxQueueBytes is the size of a member's queue at which a reader stops fetching its entries.
	maxQueueBytes = 2 * maxPollBytes
	// repairInterval is how often a reader with lost logs asks the members about the progress of anti-entropy.
	repairInterval = 2 * time.Second
)

// reader is the goroutine of a stream. It follows the logs of all members, and turns their entries into groups of events.
type reader struct {
	s      *Service
	stream *stream
	scope  props.Scope // the bucket
	prefix string      // limits the list of existing keys; the watchers filter the other events

	cursor  *cursor
	backlog backlog
	members map[memberID]*member // the members whose logs are not closed

	// The following fields are refreshed for each group.
	view   *cluster.View
	bucket props.Properties
	owners int // the result of countOwners

	polls       sync.WaitGroup
	polled      chan pollResult
	isChanged   bool // the cursor or the problems have changed since the last group
	concurrency int
	readErr     error      // why the last key that could not be read has failed
	repairAt    time.Time  // when to ask about anti-entropy next
	listed      []scan.Row // existing keys that have not been sent yet
	isListDone  bool
	listRing    uint64 // the lowest ring version under which the existing keys may be listed
}

// member is a reader's connection to one member's log.
type member struct {
	uuid, name string
	// request identifies the poll in flight, and is nil if there is none. The result of any other poll is ignored.
	request *pollRequest
	cancel  context.CancelFunc
	err     error // why the last request has failed, or nil
	retryAt time.Time
	// firstResponse is when the member first responded to this reader, or zero.
	firstResponse time.Time
}

// nextPollWait returns how long the member may hold the next poll. A poll that the reader abandons stays in flight, and
// counts against the connection's limit for all requests, so it must not last much longer than the reader has existed.
func (m *member) nextPollWait(now time.Time) time.Duration {
	// At the start and after a failure, the reader must learn at once where the log ends, and that the member is up.
	if m.firstResponse.IsZero() || m.err != nil {
		return 0
	}
	return min(pollWait, max(minPollWait, now.Sub(m.firstResponse)))
}

type pollResult struct {
	member   memberID
	request  *pollRequest
	response pollResponse
	err      error
	epoch    epoch // in which the poll started
}

func newReader(s *Service, st *stream, scope props.Scope, prefix string, start *cursor) *reader {
	return &reader{
		s: s, stream: st, scope: scope, prefix: prefix, cursor: start.clone(), concurrency: largeReads,
		backlog: backlog{queues: map[memberID]*queue{}, sent: newSentVersions(), expired: newSentVersions()},
		members: map[memberID]*member{}, polled: make(chan pollResult, 16),
	}
}

// run produces groups until ctx is done, the feed fails, or the stream has merged into another one. It returns nil only in
// the last case.
func (r *reader) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer r.polls.Wait()
	defer cancel()
	for {
		if err := r.stream.awaitDemand(ctx); err != nil {
			return err
		}
		produce := r.followLogs
		if r.cursor.listing {
			produce = r.listExisting
		}
		if err := produce(ctx); err != nil {
			return err
		}
		if r.stream.tryMerge() {
			return nil
		}
	}
}

// refresh adapts the reader to the current ring and properties. It fails if the feed is off or has lost too many logs.
func (r *reader) refresh() error {
	set := r.s.cfg.Props()
	if _, retention := set.ChangeFeed(r.scope.Type, r.scope.Bucket); retention == 0 {
		return ErrOff
	}
	view := r.s.cfg.View()
	isNewRing := r.view == nil || view.Ring != r.view.Ring
	bucket := set.Bucket(r.scope.Type, r.scope.Bucket)
	if view != r.view {
		if err := r.cursor.checkZone(view, r.scope); err != nil {
			return err
		}
	}
	if isNewRing || bucket != r.bucket {
		r.owners = countOwners(view.Ring, bucket, r.cursor.zone)
	}
	r.view, r.bucket = view, bucket
	if isNewRing {
		r.updateMembers(view.Ring)
	}
	if r.cursor.updateOwners(r.owners) {
		r.isChanged = true
	}
	return checkLosses(r.cursor)
}

// updateMembers starts and stops following members according to the ring.
func (r *reader) updateMembers(current *ring.Ring) {
	r.isChanged = r.isChanged || r.cursor.ringVersion != current.Version()
	r.cursor.updateMembers(current, *r.s.dropped.Load())
	for _, m := range current.Members() {
		id := idOf(m.UUID)
		if p := r.cursor.find(id); p != nil && !p.closed && r.members[id] == nil {
			r.members[id], r.backlog.queues[id] = &member{uuid: m.UUID, name: m.Name}, &queue{through: p.sequence}
		}
	}
	r.dropClosedMembers()
}

func (r *reader) dropClosedMembers() {
	for id, m := range r.members {
		if p := r.cursor.find(id); p == nil || p.closed {
			m.abandonPoll()
			delete(r.members, id)
			delete(r.backlog.queues, id)
		}
	}
}

func (m *member) abandonPoll() {
	if m.request != nil {
		m.cancel()
		m.request = nil
	}
}

// followLogs waits until there is something to tell the watchers, and publishes one group.
func (r *reader) followLogs(ctx context.Context) error {
	timer := time.NewTimer(pollWait)
	defer timer.Stop()
	for {
		r.drainPolls()
		if err := r.refresh(); err != nil {
			return err
		}
		now := time.Now()
		wakeAt := r.startPolls(ctx, now)
		if r.cursor.losses() > 0 || r.cursor.hasGainedOwners() {
			if !now.Before(r.repairAt) {
				r.observeRepair(ctx)
			}
			wakeAt = earlier(wakeAt, r.repairAt)
		}
		keys := r.newKeyReader()
		changes, canSkip, nextDue := r.backlog.selectChanges(now, r.majority())
		if len(changes) > 0 || canSkip || r.isChanged {
			return r.publishChanges(ctx, keys, changes)
		}
		timer.Reset(time.Until(earlier(wakeAt, nextDue)))
		select {
		case result := <-r.polled:
			r.applyPoll(result)
		case <-timer.C:
		case <-r.stream.wake:
			r.isChanged = true
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// earlier returns the earlier of two times, of which the second may be zero for never.
func earlier(a, b time.Time) time.Time {
	if !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// majority returns the number of logs in which the reader expects to find a write soon.
func (r *reader) majority() int {
	if r.cursor.zone != "" {
		return r.owners/2 + 1
	}
	return r.view.Ring.EffectiveN(r.bucket.NVal)/2 + 1
}

func (r *reader) newKeyReader() *keyReader {
	return &keyReader{
		s: r.s, view: r.view, scope: r.scope, bucket: r.bucket, zone: r.cursor.zone,
		concurrency: r.concurrency, maxBytes: r.s.bufferBytesPerStream() / 2,
	}
}

func (r *reader) publishChanges(ctx context.Context, keys *keyReader, changes []*change) error {
	var failed map[memberID]error
	if len(changes) > 0 {
		uuids := make(map[memberID]string, len(r.members))
		for id, m := range r.members {
			uuids[id] = m.uuid
		}
		failed = keys.readChanges(ctx, changes, uuids)
		keys.requestHints(ctx, changes)
		markExpiring(changes, r.s.cfg.Now())
		r.noteOutcomes(changes)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	r.stream.publish(func(joined joinRequests) *group {
		if joined.forgetSent {
			r.backlog.forgetSent()
		}
		if joined.restartForgetting {
			r.cursor.phase = phaseNone
		}
		events, parts := r.settleInParts(changes)
		for id, err := range failed {
			r.failMember(id, err)
		}
		r.cursor.forgetLosses()
		r.dropClosedMembers()
		if !r.backlog.hasFailedEntries() {
			r.readErr = nil
		}
		return r.newGroup(events, parts)
	})
	return nil
}

// markExpiring marks the changes whose events have a value that expires after now.
func markExpiring(changes []*change, now time.Time) {
	expiresLater := func(s vclock.Sibling) bool { return !s.Deleted && s.Expiry > now.UnixMilli() }
	for _, c := range changes {
		c.willExpire = c.event != nil && slices.ContainsFunc(c.event.Object.Siblings, expiresLater)
	}
}

// noteOutcomes remembers why keys could not be read, and adapts the concurrency to the size of the objects.
func (r *reader) noteOutcomes(changes []*change) {
	r.concurrency = smallReads
	for _, c := range changes {
		if c.err != nil {
			r.readErr = c.err
		}
		if c.event != nil && c.event.bytes() > largeEventBytes {
			r.concurrency = largeReads
		}
	}
}

func (r *reader) newGroup(events []*Event, parts []part) *group {
	r.isChanged = false
	r.s.stats.events.Add(uint64(len(events)))
	g := &group{events: events, parts: parts, cursor: r.cursor.clone()}
	var problems []string
	for id, m := range r.members {
		if m.err != nil {
			g.unreachable, problems = append(g.unreachable, id), append(problems, m.name)
		}
	}
	switch {
	case len(problems) > toleratedLosses(r.cursor.owners):
		slices.Sort(problems)
		g.waiting = "the change logs of these members cannot be read: " + strings.Join(problems, ", ")
	case r.readErr != nil:
		g.waiting = "some keys cannot be read: " + r.readErr.Error()
	}
	return g
}

var errDown = errors.New("the member is down")

// startPolls requests the next entries of each member whose queue has room. It returns when it should be called again.
func (r *reader) startPolls(ctx context.Context, now time.Time) (next time.Time) {
	next = now.Add(pollWait)
	for id, m := range r.members {
		q, p := r.backlog.queues[id], r.cursor.find(id)
		index, _ := r.view.Ring.Index(m.uuid)
		switch {
		case m.request != nil || q.closes || q.bytes() >= maxQueueBytes:
			continue
		case now.Before(m.retryAt):
		case !r.view.Usable(index):
			r.failMember(id, errDown)
		default:
			req := &pollRequest{scope: r.scope, log: p.log, after: q.through, fromEnd: p.unknown, maxBytes: maxPollBytes, wait: m.nextPollWait(now)}
			pollCtx, cancel := rpc.WithGrowingTimeout(ctx, req.wait+readTimeout)
			m.request, m.cancel = req, cancel
			result := pollResult{member: id, request: req, epoch: r.backlog.reads.currentEpoch()}
			r.polls.Go(func() {
				defer cancel()
				result.response, result.err = r.s.poll(pollCtx, m.uuid, req)
				select {
				case r.polled <- result:
				case <-ctx.Done():
				}
			})
			continue
		}
		next = earlier(next, m.retryAt)
	}
	return next
}

func (r *reader) drainPolls() {
	for {
		select {
		case result := <-r.polled:
			r.applyPoll(result)
		default:
			return
		}
	}
}

func (r *reader) applyPoll(result pollResult) {
	m := r.members[result.member]
	if m == nil || m.request != result.request {
		return
	}
	if m.request = nil; result.err != nil {
		r.failMember(result.member, result.err)
		return
	}
	if m.firstResponse.IsZero() {
		m.firstResponse = time.Now()
	}
	resp, q, p := &result.response, r.backlog.queues[result.member], r.cursor.find(result.member)
	isNewLog := p.log != resp.log
	if r.cursor.followLog(p, resp) {
		r.s.stats.lostLogs.Add(1)
		*q, isNewLog = queue{}, true
	}
	// Without entries, nothing else would move the position.
	r.isChanged = r.isChanged || isNewLog || m.err != nil || len(resp.entries) == 0 && (resp.through != q.through || resp.closed)
	due := time.Now().Add(holdTime)
	votedIn := q.admitVotes(&result)
	for _, e := range resp.entries {
		e.due = due
		if e.isExpiry() {
			e.due = due.Add(e.clockLead(r.s.cfg.Now()))
		}
		e.votedIn = votedIn
		q.entries = append(q.entries, e)
	}
	m.err, q.through, q.closes = nil, resp.through, resp.closed && resp.through == resp.end
}

// failMember discards the fetched entries of a member, which cannot be checked against its replicas now, and schedules
// the next attempt. The member holds up only its own position.
func (r *reader) failMember(id memberID, err error) {
	m := r.members[id]
	m.abandonPoll()
	r.isChanged = r.isChanged || m.err == nil
	m.err, m.retryAt = err, time.Now().Add(retryDelay)
	*r.backlog.queues[id] = queue{through: r.cursor.find(id).sequence}
}

// observeRepair asks the members how far anti-entropy has come, so that the cursor can forget its losses.
func (r *reader) observeRepair(ctx context.Context) {
	before := r.cursor.phase
	canAsk := before != phaseReading && r.view.Ring.Settled()
	for _, m := range r.members {
		canAsk = canAsk && m.err == nil
	}
	if canAsk {
		responses, _ := r.s.askPositions(ctx, r.view, r.scope, r.cursor, true)
		r.cursor.observeRepair(responses)
	}
	r.isChanged, r.repairAt = r.isChanged || r.cursor.phase != before, time.Now().Add(repairInterval)
}
