package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/feed"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// These are the starting points of a change feed, apart from a cursor.
const sinceNow, sinceAll = "now", "all"

// mirror keeps a copy of a bucket by following its change feed. It moves to another node at random,
// and starts again with sinceAll after a 410.
type mirror struct {
	set         *mirrors
	name        string
	rng         *rand.Rand
	typ, bucket string
	prefix      string
	// isCache makes the mirror ignore the contents of an event, and read the key from a majority of its
	// owners instead.
	isCache bool
	delay   time.Duration // before the first request
	scope   coverage.Scope
	origin  cursorOrigin

	mu         sync.Mutex
	since      string                  // the stored cursor, or a starting point
	entries    map[string]*mirrorEntry // by key
	caughtUpAt time.Time               // when the mirror was last told that it has caught up
	state      string                  // what the mirror last heard, for failure messages
}

// mirrorEntry is a mirror's copy of one key.
type mirrorEntry struct {
	object vclock.Object
	at     time.Time
	via    string
}

func (m *mirror) String() string {
	return fmt.Sprintf("mirror %s of %s/%s/%s* (cache: %v)", m.name, m.typ, m.bucket, m.prefix, m.isCache)
}

// includes reports whether the key belongs to the part of the bucket that the mirror follows.
func (m *mirror) includes(key ring.Key) bool {
	return key.Type == m.typ && key.Bucket == m.bucket && strings.HasPrefix(key.Key, m.prefix)
}

// run follows the feed through one node after another, until ctx is done.
func (m *mirror) run(ctx context.Context) {
	for pause := m.delay; m.set.pause(ctx, pause); {
		connection, cancel := context.WithTimeout(ctx, time.Duration(300+m.rng.IntN(12_000))*time.Millisecond)
		m.follow(connection, m.chooseMachine(), false)
		cancel()
		if pause = time.Duration(100+m.rng.IntN(400)) * time.Millisecond; m.rng.IntN(8) == 0 {
			pause = time.Duration(3+m.rng.IntN(20)) * time.Second
		}
	}
}

// follow applies the updates of one machine's node until ctx is done or the feed fails. If untilCursor
// is set, it returns as soon as it has a cursor.
func (m *mirror) follow(ctx context.Context, via int, untilCursor bool) {
	c := m.set.c
	c.machines[via].disk.freeze.waitForThaw()
	n, incarnation := c.runningNode(via)
	if n == nil {
		return
	}
	isConnected := func() bool {
		c.machines[via].disk.freeze.waitForThaw()
		_, current := c.runningNode(via)
		return current == incarnation
	}
	m.mu.Lock()
	since := m.since
	m.mu.Unlock()
	origin := cursorOrigin{isLate: m.origin.isLate || since == sinceAll}
	if v := n.View(); v != nil {
		origin.ringVersion = v.Ring.Version()
	}
	w, err := n.Feed().Watch(ctx, feed.Options{Type: m.typ, Bucket: m.bucket, Prefix: m.prefix, Since: since, Scope: m.scope})
	if err == nil {
		defer w.Close()
		origin.zone = w.Zone()
		m.set.count(func(s *FeedStats) { s.Connections++ })
	}
	for err == nil {
		var u feed.Update
		if u, err = w.Next(ctx); err == nil && (!isConnected() || !m.apply(via, u, origin) || untilCursor && u.Cursor != "") {
			return
		}
	}
	if ctx.Err() == nil && isConnected() {
		m.handleError(via, err)
	}
}

// apply handles the events of an update, and then stores its cursor. It returns false if a cache could
// not read a key, and then keeps the previous cursor.
func (m *mirror) apply(via int, u feed.Update, origin cursorOrigin) bool {
	c := m.set.c
	for _, e := range u.Events {
		key, o, ok := ring.Key{Type: m.typ, Bucket: m.bucket, Key: e.Key}, e.Object, true
		if !m.includes(key) {
			c.t.Errorf("%v got an event for the key %q", m, e.Key)
		}
		if m.isCache {
			if o, ok = c.readFromMajority(via, key, origin.zone); !ok {
				return false
			}
		}
		m.mu.Lock()
		m.entries[e.Key] = &mirrorEntry{o, time.Now(), c.machines[via].name}
		m.mu.Unlock()
	}
	m.set.count(func(s *FeedStats) { s.Events += len(u.Events) })
	m.mu.Lock()
	defer m.mu.Unlock()
	if u.Cursor != "" {
		m.since, m.origin = u.Cursor, origin
	}
	if u.CaughtUp {
		m.caughtUpAt = time.Now()
	}
	m.state = fmt.Sprintf("an update from %s at %s (caught up: %v, waiting: %q)", c.machines[via].name, time.Now().Format(timeFormat), u.CaughtUp, u.Waiting)
	return true
}

// handleError starts again after a 410. It fails the test if no fault explains the 410.
func (m *mirror) handleError(via int, err error) {
	name := m.set.c.machines[via].name
	m.mu.Lock()
	m.state = fmt.Sprintf("an error from %s at %s: %v", name, time.Now().Format(timeFormat), err)
	m.mu.Unlock()
	gone, isGone := errors.AsType[*feed.GoneError](err)
	if !isGone {
		m.set.count(func(s *FeedStats) { s.Failed++ })
		return
	}
	m.set.log("%v got a 410 from %s: %v", m, name, err)
	m.set.count(func(s *FeedStats) { s.Gone++ })
	if !m.mayBeGone(via, gone) {
		m.set.c.t.Errorf("%v got a 410 without a cause from %s at %s: %v", m, name, time.Now().Format(timeFormat), err)
	}
	m.startAgain()
}

// startAgain discards the mirror's contents and its cursor. Only the goroutine that follows the feed
// may call it, unless the mirror is stopped.
func (m *mirror) startAgain() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.since, m.entries, m.caughtUpAt = sinceAll, map[string]*mirrorEntry{}, time.Time{}
	m.origin = cursorOrigin{}
}
