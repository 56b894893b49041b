package status

import (
	"cmp"
	"slices"
	"time"

	"cartwheel/internal/monitor/health"
	"cartwheel/ring"
)

// ZoneLag returns the lag of each zone according to one node's snapshot and pending repairs. Members without a zone count
// as the zone "".
//
// Nodes remember missed writes only in memory, and a member that cannot be reached may have writes that every zone lacks. A
// lag of zero therefore requires that all members respond, and that anti-entropy has verified the node's replicas.
func ZoneLag(members []ring.Member, local Snapshot, r Repair, now time.Time) map[string]health.Lag {
	lags, zoneOf := map[string]health.Lag{}, map[string]string{}
	unknown := len(r.Unsure) > 0 || r.Strays.Records > 0 || slices.ContainsFunc(r.Verified, func(v VerifiedReplicas) bool { return v.Never > 0 })
	for _, m := range members {
		if !m.Dead {
			state := local.Members[m.UUID]
			unknown = unknown || m.UUID != local.UUID && (!state.Alive || state.Silent)
			zoneOf[m.UUID], lags[m.Zone] = m.Zone, 0
		}
	}
	addMissed := func(owner string, since time.Time) {
		zone, isMember := zoneOf[owner]
		if !isMember {
			unknown = true // The writes for a former member go to the current owners, in any zone.
			return
		}
		lags[zone] = max(lags[zone], 1, health.Lag(now.Sub(cmp.Or(since, now))/time.Second))
	}
	for _, h := range r.Hints {
		addMissed(h.Owner, h.Since)
	}
	for _, d := range r.Dirty {
		addMissed(d.Owner, d.Since)
	}
	for zone, lag := range lags {
		if unknown && lag == 0 {
			lags[zone] = health.UnknownLag
		}
	}
	return lags
}
