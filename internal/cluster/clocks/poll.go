package clocks

import (
	"context"
	"slices"
	"sync"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/worker"
)

const (
	// A node polls all members at every checkInterval while its wall clock may be wrong. Otherwise it
	// compares the time with up to sampleSize members at every sampleInterval.
	checkInterval  = time.Second
	sampleInterval = 30 * time.Second
	sampleSize     = 6
	pollTimeout    = time.Second
)

// Worker returns the job that keeps the time confirmed. It needs a ring.
func (c *Clock) Worker() worker.Worker {
	return worker.Worker{Name: "clocks", Run: worker.NoError(c.run)}
}

// MemberConnected reports that a member has connected or come up. That member may confirm the time, or
// reveal that this machine was paused together with all its clocks. It does not block.
func (c *Clock) MemberConnected() {
	c.connections.Add(1)
	if c.Check() != nil {
		concurrent.Wake(c.wake)
	}
}

func (c *Clock) run(ctx context.Context) {
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()

	sampledAt, sampledConnections := time.Now(), c.connections.Load()
	for ctx.Err() == nil {
		connections := c.connections.Load()
		isSampleDue := time.Since(sampledAt) >= sampleInterval || connections != sampledConnections

		if c.needsPoll() {
			c.Poll(ctx)
		} else if isSampleDue {
			sampledAt, sampledConnections = time.Now(), connections
			c.checkSample(ctx)
		}

		select {
		case <-ctx.Done():
		case <-ticker.C:
		case <-c.wake:
		}
	}
}

// needsPoll reports whether all members must be polled now. Without other members, that costs nothing.
func (c *Clock) needsPoll() bool {
	own, _ := c.readLocal()
	all, _ := c.cfg.Members()
	return len(all) == 0 || !c.state.Load().isSettled(own)
}

// checkSample polls all members only if one of a few disagrees with the current time.
func (c *Clock) checkSample(ctx context.Context) {
	_, reachable := c.cfg.Members()
	current := c.state.Load().cluster

	agrees := true
	c.ask(ctx, reachable[:min(len(reachable), sampleSize)], func(r response) {
		agrees = agrees && r.wall.admits(current)
	})
	if !agrees {
		c.Poll(ctx)
	}
}

// Poll reads the clocks of the other members, and updates the time after each response. A node calls
// it once before it serves requests. It must not run concurrently with itself or with the worker.
func (c *Clock) Poll(ctx context.Context) {
	connections := c.connections.Load()
	all, reachable := c.cfg.Members()
	own, uptime := c.readLocal()
	before := c.state.Load()

	if len(all) == 0 {
		c.state.Store(before.asSoleMember(own, uptime))
		return
	}

	p := poll{members: 1 + len(all), own: own}
	c.state.Store(before.afterPoll(p))
	c.ask(ctx, reachable, func(r response) {
		p.others = append(p.others, r.wall)
		p.confirmed = slices.Concat(p.confirmed, r.confirmed)
		c.state.Store(before.afterPoll(p))
	})

	after := c.state.Load()
	if after.isCertain(own) {
		c.failedAt.Store(0)
	} else {
		c.failedAt.Store(connections)
	}
	c.logChange(before, after)
}

func (c *Clock) logChange(before, after *state) {
	switch {
	case after.ignoresOwnClock() && !before.ignoresOwnClock():
		c.cfg.Logger.Warn("this node's clock differs from most members, so the node uses their time; synchronize the clock with NTP",
			"ahead_by", (after.own - after.cluster).Round(time.Millisecond))
	case before.ignoresOwnClock() && !after.ignoresOwnClock():
		c.cfg.Logger.Info("this node's clock agrees with most members again")
	}
}

// ask reads the clocks of members in parallel, and calls onResponse for one response at a time.
func (c *Clock) ask(ctx context.Context, members []string, onResponse func(response)) {
	ctx, cancel := c.cfg.WithTimeout(ctx, pollTimeout)
	defer cancel()

	var mu sync.Mutex
	var calls sync.WaitGroup
	for _, member := range members {
		calls.Go(func() {
			r, err := c.readMember(ctx, member)
			if err != nil {
				c.cfg.Logger.Debug("could not read the clock of a member", "member", member, "err", err)
				return
			}

			mu.Lock()
			defer mu.Unlock()
			onResponse(r)
		})
	}
	calls.Wait()
}
