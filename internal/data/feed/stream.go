package feed

import (
	"context"
	"slices"
	"sync"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/data/props"
)

const (
	// maxMergeLead is how far a stream may be ahead of the stream that it merges into, in microseconds of the logs. Its
	// watchers get the events in between twice.
	maxMergeLead = 100_000
	// maxMergeCandidates limits the streams that a stream considers merging into.
	maxMergeCandidates = 16
	// maxGroupAge is how long a group stays in a buffer that has room for it, unless a watcher is working through it.
	maxGroupAge = 30 * time.Second
	// groupOverheadBytes estimates the memory of a group without its events and positions.
	groupOverheadBytes = 256
)

// group is some events, and the cursor at which a client can continue after them. Only usedAt ever changes.
type group struct {
	events      []*Event
	parts       []part // empty unless the group is too large for one update
	cursor      *cursor
	unreachable []memberID // the members whose logs cannot be read
	waiting     string     // what holds up the feed, for the user; "" if nothing does

	bytes  int
	usedAt time.Time // when the group was published, or when a watcher last took a part of it
}

// topic holds the streams of one bucket. Its lock guards all of them, so that they can merge.
type topic struct {
	scope    props.Scope
	watchers int // guarded by Service.mu

	mu      sync.Mutex
	streams []*stream // the streams that are still producing groups; the first ones are the candidates for merging
	ended   []*stream // the streams that have ended, and whose buffers still have watchers
}

// joinRequests is what a stream must do before its next group, because watchers start to follow it there.
type joinRequests struct {
	// The new watchers have not got the earlier events, so no entry may be skipped on account of those.
	forgetSent bool
	// Their losses may be more recent than the stream's own.
	restartForgetting bool
}

// place is the position of a group in a stream.
type place struct {
	stream *stream
	index  uint64
}

// stream is the buffer between a reader and its watchers. Groups are numbered consecutively.
type stream struct {
	s      *Service
	topic  *topic
	cancel context.CancelFunc // stops the reader
	demand chan struct{}      // has a token when a watcher has taken the last group
	wake   chan struct{}      // asks the reader for a group even if nothing has changed

	// The topic's lock guards the following fields.
	groups   []*group
	first    uint64 // the number of groups[0]
	bytes    int
	last     *group        // the cursor and the state after the last group, without its events
	appended chan struct{} // closed when a group is added or the stream ends
	joined   joinRequests
	isWanted bool // a watcher has taken the last group
	// watchers counts the watchers of the stream, and those of the streams that have merged into it.
	watchers int

	// A stream ends either with an error, or with the place at which its watchers continue.
	err       error
	successor place
	// target is where the stream will merge once its cursor covers targetCursor.
	target       place
	targetCursor *cursor
}

func (st *stream) end() uint64 { return st.first + uint64(len(st.groups)) }

func (st *stream) hasEnded() bool { return st.err != nil || st.successor.stream != nil }

