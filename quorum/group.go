package quorum

import (
	"context"
	"sync"
	"time"
)

// A commit and a write to a socket cost about as much for one message as for hundreds. The transport
// and the store therefore combine whatever arrives together, but concurrent writes drift apart, and
// arrive one by one. A Group keeps its writes in step. It holds each of these steps until the other
// members have reached one too, and then runs them all in a row:
//
//	getOp.start       sends the calls of a read
//	putOp.start       submits a write to the local store, or forwards it
//	putOp.sendCalls   sends the object to the other owners
//
// A held step is like a slow link, so a Group changes no rule. Each member has its own messages,
// quorums, hints and result. Hedged reads, repairs and hints for failed owners are never held.

const (
	// maxHold is how long a step waits for the members that are slow, or wait for something else.
	maxHold = 10 * time.Millisecond
	// minHeldTimeout is the shortest timeout that can spare maxHold for each step.
	minHeldTimeout = 20 * maxHold
)

// Group lets concurrent writes share their system calls and commits. The zero value is ready for use,
// and is safe for concurrent use.
//
// A group pays off if many members start together. Join them all before the first of them starts, and
// start the next ones only when those have finished.
type Group struct {
	mu     sync.Mutex
	moving int // the members that have not left, and have no held step
	held   []heldStep
	timer  *time.Timer // calls runHeld; Coordinator.Close waits for that, because each step belongs to an open request
}

type heldStep struct {
	member *Member
	run    func()
}

// Member is the context for one write of a [Group], and for the reads before that write.
type Member struct {
	context.Context
	group *Group

	isHeld, hasLeft bool // guarded by group.mu
}

// Join returns a new member, whose Leave method must be called when its write has returned.
func (g *Group) Join(ctx context.Context) *Member {
	g.mu.Lock()
	defer g.mu.Unlock()

	g.moving++
	return &Member{Context: ctx, group: g}
}

// Leave tells the other members not to wait for m. It does not block, and may be called again, or with a nil member.
func (m *Member) Leave() {
	if m == nil {
		return
	}

	g := m.group
	g.mu.Lock()
	defer g.mu.Unlock()

	if !m.hasLeft && !m.isHeld {
		g.stopWaitingLocked()
	}
	m.hasLeft = true
}

type memberKey struct{}

// Value implements [context.Context].
func (m *Member) Value(key any) any {
	if key == (memberKey{}) {
		return m
	}
	return m.Context.Value(key)
}

// memberOf returns the member that makes a request, or nil if the steps of the request must not be held.
func memberOf(ctx context.Context, timeout time.Duration) *Member {
	m, _ := ctx.Value(memberKey{}).(*Member)
	if timeout < minHeldTimeout {
		m.Leave()
		return nil
	}
	return m
}

// runInStep calls run exactly once, usually later and on another goroutine. run must not block.
func (m *Member) runInStep(run func()) {
	if !m.hold(run) {
		run()
	}
}

// hold keeps run for runHeld, unless m has nobody to wait for.
func (m *Member) hold(run func()) (isHeld bool) {
	g := m.group
	g.mu.Lock()
	defer g.mu.Unlock()

	isAlone := g.moving == 1 && len(g.held) == 0
	if m.hasLeft || m.isHeld || isAlone {
		return false
	}

	if len(g.held) == 0 {
		g.timer = time.AfterFunc(maxHold, g.runHeld)
	}
	g.held = append(g.held, heldStep{m, run})
	m.isHeld = true
	g.stopWaitingLocked()
	return true
}

// stopWaitingLocked records that one more member has stopped, and releases the held steps if that member was the last.
func (g *Group) stopWaitingLocked() {
	g.moving--
	if g.moving == 0 && len(g.held) > 0 {
		g.timer.Reset(0) // The caller may be the store's committer, or the reader of a connection.
	}
}

func (g *Group) runHeld() {
	for _, step := range g.takeHeld() {
		step.run()
	}
}

// takeHeld removes the held steps, and counts their members as moving again.
func (g *Group) takeHeld() []heldStep {
	g.mu.Lock()
	defer g.mu.Unlock()

	steps := g.held
	g.held = nil
	for _, step := range steps {
		step.member.isHeld = false
		if !step.member.hasLeft {
			g.moving++
		}
	}
	return steps
}
