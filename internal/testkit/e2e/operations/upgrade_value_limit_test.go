package operations

import (
	"fmt"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// The older release must be one that stores max_value_bytes as a free property.
func TestValueLimitAcrossUpgradeAndDowngrade(t *testing.T) {
	t.Parallel()
	old := releaseBeforeLargeValues.newLab(t)
	nodes := lab.StartClusterWithBinary(t, old, 2)
	const limit = `{"props":{"max_value_bytes":8000000}}`
	value := strings.Repeat("1", 2<<20)
	expectPut := func(path, body string, status int, text string) {
		t.Helper()
		r := sendRequest(t, "PUT", nodes[0].HTTP, "/buckets/"+path, body, "Host", nodes[0].HTTP, "Content-Type", "application/json")
		if r.status != status || !strings.Contains(fmt.Sprint(r), text) {
			t.Fatalf("PUT %s returned %v, want %d with %q", path, r, status, text)
		}
	}
	switchTo := func(n *e2e.Node, l *e2e.Lab) {
		restartWithBinary(t, n, l)
		n.AwaitReady(t)
		awaitCommandOutput(t, nodes[0], "all 2 members are up", "status")
	}

	expectPut("old/props", limit, 204, "")
	lab.ExpectError(t, e2e.Command{Args: []string{"props", "new", "max_value_bytes=8000000", "--endpoint", nodes[0].HTTP}}, 2, "older version")

	switchTo(nodes[0], lab)
	expectPut("new/props", limit, 503, "the member n2 runs an older version")
	expectPut("old/props", limit, 204, "has no effect")

	switchTo(nodes[1], lab)
	expectPut("old/keys/k", value, 413, "an older version has stored it; set it to null")
	expectPut("old/props", `{"props":{"max_value_bytes":null}}`, 204, "")
	expectPut("old/props", limit, 204, "")
	expectPut("old/keys/k", value, 204, "")

	switchTo(nodes[1], old)
	expectPut("old/keys/k", value, 413, "the member n2 runs an older version")
	expectPut("old/props", limit, 204, "")
	awaitCommandOutput(t, nodes[1], value, "get", "old", "k")

	switchTo(nodes[1], lab)
	expectPut("old/keys/other", value, 204, "")
}
