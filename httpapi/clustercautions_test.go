package httpapi

import (
	"encoding/json"
	"strings"
	"testing"
	"time"
)

// A plan names what would hold the change up, and a running member that is about to be given up.
func TestPlanCautions(t *testing.T) {
	c, a := newChanger(t)
	c.c.others = map[string]func([]byte) []byte{c.c.ring.Members()[1].UUID: func([]byte) []byte {
		answer, _ := json.Marshal(told{})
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

func TestTimesFollowThePace(t *testing.T) {
	c, a := newChanger(t)
	c.c.repair.Rate = 1000
	for limit, want := range map[float64]float64{0: 10000, 50: 500, 5000: 10000} {
		if got := a.known(t.Context(), c.c.ring, Progress{Pace: Pace{Rate: limit}}).Rate; got != want {
			t.Errorf("limit %v: %v bytes per second, want %v", limit, got, want)
		}
	}
	var v changeView
	v.progress(10, Progress{Left: 5, Since: time.Unix(1, 0), Pace: Pace{Paused: true}}, time.Unix(9, 0))
	if v.Left == nil || v.Seconds != nil {
		t.Errorf("paused: %+v", v)
	}
}
