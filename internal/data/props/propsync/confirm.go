package propsync

import (
	"fmt"
	"slices"
	"strings"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// checkInForce returns an error that wraps [props.ErrUnconfirmed] if the members that lack a change could acknowledge a write
// without a member that has it. A member that needs such a peer fetches the change when it connects (see package catchup).
//
// before has the properties that the change has replaced, and savedBy has the UUIDs of the other members that have saved it.
func checkInForce(v *cluster.View, before *props.Set, c props.Change, savedBy []string) error {
	var lacking []string
	for i, m := range v.Ring.Members() {
		isReceivingData := !m.Dead && m.Status == ring.StatusJoining && v.Ring.Stage() != ring.StageNone
		storesData := cluster.CountsForMajority(m) || isReceivingData
		if storesData && i != v.Self && !slices.Contains(savedBy, m.UUID) {
			lacking = append(lacking, m.Name)
		}
	}

	isInForce := len(lacking) == 0 || len(lacking) == 1 && !canWriteAlone(v.Ring, before, c)
	if isInForce {
		return nil
	}

	slices.Sort(lacking)
	return fmt.Errorf("%w, because these members have not saved it and can still accept writes under the old properties: %s; "+
		"repeat the request when they are reachable", props.ErrUnconfirmed, strings.Join(lacking, ", "))
}

// canWriteAlone reports whether a single node can acknowledge a write in any bucket that c concerns.
func canWriteAlone(r *ring.Ring, set *props.Set, c props.Change) bool {
	typ, bucket, _ := c.Target()
	concerned := []props.Properties{set.Bucket(typ, bucket)}
	if bucket == "" {
		concerned = set.InType(typ)
	}

	return slices.ContainsFunc(concerned, func(p props.Properties) bool {
		replicas := p.Replicas()
		if p.HasLocalWrites() {
			_, replicas = coverage.SmallestZone(r, p.NVal)
		}
		nodes, _ := p.SmallestWriteQuorum(replicas)
		return nodes == 1
	})
}
