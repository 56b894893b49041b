package statuscmd

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/cli/output"
	"cartwheel/internal/monitor/health"
)

// renderPeerTLS lists the members that still have peer connections without TLS, and the recently
// rejected peer connections. It returns "" if the node does not report them.
func (s clusterStatus) renderPeerTLS(p output.Palette) string {
	var view struct {
		Verdict struct {
			Peers map[string]health.Peers `json:"peers"`
		} `json:"verdict"`
	}
	if json.Unmarshal(s.Raw, &view) != nil || len(view.Verdict.Peers) == 0 {
		return ""
	}
	var plain, refused []string
	for _, member := range slices.Sorted(maps.Keys(view.Verdict.Peers)) {
		report := view.Verdict.Peers[member]
		if len(report.Plain) > 0 {
			plain = append(plain, member+" has connections without TLS to "+strings.Join(report.Plain, ", "))
		}
		for _, r := range report.Refusals {
			verb := "rejected a connection from"
			if r.Reason == "by_peer" {
				verb = "was rejected by"
			}
			refused = append(refused, fmt.Sprintf("%s %s %s at %s: %s", member, verb, r.Peer, r.Last.Local().Format(time.TimeOnly), r.Why))
		}
	}
	text := fmt.Sprintf("peers: %d of %d members use only TLS between nodes%s\n",
		len(view.Verdict.Peers)-len(plain), len(s.Members), s.notRespondingSuffix())
	lines := slices.Concat(plain, refused)
	if more := len(lines) - maxFindings; more > 0 {
		lines = append(lines[:maxFindings], fmt.Sprintf("and %d more; use --json to see all", more))
	}
	for _, line := range lines {
		text += "  " + p.Warn.Sprint(output.Printable(line)) + "\n"
	}
	return text
}

// notRespondingSuffix returns a text such as " (2 not responding)", or "" if all members are up. It
// follows a count of secure members, in which the missing members would otherwise seem to be
// insecure.
func (s clusterStatus) notRespondingSuffix() string {
	unknown := 0
	for _, m := range s.Members {
		if s.memberState(m) != stateUp {
			unknown++
		}
	}
	if unknown == 0 {
		return ""
	}
	return fmt.Sprintf(" (%d not responding)", unknown)
}
