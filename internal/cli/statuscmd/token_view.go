package statuscmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/cli/output"
	"cartwheel/internal/monitor/health"
)

// renderAuth describes which members require tokens, and which clients the members in observe mode
// would reject. It returns "" if the node does not report this.
func (s clusterStatus) renderAuth(p output.Palette) string {
	var view struct {
		Verdict struct {
			Auth map[string]health.Auth `json:"auth"`
		} `json:"verdict"`
	}
	if json.Unmarshal(s.Raw, &view) != nil || len(view.Verdict.Auth) == 0 {
		return ""
	}
	modes := map[string][]string{}
	var observed []string
	for _, member := range slices.Sorted(maps.Keys(view.Verdict.Auth)) {
		a := view.Verdict.Auth[member]
		modes[a.Mode] = append(modes[a.Mode], output.Printable(member))
		for _, c := range a.Observed {
			observed = append(observed, output.Printable(fmt.Sprintf("%s would reject %s at %s: %s (requests: %d, most recently at %s)",
				member, cmp.Or(c.Name, "a client"), c.Address, c.Why, c.Requests, c.Last.Local().Format(time.TimeOnly))))
		}
	}
	parts := []string{fmt.Sprintf("tokens: required by %d of %s%s",
		len(modes["require"]), output.Plural(len(s.Members), "member"), s.notRespondingSuffix())}
	for _, mode := range [...]string{"observe", "off"} {
		if names := modes[mode]; len(names) > 0 {
			parts = append(parts, p.Warn.Sprintf("auth=%s on %s, so requests without a token are accepted there", mode, strings.Join(names, ", ")))
		}
	}
	if more := len(observed) - maxFindings; more > 0 {
		observed = append(observed[:maxFindings], fmt.Sprintf("and %d more; use --json to see all", more))
	} else if len(observed) == 0 && len(modes["observe"]) > 0 {
		observed = []string{"auth=require would not have rejected any client in the last hour"}
	}
	return strings.Join(append([]string{strings.Join(parts, "; ")}, observed...), "\n  ") + "\n"
}
