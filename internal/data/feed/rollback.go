package feed

import (
	"context"
	"slices"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// If all members are restored from snapshots, the cluster may never return to the ring of a later cursor.

const rolledBackReason = "the cluster has been rolled back to a time before the cursor's membership change"

// checkRing returns an *UnavailableError if this node has yet to receive the cursor's ring, and a *GoneError if the cluster
// has lost that ring.
func (s *Service) checkRing(ctx context.Context, v *cluster.View, scope props.Scope, c *cursor) error {
	switch version := v.Ring.Version(); {
	case c.ringVersion < version, c.ringVersion == version && c.hasMembersOf(v.Ring):
		return nil
	case c.ringVersion == version:
		return &GoneError{Reason: rolledBackReason}
	}

	responses, problems := s.askPositions(ctx, v, scope, newCursor(v.Ring), false)
	hasRing := func(resp *pollResponse) bool { return resp != nil && resp.ringVersion >= c.ringVersion }
	if len(problems) > 0 || slices.ContainsFunc(responses, hasRing) {
		return &UnavailableError{"this node does not know the cursor's membership change yet"}
	}
	return &GoneError{Reason: rolledBackReason}
}

// hasMembersOf reports whether the cursor has a position for each member of r.
func (c *cursor) hasMembersOf(r *ring.Ring) bool {
	return !slices.ContainsFunc(r.Members(), func(m ring.Member) bool { return c.find(idOf(m.UUID)) == nil })
}
