package node

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"cartwheel/internal/monitor/health"
	"cartwheel/internal/monitor/timeseries"
)

// condition is how this node sees another member.
type condition struct{ away, silent, fenced bool }

// seen is a member's condition, and since when it has been so.
type seen struct {
	condition
	since  time.Time
	unseen bool   // this node has never seen the member alive since it started
	told   string // what the log said last; empty if that was nothing, or memberWell
}

// appearWithin is how long a member may take to appear after this node has started. Only then the log says that it is
// away.
const appearWithin = 5 * time.Second

const (
	memberAway   = "a member is down"
	memberFenced = "a member is read-only"
	memberWell   = "a member is healthy again"

	memberRemoved = "a member that was down has been removed or is being replaced"
)

// memberEvents are these messages for the page. There they follow the member's name.
var memberEvents = map[string]struct{ kind, text string }{
	memberAway: {"away", "went down"}, memberFenced: {"fenced", "became read-only"}, memberWell: {"back", "is healthy again"},
}

// next returns what to remember of a member whose condition is now is, and what the log should say, or "". The log has
// silent members from their breakers.
func (s seen) next(is condition, now time.Time) (seen, string) {
	switch {
	// The first look at this member.
	case s.since.IsZero():
		s = seen{condition: is, since: now, unseen: is.away}
	// told stays: the log says that a member is well again only if it has said otherwise.
	case is != s.condition:
		s = seen{condition: is, since: now, told: s.told}
	}
	tell := ""
	switch {
	case s.away && s.unseen && now.Sub(s.since) < appearWithin:
	case s.away:
		tell = memberAway
	case s.fenced:
		tell = memberFenced
	}
	if tell == s.told {
		return s, ""
	}
	s.told = tell
	// Something was told of the member, and it is over.
	if tell == "" {
		return s, memberWell
	}
	return s, tell
}

// watched remembers the condition of each member, and logs changes. It is safe for concurrent use.
type watched struct {
	log     *slog.Logger
	event   func(member, kind, text string) // for the page
	mu      sync.Mutex
	members map[string]seen // by name
}

// note takes the present condition of a member. own says that the member is this node, which logs its own troubles
// elsewhere.
func (w *watched) note(member string, own bool, is condition, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.members == nil {
		w.members = map[string]seen{}
	}
	next, tell := w.members[member].next(is, now)
	w.members[member] = next
	if e, ok := memberEvents[tell]; ok {
		w.event(member, e.kind, e.text)
	}
	switch {
	case tell == "" || own:
	case tell == memberWell:
		w.log.Info(tell, "member", member)
	default:
		w.log.Warn(tell, "member", member)
	}
}

// forgetExcept drops all other members, which have been removed, and closes the warning about each one that was down.
func (w *watched) forgetExcept(members map[string]bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for name, s := range w.members {
		if members[name] {
			continue
		}
		delete(w.members, name)
		if s.told == memberAway {
			w.log.Info(memberRemoved, "member", name)
		}
	}
}

// of returns what was noted of a member last, or the zero value.
func (w *watched) of(member string) seen {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.members[member]
}

// watch looks at the members once a second, until ctx ends. It tells them when the store stops or resumes
// accepting writes.
func (n *Node) watch(ctx context.Context) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	defer n.links.probes.Wait()
	var row time.Time // when the last row of the history ended
	for {
		now := time.Now()
		n.links.probe(ctx, n.view.Load())
		n.noteMembers(now)
		if now.Sub(row) >= timeseries.Every-100*time.Millisecond { // a tick may come a little early
			row = now
			n.api.Sample(now)
		}
		n.logDedup.FlushExpired(time.Now())
		n.gossip.Load().PublishStorage()
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// measure looks at the disk once a second, until ctx ends. It has a goroutine of its own, as a disk that hangs holds it up.
func (n *Node) measure(ctx context.Context) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for short := false; ; {
		s := n.store.Stats()
		n.disk.Store(&space{s.FreeBytes, s.FloorBytes})
		n.keepBallast(s)
		before := short
		if short = health.ShortOfSpace(s.FreeBytes, s.FloorBytes); short && !before {
			n.log.Warn("the disk is nearly full; free up space, or the node will become read-only", "free_bytes", s.FreeBytes,
				"needed_bytes", s.FloorBytes)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// space has the free bytes of the disk, -1 if they are not known, and the floor below which the store takes no writes.
type space struct{ free, floor int64 }

// noteMembers notes the condition of all members.
func (n *Node) noteMembers(now time.Time) {
	s := (*status)(n)
	members, remaining := s.Status().Members, map[string]bool{}
	defer n.watched.forgetExcept(remaining)
	for _, m := range living(s.Ring().Members()) {
		remaining[m.Name] = true
		if is, known := members[m.UUID]; known {
			n.watched.note(m.Name, m.UUID == n.self.UUID, condition{away: !is.Alive, silent: is.Silent, fenced: is.StorageDown}, now)
		}
	}
}
