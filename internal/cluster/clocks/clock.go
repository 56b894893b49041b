// Package clocks gives a node the time on which the majority of the members agree.
//
// A node reads the wall clocks of the other members, and carries their median forward with its
// monotonic clock. Reading the time therefore needs no message, and a step of the local wall clock
// does not affect it. See docs/design/membership.md#the-majoritys-time.
//
// rules.go has the decisions, poll.go collects their input, and clock.go applies their result.
package clocks

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/cluster"
)

const (
	// maxConfirmWait is how long a request waits for a poll, which it checks at every confirmInterval.
	maxConfirmWait  = time.Second
	confirmInterval = 2 * time.Millisecond
)

// ErrUnconfirmed is the reason why a node refuses a request whose result depends on the time.
var ErrUnconfirmed = errors.New("the request depends on the time, and the other members have not confirmed this node's clock; " +
	"use another node, or start the other members and synchronize their clocks (docs/concepts/guarantees.md#requests-that-depend-on-the-time)")

// Config connects a [Clock] to the node. All fields except Wall are required.
type Config struct {
	// Members returns the UUIDs of the other members, and of those among them that are worth asking.
	Members func() (all, reachable []string)
	Call    cluster.Call
	// WithTimeout is like context.WithTimeout, but adds time for distant members.
	WithTimeout func(context.Context, time.Duration) (context.Context, context.CancelFunc)
	// Wall replaces the machine's wall clock in tests.
	Wall func() time.Time
	// ReapEpoch returns the latest reap epoch, which is a time in Unix milliseconds.
	ReapEpoch func() uint64
	Logger    *slog.Logger
}

// Clock implements [cluster.TimeSource]. It is safe for concurrent use, and takes no locks.
type Clock struct {
	cfg     Config
	started time.Time
	state   atomic.Pointer[state] // never nil
	wake    chan struct{}

	// Another poll can only succeed after a failed one if a member has connected or a clock has changed.
	connections atomic.Uint64 // counts from 1
	failedAt    atomic.Uint64 // the value of connections before the latest poll if that has failed, or else 0
}

// New returns a Clock, which is unconfirmed until [Clock.Poll] or its worker has run.
func New(cfg Config) *Clock {
	c := &Clock{cfg: cfg, started: time.Now(), wake: make(chan struct{}, 1)}
	c.state.Store(&state{})
	c.connections.Store(1)
	return c
}

// readLocal returns the setting of the wall clock, and the uptime.
func (c *Clock) readLocal() (own setting, uptime time.Duration) {
	now := time.Now()
	uptime = now.Sub(c.started)
	if c.cfg.Wall != nil {
		now = c.cfg.Wall()
	}
	return time.Duration(now.UnixNano()) - uptime, uptime
}

func timeAt(s setting, uptime time.Duration) time.Time { return time.Unix(0, int64(s+uptime)) }

// Now returns the cluster's time, without a monotonic reading. Until the first confirmation, that is
// the local wall clock.
func (c *Clock) Now() time.Time {
	own, uptime := c.readLocal()
	return timeAt(c.state.Load().current(own), uptime)
}

// Check returns [ErrUnconfirmed] if Now may be wrong. It does not block.
func (c *Clock) Check() error {
	own, _ := c.readLocal()
	if !c.state.Load().isCertain(own) {
		return ErrUnconfirmed
	}
	return nil
}

// Confirm is like Check, but first waits for a poll, unless the latest poll has already failed.
func (c *Clock) Confirm() error {
	if c.Check() == nil {
		return nil
	}

	mayBeConfirmedSoon := func() bool { return c.failedAt.Load() != c.connections.Load() }
	if mayBeConfirmedSoon() {
		concurrent.Wake(c.wake)
	}
	for start := time.Now(); c.Check() != nil && mayBeConfirmedSoon() && time.Since(start) < maxConfirmWait; {
		time.Sleep(confirmInterval)
	}
	return c.Check()
}

// RemovalTime returns the time by which background work may remove data. That is Now, or an earlier
// time if no other clock supports Now.
func (c *Clock) RemovalTime() time.Time {
	own, uptime := c.readLocal()
	switch s := c.state.Load(); {
	case !s.isConfirmed:
		return time.UnixMilli(0)
	case s.isSole:
		return timeAt(min(own, s.steady), uptime)
	default:
		return timeAt(s.current(own), uptime)
	}
}

// MayStepBack reports whether the node's timestamps should return from last to the earlier time
// now, because most clocks have been corrected. It logs each such step.
func (c *Clock) MayStepBack(now, last time.Time) bool {
	// A recovery could mistake a new value with such a timestamp for a value that was reaped.
	isBeforeReaping := now.UnixMilli() <= int64(c.cfg.ReapEpoch())

	s := c.state.Load()
	isCorrection := s.isSole || s.isConfirmed && !isBeforeReaping
	if isCorrection {
		c.cfg.Logger.Warn("this node's clock was set back, and new writes use the new time; earlier writes keep their "+
			"timestamps, so a bucket drop needs a later --before to delete them", "latest_timestamp", last)
	}
	return isCorrection
}
