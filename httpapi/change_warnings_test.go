package httpapi_test

import (
	"encoding/json"
	"strings"
	"testing"

	. "cartwheel/internal/testkit/apitest"
)

// A plan warns about anything that would block the change, and about a running member that would be
// force-removed.
func TestPlanWarnings(t *testing.T) {
	c, a := newFakeChanges(t)
	c.c.Peers = map[string]func([]byte) []byte{c.c.CurrentRing.Members()[1].UUID: func([]byte) []byte {
		response, _ := json.Marshal(peerStatus{})
		return response
	}}
	if body := ReadText(t, Do(a, "POST", "/cluster/change", `{"remove":["n3"],"plan":true}`)); strings.Contains(body, "unresponsive") {
		t.Errorf("a warning about the unresponsive member, although the change removes it: %s", body)
	}
	c.progress.Pace.Paused = true
	body := ReadText(t, Do(a, "POST", "/cluster/change", `{"remove":["n2"],"plan":true}`))
	for _, words := range []string{"n2 is still up", "n3 is down or unresponsive", "rebalancing is paused"} {
		if !strings.Contains(body, words) {
			t.Errorf("no %q in %s", words, body)
		}
	}
}
