// Package catchup holds client requests back for a moment when a node may have missed a change of
// the cluster's metadata, such as a bucket's ttl or its rule for siblings.
//
// Gossip delivers such changes within a fraction of a second, but a write that is coordinated with the
// old properties in the meantime can lose a sibling or never expire. A node may have missed a change
// if its process was paused, or if a member connects whose properties differ. The wait is bounded,
// because a node that is cut off from the others must keep serving.
package catchup

import (
	"context"
	"maps"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/worker"
)

const (
	// pauseAfter is how long a process may stand still before it has to catch up. It is shorter than
	// the time for which a change of properties waits for an unresponsive member.
	pauseAfter = 2 * time.Second
	// FetchWithin bounds one fetch.
	FetchWithin = time.Second
)

// Fetch gets the metadata of some members, given as addresses by uuid, and merges it. If members is
// nil, it asks all members. It returns when ctx ends at the latest.
type Fetch func(ctx context.Context, members map[string]string)

// Gate is open unless the node is catching up. It is safe for concurrent use.
type Gate struct {
	created   time.Time
	openUntil atomic.Int64 // nanoseconds since created; Run keeps moving it forward
	wake      chan struct{}

	mu      sync.Mutex
	members map[string]string // to fetch from
	next    chan struct{}     // closed when the next cycle of Run has ended
}

// New returns a gate that stays open until it is run.
func New() *Gate {
	g := &Gate{created: time.Now(), wake: make(chan struct{}, 1), members: map[string]string{}, next: make(chan struct{})}
	g.openUntil.Store(math.MaxInt64)
	return g
}

func (g *Gate) now() int64 { return int64(time.Since(g.created)) }

// Wait returns at once if the gate is open, and otherwise when the node has caught up or the fetch has timed out.
//
// It reads the clock itself. After a pause, a request may well run before any timer has fired.
func (g *Gate) Wait() {
	if g.now() < g.openUntil.Load() {
		return
	}
	g.mu.Lock()
	done := g.next
	g.mu.Unlock()
	g.signal()
	select {
	case <-done:
	case <-time.After(2 * FetchWithin): // a merge is waiting for the disk
	}
}

// HoldUntilRun closes a gate that is not running yet. Run opens it again.
func (g *Gate) HoldUntilRun() { g.openUntil.Store(0) }

// Hold closes the gate until the metadata of a member has been fetched. It does not block.
func (g *Gate) Hold(member, address string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.members[member] = address
	if g.openUntil.Load() != math.MaxInt64 {
		g.openUntil.Store(0)
	}
	g.signal()
}

func (g *Gate) signal() {
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

// Run catches up whenever that is needed, until ctx ends. It is called once.
func (g *Gate) Run(ctx context.Context, fetch Fetch) {
	tick := time.NewTicker(pauseAfter / 4)
	defer tick.Stop()
	for last := g.now(); ctx.Err() == nil; {
		g.mu.Lock()
		members, done := maps.Clone(g.members), g.next
		clear(g.members)
		g.next = make(chan struct{})
		g.mu.Unlock()
		started := g.now()
		if paused := started-last >= int64(pauseAfter); paused || len(members) > 0 {
			if paused {
				members = nil
			}
			within, cancel := context.WithTimeout(ctx, FetchWithin)
			fetch(within, members)
			cancel()
		}
		// Counting from the start of the cycle also detects a pause in the middle of a fetch.
		last = started
		g.mu.Lock()
		if len(g.members) == 0 {
			g.openUntil.Store(last + int64(pauseAfter))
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
	close(g.next)
}

// Worker returns the background job that fetches the metadata for which the gate is held.
func (g *Gate) Worker(fetch Fetch) worker.Worker {
	return worker.Worker{Name: "catch-up", Run: worker.NoError(func(ctx context.Context) { g.Run(ctx, fetch) })}
}
