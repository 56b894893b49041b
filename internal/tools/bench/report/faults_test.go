package report

import (
	"fmt"
	"strings"
	"testing"

	"cartwheel/internal/tools/bench/result"
)

func TestConclusionExplainsErrorsThatTheProbesDidNotSee(t *testing.T) {
	for name, tc := range map[string]struct {
		fault     func(*result.Cell)
		errorsAt  float64
		explained bool
	}{
		"at the kill":           {withFault("kill", 600, 600, 0), 2, true},
		"before the kill":       {withFault("kill", 600, 600, 0), 1, false},
		"after the restart":     {withFault("kill", 600, 600, 0), 5, false},
		"the probes failed too": {withFault("kill", 600, 0, 0), 2, false},
		"all nodes are running": {withFault("partition", 600, 600, 0), 2, false},
	} {
		c := cellWith(2, 2, 2, 2, 0, tc.fault)
		c.Events[0].Begin, c.Events[0].End = 2.5, 4.5
		c.Timeline = []result.Point{{At: tc.errorsAt, Seconds: 1, Errors: 4}}
		text := fmt.Sprint(Conclude(runOf(c)).Findings)
		if strings.Contains(text, "The load had 4 errors with N=3 R=2 W=2, probably from requests to n3.") != tc.explained ||
			strings.Contains(text, "The load had") != tc.explained {
			t.Errorf("%s: %s", name, text)
		}
	}
}
