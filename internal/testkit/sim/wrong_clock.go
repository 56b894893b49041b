package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"cartwheel/ring"
)

// In a history, only one machine ever has a wrong clock. That changes no result, unless the machine is
// in a ring of one or two members, in which its clock is no minority.

// minMembersForMinority is the size of the smallest ring that outvotes one clock.
const minMembersForMinority = 3

// drawClockError returns an error in either direction, of up to ten seconds or up to maxClockSkew.
func drawClockError(rng *rand.Rand) time.Duration {
	limit := []time.Duration{10 * time.Second, maxClockSkew}[rng.IntN(2)]
	return time.Duration(rng.Int64N(int64(2*limit))) - limit
}

// wrongMachine returns the machine whose clock may be wrong.
func (c *Cluster) wrongMachine() *machine {
	rng := rand.New(rand.NewPCG(c.plan.seed, 81))
	return c.machines[rng.IntN(len(c.machines))]
}

// mayStartWithWrongClock gives a third of the histories a wrong clock before their nodes start.
func (c *Cluster) mayStartWithWrongClock() {
	rng := rand.New(rand.NewPCG(c.plan.seed, 82))
	if c.plan.hasWrongClock && c.plan.nodes >= minMembersForMinority && rng.IntN(3) == 0 {
		c.wrongMachine().clock.offset.Store(int64(drawClockError(rng)))
	}
}

// skewClock steps the clock of the wrong machine.
func (x *nemesis) skewClock() bool {
	// The draws from x.rng keep the meaning of the regression seeds.
	rng := rand.New(rand.NewPCG(uint64(x.rng.IntN(len(x.c.machines))), uint64(x.rng.Int64N(int64(2*maxClockSkew)))))
	m, offset := x.c.wrongMachine(), drawClockError(rng)

	x.log("the clock of %s is now off by %v", m.host, offset)
	m.clock.offset.Store(int64(offset))
	x.c.noteUnopposedClock(x.h)
	return true
}

// stepClockSoon gives the wrong machine of a pair history a new error within a few seconds, if enough members outvote it.
func (p *pairs) stepClockSoon() (cancel func() bool) {
	c := p.operator.c
	rng := rand.New(rand.NewPCG(c.plan.seed, uint64(p.firstKey)))
	isMinority := len(c.activeMachines()) >= minMembersForMinority

	return time.AfterFunc(time.Duration(rng.IntN(4000))*time.Millisecond, func() {
		if offset := drawClockError(rng); isMinority {
			p.operator.log("the clock of %s is now off by %v", c.wrongMachine().host, offset)
			c.wrongMachine().clock.offset.Store(int64(offset))
		}
	}).Stop
}

// resetUnopposedClock corrects the wrong clock if it has been no minority, because the nodes may otherwise refuse
// requests for ever. A minority's clock stays wrong.
func (c *Cluster) resetUnopposedClock() {
	if c.hasUnopposedClock.Load() {
		c.wrongMachine().clock.offset.Store(0)
	}
}

// watchClocks calls noteUnopposedClock until stop is closed, because the rings change.
func (c *Cluster) watchClocks(h *History, stop <-chan struct{}) {
	for {
		c.noteUnopposedClock(h)
		select {
		case <-stop:
			return
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// noteUnopposedClock records the exemptions that apply if the wrong clock is no minority in some node's ring.
func (c *Cluster) noteUnopposedClock(h *History) {
	wrong := c.wrongMachine()
	offset := time.Duration(wrong.clock.offset.Load())
	if offset == 0 {
		return
	}

	for i := range c.machines {
		r := c.ringOf(i)
		if r == nil {
			continue
		}

		members := slices.DeleteFunc(slices.Clone(r.Members()), func(m ring.Member) bool { return m.Dead })
		hasWrongClock := slices.ContainsFunc(members, func(m ring.Member) bool { return m.Name == wrong.name })
		if !hasWrongClock || len(members) >= minMembersForMinority {
			continue
		}

		c.hasUnopposedClock.Store(true)
		if offset < 0 {
			h.hadLateClock.Store(true)
		}
		if offset > longTTL-time.Hour {
			h.longTTLExpired.Store(true)
		}
	}
}

// restartSoleMember lets a sole member remove data by its clock, which it does not do after a step.
func (c *Cluster) restartSoleMember() {
	if active := c.activeMachines(); len(active) == 1 {
		c.stopNode(active[0])
		c.startNode(active[0])
		c.waitFor("the restarted node", c.allMembersUp)
	}
}
