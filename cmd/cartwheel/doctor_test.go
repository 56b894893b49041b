package main

import (
	"strings"
	"testing"
)

func TestDoctor(t *testing.T) {
	const (
		warning = `{"state":"warning","kind":"durability","what":"not synced","do":"sync"}`
		trouble = `{"state":"trouble","kind":"no_tls","what":"open","do":"close"}`
	)
	for name, tc := range map[string]struct {
		status, risks string
		code          int
		want          string
	}{
		"nothing":         {wellStatus, "", exitDone, "no risks found\n"},
		"a warning":       {wellStatus, warning, exitDone, "1. warning: not synced\n   action: sync\n"},
		"a standing risk": {wellStatus, trouble, exitFailed, "1. degraded: open\n   action: close\n"},
		"mending":         {mendingStatus, "", exitMending, "1. repairing: n2 lacks 7 writes\n   action: wait\n"},
		"more than three": {troubleStatus, trouble + "," + warning, exitFailed, "1. degraded: n2 is \\x1b[31maway\n   action: start it\n" +
			"2. degraded: open\n   action: close\n3. warning: not synced\n   action: sync\n\nother findings:\nrepairing: n2 lacks 7 writes; wait\n"},
	} {
		startAnswering(t, "/cluster", `{"risks":[`+tc.risks+`],`+tc.status[1:])
		cartwheel(t, "", "doctor").expect(t, name, tc.code, tc.want)
		if got := cartwheel(t, "", "doctor", "--json"); got.code != tc.code || !strings.Contains(got.stdout, `"risks": [`) {
			t.Errorf("%s as JSON: %+v", name, got)
		}
	}
	startAnswering(t, "/cluster", wellStatus)
	cartwheel(t, "", "doctor").expect(t, "an older node", exitFailed, "", "n1 runs an older version")
	t.Setenv(endpointVariable, nobody(t))
	cartwheel(t, "", "doctor").expect(t, "no node", exitFailed, "", "no node responded")
}
