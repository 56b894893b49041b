package status

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/data/replica"
	"cartwheel/quorum"
	"cartwheel/ring"
)

const (
	// probeAfter is the time without traffic from a member after which the member is due for a probe.
	probeAfter = 3 * time.Second
	// maxProbesPerRound limits the probes that a node starts each second, so that their cost does not
	// grow with the cluster. Members whose last probe has failed do not count.
	maxProbesPerRound = 4
	// probeTimeout is the time that a member has to respond to a probe.
	probeTimeout = 3 * time.Second
	// warnAfter is the time for which probes must fail before a warning blames the network. If the
	// member's process has stopped instead, gossip has marked the member as down by then.
	warnAfter = 10 * time.Second
)

// probeEndpoint has an empty request and an empty response.
var probeEndpoint = rpc.Endpoint[rpc.None, rpc.None]{Kind: cluster.KindProbe, Data: rpc.NoObjects, Request: rpc.Empty(), Response: rpc.Empty()}

// prober detects members that gossip reports as up but that do not respond to this node. A circuit
// breaker detects them only while there are client requests for them. It is safe for concurrent use.
type prober struct {
	call    cluster.Call
	log     *slog.Logger
	running sync.WaitGroup // the goroutines of the probes in flight
	// lastTurn is the distance in the list of members from this node to the member whose turn it was last. Only
	// chooseMembers uses it.
	lastTurn int

	mu       sync.Mutex
	inFlight map[string]bool         // by UUID
	failures map[string]probeFailure // by UUID
}

// probeFailure records that a member has not responded to its recent probes.
type probeFailure struct {
	since  time.Time
	logged bool
}

// probeIdleMembers starts probes of members that are up but have sent nothing for probeAfter. A
// probe logs a warning once the member's probes have failed for warnAfter. probeIdleMembers also
// forgets obsolete failures. It does not block, so the caller must wait for p.running after the
// last call.
func (p *prober) probeIdleMembers(ctx context.Context, view *quorum.View) {
	members := view.Ring.Members()
	isDue := func(i int) bool {
		peer, isRemote := view.Replicas[i].(*replica.Remote)
		// A member that is down needs no probe, because the member tracker logs it.
		return isRemote && view.Alive[i] && (peer.Quiet() >= probeAfter || hasOldRoundTrip(view, i))
	}
	for _, i := range p.chooseMembers(members, max(view.Self, 0), isDue) {
		m := members[i]
		if !p.tryStart(m.UUID) {
			continue
		}
		p.running.Go(func() {
			callCtx, cancel := context.WithTimeout(ctx, probeTimeout)
			defer cancel()
			_, err := probeEndpoint.Call(callCtx, p.call, m.UUID, rpc.None{})

			// A probe can time out behind large values while the member keeps sending.
			isQuiet := view.Replicas[i].(*replica.Remote).Quiet() >= probeAfter
			failed := rpc.IsUnresponsive(err) && isQuiet && ctx.Err() == nil
			if p.recordResult(m.UUID, failed, time.Now()) {
				p.log.Warn("a member is unresponsive although gossip reports it as up; check the network between the two nodes", "member", m.Name)
			}
		})
	}
	p.clearObsoleteFailures(view)
}

// hasOldRoundTrip reports whether the round trip to a member needs the sample that a probe provides.
// A link that carries only long polls or large values is not quiet, but provides no samples.
func hasOldRoundTrip(view *quorum.View, member int) bool {
	if view.RoundTrip == nil {
		return false
	}

	_, measuredAt := view.RoundTrip(member)
	return time.Since(measuredAt) >= probeAfter
}

// chooseMembers returns the indexes of the members to probe in this round. The members that are due take turns, and a
// member whose last probe has failed is probed whenever it is due. Each node starts after its own index, so that the
// nodes probe different members at the same time.
func (p *prober) chooseMembers(members []ring.Member, self int, isDue func(member int) bool) (chosen []int) {
	turns, first := 0, p.lastTurn+1
	for distance := first; distance < first+len(members); distance++ {
		switch i := (self + distance) % len(members); {
		case !isDue(i):
		case p.isUnresponsive(members[i].UUID):
			chosen = append(chosen, i)
		case turns < maxProbesPerRound:
			chosen, turns, p.lastTurn = append(chosen, i), turns+1, distance%len(members)
		}
	}
	return chosen
}

// tryStart marks a probe of the member as in flight. It returns false if one is in flight already.
func (p *prober) tryStart(uuid string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.inFlight == nil {
		p.inFlight, p.failures = map[string]bool{}, map[string]probeFailure{}
	}
	if p.inFlight[uuid] {
		return false
	}
	p.inFlight[uuid] = true
	return true
}

// recordResult stores the outcome of a finished probe. It returns true once per outage, when the
// member's probes have failed for warnAfter.
func (p *prober) recordResult(uuid string, failed bool, now time.Time) (warn bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.inFlight, uuid)
	if !failed {
		delete(p.failures, uuid)
		return false
	}
	f, ok := p.failures[uuid]
	if !ok {
		// Count from now instead of from the member's last message, because idle members send little
		// and gossip needs time to detect a dead member.
		f.since = now
	}
	warn = !f.logged && now.Sub(f.since) >= warnAfter
	f.logged = f.logged || warn
	p.failures[uuid] = f
	return warn
}

// clearObsoleteFailures forgets the failed probes of members that have since responded to another
// request, gone down or left the ring.
func (p *prober) clearObsoleteFailures(view *quorum.View) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for uuid := range p.failures {
		i, isMember := view.Ring.Index(uuid)
		peer, isRemote := view.Replicas[max(i, 0)].(*replica.Remote)
		if !isMember || !view.Alive[i] || isRemote && peer.Quiet() < probeAfter {
			delete(p.failures, uuid)
		}
	}
}

// isUnresponsive reports whether the member's last probe failed.
func (p *prober) isUnresponsive(uuid string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, failed := p.failures[uuid]
	return failed
}

// classifyPeers returns the names of the other members that have recently responded to this node,
// and of those that are up but unresponsive. A member that is down or merely idle is in neither list.
func (m *Monitor) classifyPeers(view *quorum.View) (responsive, unresponsive []string) {
	members := m.Status().Members
	for i, member := range view.Ring.Members() {
		peer, isRemote := view.Replicas[i].(*replica.Remote)
		switch current := members[member.UUID]; {
		case !isRemote || !current.Alive:
		case current.Silent:
			unresponsive = append(unresponsive, member.Name)
		case peer.Quiet() < probeAfter:
			responsive = append(responsive, member.Name)
		}
	}
	return responsive, unresponsive
}
