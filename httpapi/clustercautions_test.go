package httpapi

import (
	"encoding/json"
	"strings"
	"testing"
)

// A plan names what would hold the change up, and a running member that is about to be given up.
func TestPlanCautions(t *testing.T) {
	c, a := newChanger(t)
	c.c.others = map[string]func([]byte) []byte{c.c.ring.Members()[1].UUID: func([]byte) []byte {
		answer, _ := json.Marshal(peerStatus{})
		return answer
	}}
	if body := text(t, do(a, "POST", "/cluster/change", `{"remove":["n3"],"plan":true}`)); strings.Contains(body, "answer") {
		t.Errorf("the silent member is removed: %s", body)
	}
	c.knows.Pace.Paused = true
	body := text(t, do(a, "POST", "/cluster/change", `{"remove":["n2"],"plan":true}`))
	for _, words := range []string{"n2 is still up", "n3 is down or unresponsive", "rebalancing is paused"} {
		if !strings.Contains(body, words) {
			t.Errorf("no %q in %s", words, body)
		}
	}
}
