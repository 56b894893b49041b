package bench

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"cartwheel/client"
	"cartwheel/internal/tools/bench/result"
)

// CountsAcrossZones reports whether c has a setting that would mean something else if N counted per zone, such as an N of its
// own or the level quorum.
func (c Config) CountsAcrossZones() bool {
	m, err := c.buildMatrix()
	return err != nil || len(c.N) > 0 || c.RingAware || c.ComparesSteps() || slices.ContainsFunc(m, func(s matrixEntry) bool {
		isNeutral := func(level string) bool { return level == "1" || level == "one" || result.IsZoneQuorum(level) }
		return s.text != MatrixZones && (s.N != 0 || !isNeutral(s.R) || !isNeutral(s.W) || s.PR+s.PW+s.DW != "")
	})
}

// checkNPerZone returns an error if the cluster's N counts per zone, and a bucket would not have n replicas in every zone.
func checkNPerZone(n int, cluster result.Cluster) error {
	if !cluster.PerZone {
		return nil
	}
	for _, zone := range slices.Sorted(maps.Keys(cluster.Zones)) {
		if size := cluster.Zones[zone]; size < cluster.N {
			return fmt.Errorf("bench: N=%d per zone needs at least %d nodes in the zone %q, which has %d", cluster.N, cluster.N, zone, size)
		}
	}
	if n != cluster.N {
		return fmt.Errorf("bench: N=%d cannot be measured, because this cluster keeps N=%d per zone in every bucket; "+
			`omit N, or change it for the whole cluster with "cartwheel cluster commit --n-per-zone"`, n, cluster.N)
	}
	return nil
}

// checkNUnchanged returns an error if the first target that responds has another N than the surveyed cluster, or is changing
// its N. If no target responds, the measurement stands, because it reports that outage.
func (c Config) checkNUnchanged(ctx context.Context, surveyed result.Cluster) error {
	for _, n := range c.targetNodes() {
		switch changed, err := c.hasOtherN(ctx, n, surveyed); {
		case changed:
			return errors.New(`the cluster's N was changing during the run; repeat the run when "cartwheel cluster status" shows no change`)
		case err == nil:
			return nil
		}
	}
	return nil
}

func (c Config) hasOtherN(ctx context.Context, n node, surveyed result.Cluster) (bool, error) {
	api, closeClient, err := c.newNodeClient(n)
	if err != nil {
		return false, err
	}
	defer closeClient()
	status, err := api.Cluster(ctx)
	switch {
	case err != nil:
		return false, err
	case status.N == 0:
		return false, client.ErrNotReady
	case status.N != surveyed.N || status.PerZone != surveyed.PerZone:
		return true, nil
	case status.Settled:
		return false, nil
	}
	var change struct{ Replication json.RawMessage }
	err = api.GetJSON(ctx, "/cluster/change", nil, &change)
	return change.Replication != nil, err
}

// zoneQuorum is a number of replicas in the receiving zone, or in every zone.
type zoneQuorum struct {
	replicas    int
	inEveryZone bool
}

func (q zoneQuorum) total(cluster result.Cluster) int {
	if q.inEveryZone {
		return q.replicas * len(cluster.Zones)
	}
	return q.replicas
}

// perZoneQuorums returns what a read and a write wait for if N counts per zone.
func perZoneQuorums(l result.Levels) (read, write zoneQuorum) {
	strongest := func(levels ...string) (q zoneQuorum) {
		for _, level := range levels {
			q.inEveryZone = q.inEveryZone || level == result.EachQuorum || level == result.AllReplicas
			if result.IsZoneQuorum(level) {
				level = "quorum"
			}
			q.replicas = max(q.replicas, quorumSize(cmp.Or(level, "0"), l.N))
		}
		return q
	}
	return strongest(cmp.Or(l.R, "quorum"), l.PR), strongest(cmp.Or(l.W, "quorum"), l.DW, l.PW)
}
