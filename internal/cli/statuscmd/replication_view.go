package statuscmd

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"cartwheel/internal/cli/output"
	"cartwheel/internal/monitor/health"
	"cartwheel/ring"
)

// renderReplication returns the cluster's N, and one line with the lag of each zone.
func (s clusterStatus) renderReplication() string {
	var response struct {
		ring.Replication
		Verdict health.Summary `json:"verdict"`
	}
	_ = json.Unmarshal(s.Raw, &response) // the client has already parsed this response
	if response.N == 0 {
		return ""
	}
	text, lags := fmt.Sprintf("\nreplication: %v\n", response.Replication), response.Verdict.ZoneLag
	for _, zone := range slices.Sorted(maps.Keys(lags)) {
		text += fmt.Sprintf("lag of zone %s: %v\n", output.Printable(zone), lags[zone])
	}
	return text
}
