package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cartwheel/ring"
)

// decideWithin bounds how long an operator waits for a decision. It spans some rounds of questions and proposals.
const decideWithin = 10 * time.Second

// Errors of [Changer.Change] and [Changer.Cancel].
var (
	ErrChangeOpen = errors.New("another membership change is in progress")
	ErrTooLate    = errors.New("there is no membership change that can be cancelled; " +
		"a change can only be cancelled while the new owners are copying data")
)

// Change begins a change, and returns nil when its first ring is decided. The rest follows of itself. It returns [ErrChangeOpen]
// if another one is open. Members that are given up are dead before the change begins, as nobody can wait for them; if that is
// all, it is possible while another change is open, and they go with the next one. The error wraps
// [ErrDataAtRisk] if that could lose acknowledged writes. Any other error says why the change cannot begin now.
func (c *Changer) Change(ctx context.Context, change ring.Change) error {
	return c.change(ctx, change, false)
}

// ForceChange is Change without the guard. It also gives members up where no majority is left.
func (c *Changer) ForceChange(ctx context.Context, change ring.Change) error {
	if len(change.Dead) > 0 {
		if err := c.GoOnWithout(ctx, change.Dead); err != nil {
			return err
		}
	}
	return c.change(ctx, change, true)
}

func (c *Changer) change(ctx context.Context, change ring.Change, force bool) error {
	more := len(change.Join)+len(change.Leave)+len(change.Place) > 0
	err := c.decide(ctx, force, func(p *polled) (next *ring.Document, waits string, err error) {
		if p.open() && more {
			return nil, "", ErrChangeOpen
		}
		return giveUp(p.doc, change.Dead, p.reports)
	})
	if err != nil || !more {
		return err
	}
	return c.decide(ctx, force, func(p *polled) (next *ring.Document, waits string, err error) {
		if p.open() {
			return nil, "", ErrChangeOpen
		}
		return begin(p.doc, change, p.reports)
	})
}

// open reports whether a change is open, or about to begin.
func (p *polled) open() bool {
	_, open := p.doc.Advance()
	return open || p.doc.Invites()
}

// Cancel gives an open change up, and returns nil when that is decided, or [ErrTooLate]. Any other error says why it cannot
// be given up now.
func (c *Changer) Cancel(ctx context.Context) error {
	return c.decide(ctx, false, func(p *polled) (next *ring.Document, waits string, err error) {
		before, possible := p.doc.Cancel()
		if !possible {
			return nil, "", ErrTooLate
		}
		// Who was joining is removed. Nobody waits for it, as it may be why the change is given up.
		stays := p.doc
		stays.Members = slices.DeleteFunc(slices.Clone(stays.Members), func(m ring.Member) bool { return m.Status == ring.StatusJoining })
		return &before, undrained(stays, p.reports), nil
	})
}

// decide asks the members, and proposes the ring that rule wants unless that waits for something, until it is decided. A
// rule that wants no ring has what it wants.
func (c *Changer) decide(ctx context.Context, force bool, rule func(*polled) (next *ring.Document, waits string, err error)) error {
	ctx, cancel := context.WithTimeout(ctx, decideWithin)
	defer cancel()
	var proposed []string // hashes: others may have finished what this node began
	last := "timed out while contacting the members"
	for ctx.Err() == nil {
		p := c.poll(ctx, false)
		if slices.Contains(proposed, p.doc.Hash()) || slices.Contains(proposed, p.doc.Parent) {
			return nil
		}
		if ctx.Err() != nil {
			break // the questions were broken off, so members that answer seem to be silent
		}
		next, waits, err := rule(&p)
		if err != nil || next == nil && waits == "" {
			return err
		}
		if why := p.stuck(next); why != "" {
			waits = why
		}
		if waits == "" && !force {
			if waits, err = p.guard(*next); err != nil {
				return err
			}
		}
		if waits == "" {
			wanted := next.Hash()
			proposed = append(proposed, wanted)
			decided, why := c.propose(ctx, p.doc, *next)
			if decided != nil && decided.Hash() == wanted {
				return nil
			}
			waits = cmp.Or(why, "another membership change was accepted first")
		}
		last = waits
		_ = pause(ctx, pollEvery/4) // the loop ends with ctx
	}
	if len(proposed) > 0 {
		return fmt.Errorf(`the membership change was proposed and may still take effect (check "cartwheel cluster status"): %s`, last)
	}
	return fmt.Errorf("the membership cannot be changed right now: %s", last)
}