// awaitDemand waits until a watcher has taken all groups.
func (st *stream) awaitDemand(ctx context.Context) error {
	select {
	case <-st.demand:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// publish adds the group that build returns. build runs under the lock, so that no watcher can join between the decision
// to skip an entry and the group that passes that entry.
func (st *stream) publish(build func(joinRequests) *group) {
	st.topic.mu.Lock()
	defer st.topic.mu.Unlock()
	if st.hasEnded() { // The last watcher has left while the reader was producing the group.
		return
	}
	g := build(st.joined)
	g.usedAt, g.bytes = time.Now(), (1+len(g.parts))*(groupOverheadBytes+48*len(g.cursor.positions))
	for _, e := range g.events {
		e.size = e.bytes()
		g.bytes += e.size
	}
	st.joined, st.last = joinRequests{}, &group{cursor: g.cursor, unreachable: g.unreachable, waiting: g.waiting}
	st.groups, st.bytes = append(st.groups, g), st.bytes+g.bytes
	st.trimLocked(g.usedAt)
	// This group meets all earlier demand. A further one could push it out of the buffer before any watcher has taken it.
	st.isWanted = false
	select {
	case <-st.demand:
	default:
	}
	close(st.appended)
	st.appended = make(chan struct{})
}

// trimLocked drops the groups that are too old, and those that exceed the buffer, except for the last one.
func (st *stream) trimLocked(now time.Time) {
	limit := st.s.bufferBytesPerStream()
	for len(st.groups) > 0 && (len(st.groups) > 1 && st.bytes > limit || now.Sub(st.groups[0].usedAt) > maxGroupAge) {
		st.bytes -= st.groups[0].bytes
		st.groups[0] = nil
		st.groups, st.first = st.groups[1:], st.first+1
	}
}

// joinLocked returns the place at which a client with cursor c can start to follow the stream, once c covers the cursor of
// the stream's last group.
func (st *stream) joinLocked(c *cursor) place {
	st.joined.forgetSent = true
	st.joined.restartForgetting = st.joined.restartForgetting || !c.mayForgetWith(st.last.cursor)
	return place{st, st.end()}
}

// findLocked returns a stream other than except whose position is not far behind c, or nil. With lead 0 and mustCover, a
// client with cursor c can join the result at once, without getting any event twice.
func (t *topic) findLocked(c *cursor, except *stream, lead uint64, mustCover bool) *stream {
	for _, st := range t.streams[:min(len(t.streams), maxMergeCandidates)] {
		other := st.last
		if st == except || !c.isComparable(other.cursor) || c.isAheadOf(other.cursor, lead, other.unreachable) || mustCover && !c.covers(other.cursor) {
			continue
		}
		// A position in a log that cannot be read will never catch up.
		isStuckBehind := func(m memberID) bool {
			own, theirs := c.find(m), other.cursor.find(m)
			return own != nil && own.sequence < theirs.sequence
		}
		if !slices.ContainsFunc(other.unreachable, isStuckBehind) {
			return st
		}
	}
	return nil
}

// tryMerge looks for another stream that can serve the watchers. It first fixes a place in that stream, and then waits until
// its own cursor has reached that place, because it might never catch up with a moving position. It reports whether the
// stream has ended.
func (st *stream) tryMerge() bool {
	t := st.topic
	t.mu.Lock()
	defer t.mu.Unlock()
	own, into := st.last.cursor, st.target.stream
	if st.hasEnded() {
		return true
	}
	if into != nil && (into.hasEnded() || st.target.index < into.first || !own.isComparable(st.targetCursor)) {
		into = nil
	}
	if into == nil {
		st.target, st.targetCursor = place{}, nil
		if into = t.findLocked(own, st, maxMergeLead, false); into == nil {
			return false
		}
		st.target, st.targetCursor = into.joinLocked(own), into.last.cursor
	}
	if !own.covers(st.targetCursor) {
		return false
	}
	if own.losses() > 0 && st.target.index != into.end() {
		// The other stream's later groups may have forgotten losses that this stream has had since it fixed the place.
		st.target = place{}
		return false
	}
	if own.losses() > 0 {
		into.joinLocked(own)
	}
	into.watchers += st.watchers
	st.successor = st.target
	st.closeLocked()
	return true
}

// fail ends the stream with an error, unless it has already ended.
func (st *stream) fail(err error) {
	st.topic.mu.Lock()
	defer st.topic.mu.Unlock()
	st.failLocked(err)
}

func (st *stream) failLocked(err error) {
	if !st.hasEnded() {
		st.err = err
		st.closeLocked()
	}
}

// closeLocked stops the reader of a stream that has ended, and wakes its watchers.
func (st *stream) closeLocked() {
	st.topic.streams = slices.DeleteFunc(st.topic.streams, func(other *stream) bool { return other == st })
	if st.watchers > 0 {
		st.topic.ended = append(st.topic.ended, st)
	}
	st.target, st.targetCursor = place{}, nil
	st.cancel()
	close(st.appended)
}

// releaseLocked removes a watcher from the stream and from the streams that it has merged into. A stream without watchers
// ends.
func (st *stream) releaseLocked() {
	for ; st != nil; st = st.successor.stream {
		st.removeWatcherLocked()
	}
}

// removeWatcherLocked removes a watcher from this stream only.
func (st *stream) removeWatcherLocked() {
	if st.watchers--; st.watchers == 0 {
		st.failLocked(ErrClosed)
		st.topic.ended = slices.DeleteFunc(st.topic.ended, func(other *stream) bool { return other == st })
	}
}

// maintain frees old groups, and lets idle streams merge.
func (t *topic) maintain(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, st := range t.ended {
		st.trimLocked(now)
	}
	var wanted, stalled []*stream
	for _, st := range t.streams {
		if st.trimLocked(now); len(t.streams) > 1 {
			concurrent.Wake(st.wake)
		}
		if st.isWanted {
			wanted = append(wanted, st)
		} else {
			stalled = append(stalled, st)
		}
	}
	// The streams of stalled watchers must not take the places of the candidates for merging.
	t.streams = append(wanted, stalled...)
}
