package faults

import (
	"context"
	"net"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

// TestMembershipChangesDuringPartitions is the long form of TestMembershipChanges. It has more
// nodes and keys, and each change starts during a series of network partitions.
func TestMembershipChangesDuringPartitions(t *testing.T) {
	if !longtest.Enabled() {
		t.Skip("make test-long runs it; TestMembershipChanges is the short form")
	}
	t.Parallel() // The test mostly waits.
	network := e2e.NewNetwork(t, lab, 7)
	nodes, dir := network.StartCluster(t, 5), t.TempDir()
	for _, i := range []int{5, 6} {
		nodes = append(nodes, network.NewNode(i, dir, "--join", net.JoinHostPort(e2e.NodeAddr(0), e2e.NamespacePeerPort)))
	}
	injectPartitions := func() {
		ctx, stop := context.WithTimeout(t.Context(), 20*time.Second)
		defer stop()
		cuts, err := partitionRepeatedly(ctx, network)
		if err != nil || cuts < 2 {
			t.Errorf("%d partitions: %v", cuts, err)
		}
	}
	membershipScenario{lab: network.RouterLab, nodes: nodes, keys: 10_000, checkDuration: 3 * time.Minute, injectPartitions: injectPartitions}.run(t)
}
