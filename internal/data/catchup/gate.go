// Package catchup briefly delays client requests when a node may have missed a change of the
// cluster's metadata, such as a bucket's ttl or its sibling policy. Requests call [Gate.Wait]
// before they read the bucket properties, and [Gate.Run] fetches the current metadata.
//
// Gossip delivers such changes within a fraction of a second, but a write that is coordinated with
// the old properties in the meantime can lose a sibling or never expire. A node may have missed a
// change if its process was paused or suspended, or if a member with different properties connects.
// The wait is bounded, because a node must keep serving during a network partition.
package catchup

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/worker"
)

// FetchTimeout bounds one fetch from nearby members.
const FetchTimeout = time.Second

// Fetch fetches the metadata of the given members and merges it into the local metadata. members
// maps UUIDs to addresses, and nil means all members. Fetch must return when ctx is done.
type Fetch func(ctx context.Context, members map[string]string)

// Gate blocks requests while the node is catching up, and is open at all other times. It is safe
// for concurrent use.
type Gate struct {
	// RoundTrip returns the usual round trip to the farthest member. It may be set before the first use.
	RoundTrip func() time.Duration

	latestPause func() int64
	wake        chan struct{}

	isActive     atomic.Bool  // from Run or HoldUntilRun until Run returns
	isHeld       atomic.Bool  // changes only under mu, once Run has started
	handledPause atomic.Int64 // the latest pause that a fetch has followed

	mu        sync.Mutex
	members   map[string]string // addresses of the members to fetch from, by UUID
	cycleDone chan struct{}     // closed when the next cycle of Run has finished
}

// New returns a gate that stays open until Run or HoldUntilRun is called. From then on, the gate
// calls latestPause, which must return 0 at first, and a new value as soon as the process resumes
// from a long pause.
func New(latestPause func() int64) *Gate {
	return &Gate{
		latestPause: latestPause,
		wake:        make(chan struct{}, 1),
		members:     map[string]string{},
		cycleDone:   make(chan struct{}),
	}
}

// isOpen asks for the latest pause itself, because a request may run before Wake has been called.
func (g *Gate) isOpen() bool {
	if !g.isActive.Load() {
		return true
	}
	return g.latestPause() == g.handledPause.Load() && !g.isHeld.Load()
}

// Wait returns immediately if the gate is open. Otherwise it blocks until the node has caught up or
// the fetch has timed out, and for at most twice the time of a fetch.
func (g *Gate) Wait() {
	if g.isOpen() {
		return
	}
	g.mu.Lock()
	done := g.cycleDone
	g.mu.Unlock()
	g.Wake()
	select {
	case <-done:
	case <-time.After(2 * (FetchTimeout + g.timeForDistance())): // The merge may be blocked on the disk.
	}
}

// Wake makes Run look for a new pause, so that a node without client requests catches up too. It
// does not block.
func (g *Gate) Wake() { concurrent.Wake(g.wake) }

// HoldUntilRun closes the gate, so that Wait blocks requests until Run has started and opened the
// gate. Call it only before Run.
func (g *Gate) HoldUntilRun() {
	g.isHeld.Store(true)
	g.isActive.Store(true)
}

// Hold closes the gate until Run has tried to fetch the metadata of the member with the given UUID
// and address. It does not block, and does not close a gate that is open because Run is not
// running.
func (g *Gate) Hold(member, address string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.members[member] = address
	g.isHeld.Store(true)
	g.Wake()
}

// Run calls fetch after each process pause and each Hold, and opens the gate when fetch returns.
// Once ctx is done, it leaves the gate open and returns. It must be called only once.
func (g *Gate) Run(ctx context.Context, fetch Fetch) {
	g.isActive.Store(true)
	for ctx.Err() == nil {
		g.runCycle(ctx, fetch)
		select {
		case <-ctx.Done():
		case <-g.wake:
		}
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	g.isActive.Store(false)
	close(g.cycleDone)
}

// runCycle fetches if there is a reason to, and then releases the requests that were already
// waiting. A pause or a Hold during the fetch keeps the gate closed for later requests.
func (g *Gate) runCycle(ctx context.Context, fetch Fetch) {
	g.mu.Lock()
	members := maps.Clone(g.members)
	clear(g.members)
	done := g.cycleDone
	g.cycleDone = make(chan struct{})
	g.mu.Unlock()

	pause := g.latestPause()
	wasPaused := pause != g.handledPause.Load()
	if wasPaused {
		members = nil
	}
	if wasPaused || len(members) > 0 {
		fetchCtx, cancel := g.WithTimeout(ctx, FetchTimeout)
		fetch(fetchCtx, members)
		cancel()
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	g.handledPause.Store(pause)
	g.isHeld.Store(len(g.members) > 0)
	close(done)
}

// Worker returns the background job that calls Run.
func (g *Gate) Worker(fetch Fetch) worker.Worker {
	return worker.Worker{Name: "catch-up", Run: worker.NoError(func(ctx context.Context) { g.Run(ctx, fetch) })}
}
