// Package catchup briefly delays client requests when a node may have missed a change of the
// cluster's metadata, such as a bucket's ttl or its sibling policy. Requests call [Gate.Wait]
// before they read the bucket properties, and [Gate.Run] fetches the current metadata.
//
// Gossip delivers such changes within a fraction of a second, but a write that is coordinated with
// the old properties in the meantime can lose a sibling or never expire. A node may have missed a
// change if its process was paused, or if a member with different properties connects. The wait is
// bounded, because a node must keep serving during a network partition.
package catchup

import (
	"context"
	"maps"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/worker"
)

const (
	// pauseThreshold is the shortest process pause after which the node must catch up. It is
	// shorter than the time for which a property change waits for an unresponsive member.
	pauseThreshold = 2 * time.Second
	// FetchTimeout bounds one fetch from nearby members.
	FetchTimeout = time.Second
)

// Fetch fetches the metadata of the given members and merges it into the local metadata. members
// maps UUIDs to addresses, and nil means all members. Fetch must return when ctx is done.
type Fetch func(ctx context.Context, members map[string]string)

// Gate blocks requests while the node is catching up, and is open at all other times. It is safe
// for concurrent use.
type Gate struct {
	// RoundTrip returns the usual round trip to the farthest member. It may be set before the first use.
	RoundTrip func() time.Duration

	created   time.Time
	openUntil atomic.Int64 // nanoseconds since created; Run keeps extending it
	wake      chan struct{}

	mu        sync.Mutex
	members   map[string]string // addresses of the members to fetch from, by UUID
	cycleDone chan struct{}     // closed when the next cycle of Run has finished
}

// New returns a gate that stays open until Run or HoldUntilRun is called.
func New() *Gate {
	g := &Gate{created: time.Now(), wake: make(chan struct{}, 1), members: map[string]string{}, cycleDone: make(chan struct{})}
	g.openUntil.Store(math.MaxInt64)
	return g
}

// elapsedNanos returns the nanoseconds since the gate was created, which is the clock that
// openUntil uses.
func (g *Gate) elapsedNanos() int64 { return int64(time.Since(g.created)) }

// Wait returns immediately if the gate is open. Otherwise it blocks until the node has caught up or
// the fetch has timed out, and for at most twice the time of a fetch.
//
// Wait reads the clock itself, because a request may run before any timer has fired after a pause.
func (g *Gate) Wait() {
	if g.elapsedNanos() < g.openUntil.Load() {
		return
	}
	g.mu.Lock()
	done := g.cycleDone
	g.mu.Unlock()
	concurrent.Wake(g.wake)
	select {
	case <-done:
	case <-time.After(2 * (FetchTimeout + g.timeForDistance())): // The merge may be blocked on the disk.
	}
}

// HoldUntilRun closes the gate, so that Wait blocks requests until Run has started and opened the
// gate. Call it only before Run.
func (g *Gate) HoldUntilRun() { g.openUntil.Store(0) }

// Hold closes the gate until Run has tried to fetch the metadata of the member with the given UUID
// and address. It does not block, and does not close a gate that is open because Run is not
// running.
func (g *Gate) Hold(member, address string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.members[member] = address
	if g.openUntil.Load() != math.MaxInt64 {
		g.openUntil.Store(0)
	}
	concurrent.Wake(g.wake)
}

// Run calls fetch after each process pause and each Hold, and opens the gate when fetch returns.
// Once ctx is done, it leaves the gate open and returns. It must be called only once.
func (g *Gate) Run(ctx context.Context, fetch Fetch) {
	tick := time.NewTicker(pauseThreshold / 4)
	defer tick.Stop()
	for last := g.elapsedNanos(); ctx.Err() == nil; {
		g.mu.Lock()
		members, done := maps.Clone(g.members), g.cycleDone
		clear(g.members)
		g.cycleDone = make(chan struct{})
		g.mu.Unlock()
		started := g.elapsedNanos()
		if paused := started-last >= int64(pauseThreshold); paused || len(members) > 0 {
			if paused {
				members = nil
			}
			fetchCtx, cancel := g.WithTimeout(ctx, FetchTimeout)
			fetch(fetchCtx, members)
			cancel()
		}
		// Counting from the start of the cycle also detects a pause in the middle of a fetch.
		// However, the time that distant members have added to the fetch is no pause.
		last = started
		if overtime := g.elapsedNanos() - started - int64(FetchTimeout); overtime > 0 {
			last += min(overtime, int64(g.timeForDistance()))
		}
		g.mu.Lock()
		if len(g.members) == 0 {
			g.openUntil.Store(last + int64(pauseThreshold))
		}
		g.mu.Unlock()
		close(done)
		select {
		case <-ctx.Done():
		case <-g.wake:
		case <-tick.C:
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.openUntil.Store(math.MaxInt64)
	close(g.cycleDone)
}

// Worker returns the background job that calls Run.
func (g *Gate) Worker(fetch Fetch) worker.Worker {
	return worker.Worker{Name: "catch-up", Run: worker.NoError(func(ctx context.Context) { g.Run(ctx, fetch) })}
}
