package statuscmd

import (
	"fmt"
	"strings"

	"cartwheel/internal/cli/output"
	"cartwheel/internal/monitor/health"
)

// renderOverload returns a line if members are overloaded, and a line if members have a hot key.
func (s clusterStatus) renderOverload(p output.Palette) string {
	var b strings.Builder
	for _, risk := range s.risks() {
		if risk.Kind == health.KindOverload || risk.Kind == health.KindHotKey {
			fmt.Fprintf(&b, "%s: %s\n", p.Warn.Sprint("warning"), output.Printable(risk.What+"; "+risk.Do))
		}
	}
	return b.String()
}
