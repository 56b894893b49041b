//go:build browser

package api

import (
	"fmt"
	"net/http"
	"testing"
)

// TestConsoleShowsJoinAndLeave follows a node from staged through joining to up, and then while it
// leaves. Rebalancing is paused, so that each change stays in progress while the test checks it.
func TestConsoleShowsJoinAndLeave(t *testing.T) {
	t.Parallel()
	p, first := openConsole(t)
	postChange := func(path, body string) {
		t.Helper()
		p.mustSend(http.MethodPost, first.HTTP, "/cluster/change"+path, body, "Content-Type", "application/json")
	}
	const keys = 200
	for i := range keys {
		p.mustPut(first.HTTP, fmt.Sprintf("/buckets/b/keys/k%d?w=all", i), "value")
	}
	p.mustSend(http.MethodDelete, first.HTTP, "/buckets/b/keys/k0?w=all", "")
	p.awaitText("The cluster is healthy")
	for _, name := range []string{"n1", "n2", "n3"} {
		p.awaitTextIn(cellSelector(name, "Keys"), fmt.Sprint(keys))
		p.awaitTextIn(cellSelector(name, "Disk used"), "KiB")
	}
	p.click("n2")
	p.awaitTextIn(".figures", "including 1 tombstone")
	p.click("Cluster")
	p.awaitTextIn(".throttle", "Throttle: automatic", "objects/s per node")

	joiner := lab.NewNode(t, "n4", t.TempDir(), "--join", first.Peer, "--staged", "--zone", "west")
	joiner.Start(t)
	p.awaitTextIn(rowSelector("n4"), joiner.HTTP, "waiting to join")
	p.checkAppearance("staged")

	postChange("/throttle", `{"objects_per_second": 500}`)
	p.awaitTextIn(".throttle", "Throttle: 500 objects/s per node")
	postChange("/pause", "")
	postChange("", `{"join": ["n4"]}`)
	p.awaitTextIn(cellSelector("n4", "State"), "joining")
	p.awaitTextIn(".ring-diagram", "n4 is joining")
	p.awaitTextIn(".rebalancing", "Rebalancing is paused: n4 is joining", "Throttle: paused by an operator", "partition replicas transferred")
	p.checkAppearance("joining")

	postChange("/resume", "")
	p.awaitText("All 4 nodes are up")
	p.click("n4")
	p.awaitTextIn(".details", "http://"+joiner.HTTP, joiner.Peer, "west")

	postChange("/pause", "")
	postChange("", `{"leave": ["n4"]}`)
	p.awaitTextIn(".heading .badge", "leaving")
	p.click("Cluster")
	p.awaitTextIn(".rebalancing", "n4 is leaving")
	p.checkAppearance("leaving")
	p.expectNoBrowserErrors()
}
