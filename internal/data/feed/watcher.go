package feed

import (
	"cmp"
	"context"
	"strings"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/data/scan"
)

// maxUpdateBytes limits the events of one Update, which a stalled client keeps in memory. An update has at least one event.
const maxUpdateBytes = 256 << 10

// Update is the next part of a feed.
type Update struct {
	// Events is valid until the next call of Next.
	Events []*Event
	// Cursor lets a client continue after these events.
	Cursor string
	// CaughtUp is set once: when the client has got all changes that a majority of their owners had acknowledged before
	// it started to watch.
	CaughtUp bool
	// Waiting says what holds up the feed, if anything does.
	Waiting string
}

// Watcher is one client of a feed. It is not safe for concurrent use, and must be closed.
type Watcher struct {
	s       *Service
	topic   *topic
	prefix  string
	binding cursorBinding

	at     place // the next group; its stream is nil if the watcher has none
	offset int   // the parts of that group that the watcher has passed
	// state has the cursor up to which the watcher has passed all events.
	state *group

	goal    *goal     // nil once the watcher has caught up
	askedAt time.Time // when completeGoal last asked the members

	events    []*Event
	isDue     bool // the next update must have a cursor even without events
	isWaiting bool // the last cursor came with Waiting
	heartbeat <-chan struct{}
	closed    bool
}

// Next waits for the next update. The first one comes at once, and an idle feed has one every 10 seconds. The error is
// that of ctx or one of those of [Service.Watch], and ends the feed.
func (w *Watcher) Next(ctx context.Context) (Update, error) {
	clear(w.events)
	w.events = w.events[:0]
	for {
		if w.at.stream == nil {
			if err := w.s.attach(ctx, w); err != nil {
				return Update{}, err
			}
		}
		select {
		case <-w.heartbeat:
			w.heartbeat, w.isDue = w.s.heartbeat.next(), true
		default:
		}
		appended, err := w.take()
		u := Update{Events: w.events}
		var obstacle string
		if u.CaughtUp, obstacle = w.checkGoal(); obstacle != "" {
			w.completeGoal(ctx)
			u.CaughtUp, obstacle = w.checkGoal()
		}
		if u.CaughtUp {
			w.goal = nil
		}
		waiting := cmp.Or(w.state.waiting, obstacle)
		if len(u.Events) > 0 || u.CaughtUp || w.isDue || w.isWaiting != (waiting != "") {
			w.isDue, w.isWaiting = false, waiting != ""
			u.Cursor, u.Waiting = w.binding.encode(w.state.cursor), waiting
			return u, nil
		}
		if err != nil {
			return Update{}, err
		}
		if appended == nil {
			continue
		}
		select {
		case <-appended:
		case <-w.heartbeat:
		case <-ctx.Done():
			return Update{}, ctx.Err()
		}
	}
}

// take moves the events that are ready to w.events. If it has taken all of them, it returns a channel that announces more,
// or the error with which the stream has ended.
func (w *Watcher) take() (appended <-chan struct{}, err error) {
	w.topic.mu.Lock()
	defer w.topic.mu.Unlock()
	for bytes := 0; ; {
		switch st := w.at.stream; {
		case w.at.index < st.first: // The watcher is too slow for this stream, and needs one of its own.
			w.s.stats.fellBehind.Add(1)
			st.releaseLocked()
			w.at, w.offset = place{}, 0
			return nil, nil
		case w.at.index < st.end():
			g := st.groups[w.at.index-st.first]
			if bytes > 0 && bytes+g.bytes > maxUpdateBytes {
				return nil, nil
			}
			if bytes += w.takePart(g); w.offset > 0 {
				g.usedAt = time.Now()
				return nil, nil
			}
		case st.successor.stream != nil:
			st.removeWatcherLocked()
			w.at = st.successor
		case st.err != nil:
			return nil, st.err
		default:
			st.isWanted = true
			concurrent.Wake(st.demand)
			return st.appended, nil
		}
	}
}

// takePart takes the next part of the watcher's current group, and returns the size of its events. At the end of the group
// it moves to the next one.
func (w *Watcher) takePart(g *group) (bytes int) {
	events, after := g.part(w.offset)
	for _, e := range events {
		if strings.HasPrefix(e.Key, w.prefix) {
			w.events, bytes = append(w.events, e), bytes+e.size
		}
	}
	*w.state = group{cursor: after, unreachable: g.unreachable, waiting: g.waiting}

	if w.offset++; w.offset > len(g.parts) {
		w.at.index, w.offset = w.at.index+1, 0
	}
	return bytes
}

// Zone returns the zone of a local feed, and "" for a feed of all zones.
func (w *Watcher) Zone() string { return w.state.cursor.zone }

// IsListing reports whether further existing keys may follow the last update.
func (w *Watcher) IsListing() bool { return w.state.cursor.listing }

// Close ends the watcher. It may be called more than once.
func (w *Watcher) Close() {
	if w.closed {
		return
	}
	w.closed = true
	w.topic.mu.Lock()
	w.at.stream.releaseLocked()
	w.topic.mu.Unlock()
	w.s.leaveTopic(w.topic)
}

// HasNoKeys reports whether it is certain that no key with the watcher's bucket and prefix has a value, which suggests a
// mistaken name. The check must not hold up a feed, so it gives up after a second, or if the node is busy with other lists.
func (w *Watcher) HasNoKeys(ctx context.Context) bool {
	select {
	case w.s.listSlots <- struct{}{}:
		defer func() { <-w.s.listSlots }()
	default:
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, positionTimeout)
	defer cancel()
	scope, hasKeys := w.topic.scope, false
	q := scan.Query{Type: scope.Type, Bucket: scope.Bucket, Prefix: w.prefix, Limit: 1}
	q.Zone = w.Zone()
	err := w.s.cfg.Lister.List(ctx, q, func([]string) error { hasKeys = true; return nil })
	return err == nil && !hasKeys
}
