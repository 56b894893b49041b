package bench

import (
	"errors"
	"fmt"
	"slices"

	"cartwheel/client"
	"cartwheel/internal/tools/bench/result"
)

// zoneSizes returns the number of members in each zone, or nil unless every member has a zone.
func zoneSizes(status *client.Cluster) map[string]int {
	sizes := map[string]int{}
	for _, m := range status.Members {
		if m.Zone == "" {
			return nil
		}
		sizes[m.Zone]++
	}
	return sizes
}

// zonesByAddress returns the value of load.Access.Zones for the targets and for the nodes of the chaos controller. It
// returns nil if the cluster does not have pairs of nodes both within and across zones.
func (r *Run) zonesByAddress(s *survey) map[string]string {
	if len(s.cluster.Zones) < 2 || len(s.cluster.Zones) == s.cluster.Members {
		return nil
	}
	zones := map[string]string{}
	for i, address := range r.plan.addresses {
		zones[address] = s.zones[s.targetNames[i]]
	}
	if r.faults != nil {
		for _, n := range r.faults.cluster.Nodes {
			zones[n.HTTP] = s.zones[n.Name]
		}
	}
	return zones
}

// checkZones returns an error if the cluster cannot serve the zone quorums of configurations that have the same N.
func checkZones(configurations []result.Levels, cluster result.Cluster) error {
	switch {
	case cluster.PerZone, !slices.ContainsFunc(configurations, result.Levels.IsZoned):
	case len(cluster.Zones) == 0:
		return errors.New("bench: local_quorum and each_quorum need a cluster in which every member has a zone, such as --local 6 --zones 2")
	case configurations[0].N < len(cluster.Zones):
		return fmt.Errorf("bench: local_quorum and each_quorum need a replica in each of the %d zones, but N is %d; raise --n",
			len(cluster.Zones), configurations[0].N)
	}
	return nil
}

// UsesLocalQuorum reports whether a configuration of c has a local quorum, whose effect depends on the zone of the node
// that receives the request. It returns false if the configurations are invalid.
func (c Config) UsesLocalQuorum() bool {
	m, err := c.buildMatrix()
	return err == nil && slices.ContainsFunc(m, func(s matrixEntry) bool {
		return s.text == MatrixZones || s.R == result.LocalQuorum || s.W == result.LocalQuorum
	})
}
