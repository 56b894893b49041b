package node

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/replica"
	"cartwheel/quorum"
)

const (
	// probeAfter is after what silence a member that is alive is asked for a sign of life. That is rare, since nodes
	// compare their copies all the time.
	probeAfter = 3 * time.Second
	// linkTold is after what silence the log names the member. If its process stands still, gossip has found that by then,
	// and the member no longer counts as alive.
	linkTold = 10 * time.Second
	// probeWithin is how long a member may take to give the sign.
	probeWithin = 3 * time.Second
)

// links finds members that gossip calls alive and that do not answer this node. A breaker finds them only if there are
// requests for them. It is safe for concurrent use.
type links struct {
	call cluster.Call
	log  *slog.Logger

	mu      sync.Mutex
	asking  map[string]bool    // members that are being asked, by uuid
	unheard map[string]unheard // those that did not answer
	probes  sync.WaitGroup
}

// unheard is a member that does not answer.
type unheard struct {
	since time.Time
	told  bool // the log has named it
}

// probe asks the silent members for a sign of life and does not wait for them. Wait for probes after the last call.
func (l *links) probe(ctx context.Context, v *quorum.View) {
	for i, m := range v.Ring.Members() {
		peer, remote := v.Replicas[i].(*replica.Remote)
		// The log has already said of the others that they are away.
		if !remote || i == v.Self || !v.Alive[i] || peer.Quiet() < probeAfter || !l.begin(m.UUID) {
			continue
		}
		l.probes.Go(func() {
			within, cancel := context.WithTimeout(ctx, probeWithin)
			defer cancel()
			// A member of an older version does not know the question, and says so.
			_, err := l.call(within, m.UUID, cluster.KindTell, []byte(`{}`))
			if l.end(m.UUID, unanswered(err) && ctx.Err() == nil, time.Now()) {
				l.log.Warn("a member is unresponsive although gossip reports it as up; check the network between the two nodes", "member", m.Name)
			}
		})
	}
	l.forget(v)
}

// begin notes that a member is being asked. It returns false if one question is under way.
func (l *links) begin(uuid string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.asking == nil {
		l.asking, l.unheard = map[string]bool{}, map[string]unheard{}
	}
	if l.asking[uuid] {
		return false
	}
	l.asking[uuid] = true
	return true
}

// end notes whether the member has answered. It reports whether the log should name the member now.
func (l *links) end(uuid string, silent bool, now time.Time) (tell bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.asking, uuid)
	if !silent {
		delete(l.unheard, uuid)
		return false
	}
	u, known := l.unheard[uuid]
	if !known {
		// Counted from now, not from the last sign: idle members send little, and gossip needs time to find a dead one.
		u.since = now
	}
	tell = !u.told && now.Sub(u.since) >= linkTold
	u.told = u.told || tell
	l.unheard[uuid] = u
	return tell
}

// forget drops members that have answered other calls since, and members that are away.
func (l *links) forget(v *quorum.View) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for uuid := range l.unheard {
		i, member := v.Ring.Index(uuid)
		if peer, remote := v.Replicas[max(i, 0)].(*replica.Remote); !member || !v.Alive[i] || remote && peer.Quiet() < probeAfter {
			delete(l.unheard, uuid)
		}
	}
}

func (l *links) isUnheard(uuid string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, ok := l.unheard[uuid]
	return ok
}

// hearing returns the names of members that have answered lately, and of those that are alive and do not answer.
func (n *Node) hearing(v *quorum.View) (heard, unheard []string) {
	members := (*status)(n).Status().Members
	for i, m := range v.Ring.Members() {
		peer, remote := v.Replicas[i].(*replica.Remote)
		switch now := members[m.UUID]; {
		case !remote || !now.Alive:
		case now.Silent:
			unheard = append(unheard, m.Name)
		case peer.Quiet() < probeAfter:
			heard = append(heard, m.Name)
		}
	}
	return heard, unheard
}
