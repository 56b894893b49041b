package faults

import (
	"context"
	"net"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
)

// TestMembersChangeBehindCuts is the long form of TestMembersChange: with more nodes and keys, and each change begins while
// links are cut.
func TestMembersChangeBehindCuts(t *testing.T) {
	if !e2e.IsLong() {
		t.Skip("make test-long runs it; TestMembersChange is the short form")
	}
	t.Parallel() // it mostly waits
	w := e2e.NewNetwork(t, lab, 7)
	nodes, dir := w.StartCluster(t, 5), t.TempDir()
	for _, i := range []int{5, 6} {
		nodes = append(nodes, w.NewNode(i, dir, "--join", net.JoinHostPort(e2e.NodeAddr(0), e2e.NamespacePeerPort)))
	}
	cut := func() {
		ctx, stop := context.WithTimeout(t.Context(), 20*time.Second)
		defer stop()
		cuts, err := partition(ctx, w)
		if err != nil || cuts < 2 {
			t.Errorf("%d cuts: %v", cuts, err)
		}
	}
	turnover{lab: w.RouterLab, nodes: nodes, keys: 10_000, load: 3 * time.Minute, cut: cut}.run(t)
}
