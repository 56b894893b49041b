package membership

import (
	"strings"
	"testing"
	"time"

	"cartwheel/internal/cluster/plan"
	"cartwheel/ring"
)

// A node whose disk is too small does not join automatically, but an operator can force the change.
func TestJoinWithoutDiskSpace(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		w.disk = &plan.Disk{Used: 100 << 20, Available: 1 << 30}
		n := w.startNode(4, 3, func(cfg *BootstrapConfig) { cfg.Disk = func() plan.Disk { return plan.Disk{Available: 20 << 20} } })
		time.Sleep(20 * time.Second)
		if reason := n.bootstrapper.WaitReason(); !strings.Contains(reason, "n4 would receive 81 MiB but has only 20 MiB available") {
			t.Errorf("it waits: %s", reason)
		}
		s := w.node(2).reconfigurer.Status()
		if len(s.Joining) != 1 || s.AvailableBytes[n.uuid] != 20<<20 {
			t.Errorf("known of it: %+v", s)
		}
		if err := w.node(2).reconfigurer.Change(t.Context(), ring.Change{Join: s.Joining}); err != nil {
			t.Fatal(err)
		}
		w.waitForMembers(4, time.Minute)
	})
}
