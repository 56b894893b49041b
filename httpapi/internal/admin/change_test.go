package admin

import (
	"testing"
	"time"

	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/monitor/status"
	"cartwheel/ring"
)

// A script that waits for a settled ring must keep waiting if another change will follow
// automatically.
func TestChangeStages(t *testing.T) {
	before := newRing(t).Document()
	uuid := before.Members[0].UUID
	begun, err := before.Begin(ring.Change{Leave: []string{uuid}, Join: []ring.Member{{UUID: "five", Name: "n5", Weight: 1}}})
	if err != nil {
		t.Fatal(err)
	}
	invited := begun // Joining nodes become members before the owners change.
	invited.Stage = ring.StageNone
	given, err := before.GiveUp(uuid)
	if err != nil {
		t.Fatal(err)
	}
	switching, _ := begun.Advance()
	left, _ := switching.Advance()
	for _, tc := range []struct {
		doc           ring.Document
		stage         string
		open, settled bool
	}{
		{before, "none", false, true}, {given, "beginning", false, false}, {invited, "beginning", true, false},
		{begun, "copying", true, false}, {switching, "switching", true, false}, {left, "handover", true, false},
	} {
		r, err := ring.New(tc.doc)
		if err != nil {
			t.Fatal(err)
		}
		if stageOf(r) != tc.stage || isChangeInProgress(r) != tc.open || r.Settled() != tc.settled {
			t.Errorf("%s: %s, open %t, settled %t", tc.stage, stageOf(r), isChangeInProgress(r), r.Settled())
		}
	}
}

func TestForceRemovedMemberHasStatusRemoved(t *testing.T) {
	for _, status := range []ring.Status{ring.StatusMember, ring.StatusLeaving, ring.StatusLeft} {
		if got := memberStatus(ring.Member{Status: status, Dead: true}); got != "removed" {
			t.Errorf("%s, and force-removed: %q", status, got)
		}
	}
}

func newRing(t *testing.T) *ring.Ring {
	t.Helper()
	doc := ring.Document{Cluster: "6ba7b810-9dad-41d1-80b4-00c04fd430c8", Version: 1, Partitions: 16, N: 3, Tokens: 16}
	for _, n := range []string{"1", "2", "3"} {
		doc.Members = append(doc.Members, ring.Member{UUID: "00000000-0000-4000-8000-00000000000" + n, Name: "n" + n, Weight: 1, Status: ring.StatusMember})
	}
	r, err := ring.New(doc)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestPausedChangeHasNoEstimate(t *testing.T) {
	var v ChangeResponse
	v.setProgress(10, status.Progress{Left: 5, Since: time.Unix(1, 0), Pace: membership.Throttle{Paused: true}}, time.Unix(9, 0))
	if v.Left == nil || v.Seconds != nil {
		t.Errorf("paused: %+v", v)
	}
}

func TestPlanUsesTheLowerOfRepairRateAndThrottle(t *testing.T) {
	for limit, want := range map[float64]float64{0: 1000, 50: 50, 5000: 1000} {
		if got := applyThrottle(membership.Throttle{Rate: limit}, 1000); got != want {
			t.Errorf("limit %v: %v objects per second, want %v", limit, got, want)
		}
	}
}
