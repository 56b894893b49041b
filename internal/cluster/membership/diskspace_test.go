package membership

// sleep-ok: all tests run in bubbles.

import (
	"strings"
	"testing"
	"time"

	"cartwheel/internal/cluster/plan"
	"cartwheel/ring"
)

// A node whose disk is too small does not join by itself, and an operator may insist.
func TestJoinWithoutRoom(t *testing.T) {
	inTown(t, func(t *testing.T, w *town) {
		w.disk = &plan.Disk{Used: 100 << 20, Room: 1 << 30}
		n := w.begin(4, 3, func(cfg *FormConfig) { cfg.Disk = func() plan.Disk { return plan.Disk{Room: 20 << 20} } })
		time.Sleep(20 * time.Second)
		if reason := n.former.Waiting(); !strings.Contains(reason, "n4 would receive 81 MiB but has only 20 MiB available") {
			t.Errorf("it waits: %s", reason)
		}
		s := w.at(2).changer.Status()
		if len(s.Joining) != 1 || s.Room[n.uuid] != 20<<20 {
			t.Errorf("known of it: %+v", s)
		}
		if err := w.at(2).changer.Change(t.Context(), ring.Change{Join: s.Joining}); err != nil {
			t.Fatal(err)
		}
		w.settled(4, time.Minute)
	})
}
