package feed

import (
	"errors"
	"fmt"
	"slices"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// twoChanges is the lowest number of ring versions in which one membership change can be made and another can undo it. A
// ring has no history, so a cursor that is this far behind cannot know which owners the keys have had meanwhile.
const twoChanges = 6

// restrictTo makes a new cursor follow only the logs of a zone. The zone "" stands for all zones.
func (c *cursor) restrictTo(r *ring.Ring, zone string) {
	c.zone = zone
	for i, m := range r.Members() {
		*c.find(idOf(m.UUID)) = c.positionFor(r, i, *c.find(idOf(m.UUID)))
	}
}

// positionFor returns p, or a foreign position if the member is outside the cursor's zone.
func (c *cursor) positionFor(r *ring.Ring, member int, p position) position {
	if c.zone != "" && coverage.ZoneOf(r, member) != c.zone {
		return position{member: p.member, closed: true, foreign: true}
	}
	return p
}

// checkScope returns a *GoneError if a request names another scope than that of its cursor.
func (c *cursor) checkScope(asked coverage.Scope) error {
	if asked != coverage.DefaultScope && (asked == coverage.Local) != (c.zone != "") {
		return &GoneError{Reason: fmt.Sprintf("it does not come from a feed with scope=%s", asked)}
	}
	return nil
}

// checkZone returns a *GoneError or an *UnavailableError unless this node can continue a local cursor under the view v. It must
// be called before updateMembers.
func (c *cursor) checkZone(v *cluster.View, bucket props.Scope) error {
	if c.zone == "" {
		return nil
	}
	zone, err := coverage.Local.Zone(v, bucket.Type, bucket.Bucket)
	switch refusal, isRefused := errors.AsType[*coverage.ScopeError](err); {
	case isRefused && refusal.Temporary:
		return &UnavailableError{refusal.Text}
	case err != nil:
		return &GoneError{Reason: "it comes from a local feed, and the feed of this bucket can no longer be local"}
	case zone != c.zone:
		return &GoneError{Reason: fmt.Sprintf("it is valid only in the zone %.80q, and this node is in the zone %q", c.zone, zone)}
	case v.Ring.Version() >= c.ringVersion+twoChanges:
		return &GoneError{Reason: "it comes from a local feed, and the ring has changed several times since then"}
	}
	for i, m := range v.Ring.Members() {
		if p := c.find(idOf(m.UUID)); p != nil && p.foreign != (coverage.ZoneOf(v.Ring, i) != zone) {
			return &GoneError{Reason: fmt.Sprintf("the member %s has moved into or out of the zone %q", m.Name, zone)}
		}
	}
	return nil
}

// mayCopyUnloggedWrites reports whether a new owner may copy writes from other zones that too few members of its next zone
// will ever log, because no majority of that zone's owners stays there and keeps the partition. A zone that is only joining
// has no feeds yet. The ring must be in the copying stage.
func mayCopyUnloggedWrites(r *ring.Ring, self int, partition uint16, nVal int) bool {
	nextZone := func(m int) string { return coverage.MemberZone(r.Members()[m], true) }
	all, zone := r.ReadOwners(partition, nVal), nextZone(self)
	inZone := coverage.InZone(r, all, zone)
	owners := len(inZone)
	staying := slices.DeleteFunc(inZone, func(m int) bool { return nextZone(m) != zone || !r.Also().Owns(m, partition, nVal) })
	return owners < len(all) && len(staying) <= owners/2 && len(coverage.InZone(r, r.Candidates(0), zone)) > 0
}
