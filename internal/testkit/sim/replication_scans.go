package sim

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"

	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/feed"
	"cartwheel/node"
	"cartwheel/ring"
)

// This file chooses the scopes of lists, queries and feeds in replication histories.

// chooseScanZone returns the zone for a list or a query through n, or "" for all zones. Most scans have the default scope.
func (c *Cluster) chooseScanZone(n *node.Node, bucket string, rng *rand.Rand) (string, error) {
	v := n.View()
	if !c.plan.isReplicationHistory() || v == nil || rng.IntN(3) == 0 {
		return "", nil
	}
	return coverage.DefaultScope.Zone(&v.View, ring.DefaultType, bucket)
}

// isZoneUnavailable reports whether a scan has failed because its zone is joining or retiring.
func isZoneUnavailable(err error) bool {
	e, ok := errors.AsType[*coverage.ScopeError](err)
	return ok && e.Temporary
}

// cursorOrigin describes where a mirror's cursor comes from. Only the goroutine that follows the feed uses it.
type cursorOrigin struct {
	zone        string // "" unless the feed is local
	ringVersion uint64 // at the start of the connection that has delivered the cursor
	isLate      bool   // the first cursor was created during the faults, so members may have been unreachable
}

// chooseMachine returns the machine for the next connection. A local mirror seldom leaves its zone, because it must then
// start again. A cursor keeps its scope, so a mirror that wants to be local also starts again once that is possible.
func (m *mirror) chooseMachine() int {
	c := m.set.c
	active := c.activeMachines()
	if m.origin.zone != "" {
		inZone := slices.DeleteFunc(slices.Clone(active), func(i int) bool { return c.plan.zoneOf(i) != m.origin.zone })
		if len(inZone) > 0 && m.rng.IntN(10) > 0 {
			active = inZone
		}
	} else if m.scope == coverage.DefaultScope && m.typ != registerType && c.countsPerZone() {
		m.startAgain()
	}
	return active[m.rng.IntN(len(active))]
}

// countsPerZone reports whether some node has switched to an N per zone.
func (c *Cluster) countsPerZone() bool {
	return c.plan.isReplicationHistory() && c.observeRings().Replication().PerZone
}

// localCursorLife is the number of ring versions after which a local cursor has expired.
const localCursorLife = 6

// mayBeGone reports whether a 410 from the given machine has a cause.
func (m *mirror) mayBeGone(via int, e *feed.GoneError) bool {
	c, o := m.set.c, m.origin
	if strings.Contains(e.Reason, "rolled back") {
		return c.wasRolledBack.Load()
	}
	if e.Reason != "" {
		return o.zone != "" && (o.zone != c.plan.zoneOf(via) || c.plan.scenario == scenarioReturn ||
			c.observeRings().Version() >= o.ringVersion+localCursorLife)
	}
	// With another N, a cursor may no longer do without a member that was unreachable when the cursor was created.
	return m.set.mayHaveLostLog() || o.isLate && c.plan.isReplicationHistory() && c.observeRings().Document().SetsReplication()
}

// countLocalScans counts the successful scans of a single zone. The clients must have stopped.
func (s ReplicationStats) countLocalScans(r *runner) {
	s.Events[eventLocalList], s.Events[eventLocalQuery] = r.listClient.local, r.indexClient.local
	for _, m := range r.mirrors.all {
		s.countIf(m.origin.zone != "", eventLocalMirror)
	}
}
