package devcluster

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"cartwheel/internal/tools/chaos/control"
)

// CheckZones returns an error unless a cluster with the given number of nodes can have that many zones.
func CheckZones(zones, nodes int) error {
	switch {
	case zones < 2 || zones > control.Sites:
		return fmt.Errorf("--zones %d: use 2 or %d zones", zones, control.Sites)
	case nodes < zones:
		return fmt.Errorf("--zones %d needs at least one node in each zone, but the cluster has only %d in total", zones, nodes)
	}
	return nil
}

// ZoneOf returns the zone of the node with the given number, or "" in a cluster without zones.
func (cfg Config) ZoneOf(node int) string {
	if cfg.Zones == 0 {
		return ""
	}
	return fmt.Sprintf("z%d", (node-1)%cfg.Zones+1)
}

// checkStoredZones returns an error if the cluster in cfg.Data has other zones than cfg.Zones asks for. The nodes would
// keep their stored zones, so the controller would cut and delay the wrong links.
func (cfg Config) checkStoredZones() error {
	if cfg.Zones == 0 {
		return nil
	}
	for _, m := range cfg.newestRing().Members {
		if zone := cfg.ZoneOf(numberOf(m.Name)); m.Zone != zone {
			return fmt.Errorf("--zones %d does not match the cluster in %s, where %s is not in the zone %s; "+
				"repeat the flags that created the cluster, or use a new directory", cfg.Zones, cfg.Data, m.Name, zone)
		}
	}
	return nil
}

// findLinkEnds returns the nodes that r.From and r.To stand for. Each field names a node or a zone.
func findLinkEnds(current control.State, r control.Request) (from, to []string, err error) {
	if from, err = findNodes(current, r.From); err != nil {
		return nil, nil, err
	}
	if to, err = findNodes(current, r.To); err != nil {
		return nil, nil, err
	}
	switch {
	case r.From == r.To && from[0] == r.From:
		err = rejectf(http.StatusBadRequest, "%s has no link to itself; specify two different nodes", r.From)
	case slices.Contains(from, to[0]) || slices.Contains(to, from[0]):
		err = rejectf(http.StatusBadRequest, "%s and %s overlap; specify a zone and a node or zone outside it", r.From, r.To)
	}
	return from, to, err
}

// findNodes returns the names of the nodes in the named zone, or else the name itself if it belongs to a node.
func findNodes(current control.State, name string) ([]string, error) {
	zones := current.Zones()
	if slices.Contains(zones, name) {
		return current.NodesIn(name), nil
	}
	_, err := findNode(current, name)
	if err != nil && name != "" && len(zones) > 0 {
		err = rejectf(http.StatusNotFound, "%v, and the zones are %s", err, strings.Join(zones, ", "))
	}
	return []string{name}, err
}
