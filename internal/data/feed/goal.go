package feed

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"
)

var errOldRing = errors.New("this node has not received the latest membership change yet")

// goal is what a watcher must read before it has caught up. It comes from requests that were sent after the watcher had
// started, so it includes every write that was acknowledged before then.
type goal struct {
	ends        map[memberID]position // the ends of the logs of the members that have responded
	ringVersion uint64                // the newest ring of those members
}

// add records the ends of the logs that the goal still lacks. The responses are indexed like the cursor's positions, and may
// be nil.
func (g *goal) add(c *cursor, responses []*pollResponse) {
	for i, resp := range responses {
		if p := c.positions[i]; resp != nil && g.ends[p.member].log != resp.log {
			g.ends[p.member] = position{member: p.member, log: resp.log, sequence: resp.end}
			g.ringVersion = max(g.ringVersion, resp.ringVersion)
		}
	}
}

// compare reports whether the cursor has yet to read a reachable log up to the goal. If not, unread lists the members whose
// logs are not lost, but may have further entries that belong to the goal.
func (g *goal) compare(c *cursor, unreachable []memberID) (isBehind bool, unread []memberID) {
	for _, p := range c.positions {
		end, isKnown := g.ends[p.member]
		isKnown = isKnown && (p.log == end.log || p.log == 0)
		switch {
		case p.closed, isKnown && p.sequence >= end.sequence:
		case isKnown && !slices.Contains(unreachable, p.member):
			return true, nil
		case !p.lost:
			unread = append(unread, p.member)
		}
	}
	return false, unread
}

// checkGoal reports whether the watcher has just caught up. If only other members keep it from catching up, obstacle
// describes the cause. Lost and unread logs count together, because one write may be in exactly those logs.
func (w *Watcher) checkGoal() (isReached bool, obstacle string) {
	c := w.state.cursor
	if w.goal == nil || c.listing {
		return false, ""
	}
	switch isBehind, unread := w.goal.compare(c, w.state.unreachable); {
	case isBehind:
		return false, ""
	case c.ringVersion < w.goal.ringVersion: // Members that the cursor lacks may have logged writes.
		return false, errOldRing.Error()
	case c.losses()+len(unread) > toleratedLosses(c.fewestOwners):
		var names []string
		for _, m := range w.s.cfg.View().Ring.Members() {
			if slices.Contains(unread, idOf(m.UUID)) {
				names = append(names, m.Name)
			}
		}
		slices.Sort(names)
		return false, "earlier changes may be only in the change logs of these members, which cannot be read: " + strings.Join(names, ", ")
	}
	return true, ""
}

// completeGoal asks the members again for the ends of their logs, unless it has just done so or the reader cannot reach
// any of the members in question.
func (w *Watcher) completeGoal(ctx context.Context) {
	_, unread := w.goal.compare(w.state.cursor, w.state.unreachable)
	isReachable := func(m memberID) bool { return !slices.Contains(w.state.unreachable, m) }
	if time.Since(w.askedAt) < retryDelay || !slices.ContainsFunc(unread, isReachable) {
		return
	}
	// checkGoal names the members that fail.
	responses, _ := w.s.askPositions(ctx, w.s.cfg.View(), w.topic.scope, w.state.cursor, false)
	w.goal.add(w.state.cursor, responses)
	w.askedAt = time.Now()
}
