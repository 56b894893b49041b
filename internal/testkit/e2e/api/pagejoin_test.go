package api

import (
	"fmt"
	"net/http"
	"testing"
)

// TestPageJoin follows a node from staged through joining to up, and then while it leaves. A pause keeps each change open for
// as long as the test looks at it.
func TestPageJoin(t *testing.T) {
	t.Parallel()
	p, first := openConsole(t)
	operate := func(path, body string) {
		t.Helper()
		p.send(http.MethodPost, first.HTTP, "/cluster/change"+path, body, "Content-Type", "application/json")
	}
	const keys = 200
	for i := range keys {
		p.put(first.HTTP, fmt.Sprintf("/buckets/b/keys/k%d?w=all", i), "value")
	}
	p.send(http.MethodDelete, first.HTTP, "/buckets/b/keys/k0?w=all", "")
	p.says("The cluster is healthy")
	for _, name := range []string{"n1", "n2", "n3"} {
		p.shows(cell(name, "Keys"), fmt.Sprint(keys))
		p.shows(cell(name, "Disk used"), "KiB")
	}
	p.press("n2")
	p.shows(".figures", "including 1 tombstone")
	p.press("Cluster")
	p.shows(".throttle", "Throttle: automatic", "objects/s per node")

	joiner := lab.NewNode(t, "n4", t.TempDir(), "--join", first.Peer, "--staged", "--zone", "west")
	joiner.Start(t)
	p.shows(row("n4"), joiner.HTTP, "waiting to join")
	p.inspect("staged")

	operate("/throttle", `{"objects_per_second": 500}`)
	p.shows(".throttle", "Throttle: 500 objects/s per node")
	operate("/pause", "")
	operate("", `{"join": ["n4"]}`)
	p.shows(cell("n4", "State"), "joining")
	p.shows(".ring-diagram", "n4 is joining")
	p.shows(".rebalancing", "Rebalancing is paused: n4 is joining", "Throttle: paused by an operator", "partition replicas transferred")
	p.inspect("joining")

	operate("/resume", "")
	p.says("All 4 nodes are up")
	p.press("n4")
	p.shows(".details", "http://"+joiner.HTTP, joiner.Peer, "west")

	operate("/pause", "")
	operate("", `{"leave": ["n4"]}`)
	p.shows(".heading .badge", "leaving")
	p.press("Cluster")
	p.shows(".rebalancing", "n4 is leaving")
	p.inspect("leaving")
	p.quiet()
}
