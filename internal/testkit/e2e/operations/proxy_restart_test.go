package operations

import (
	"errors"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

// TestRollingRestartBehindProxy restarts each node behind HAProxy. No request may fail, although
// retries are disabled in both the proxy and the client.
func TestRollingRestartBehindProxy(t *testing.T) {
	t.Parallel()
	if !longtest.Enabled() {
		t.Skip("three nodes drain for 5 s each: make test-long waits for them")
	}
	nodes := lab.StartCluster(t, 3)
	addr := proxies["haproxy"].startForNodes(t, [3]*e2e.Node(nodes), strings.NewReplacer("option redispatch", "retries 0").Replace)
	w := e2e.StartCounterLoad(t, client.Config{Endpoints: []string{addr}, Retries: -1})
	for _, n := range nodes {
		w.AwaitProgress(t)
		n.RestartWithBinary(t, lab)
		lab.AwaitCommandOutput(t, n, "healthy: all 3 members are up", "status", "--check")
		e2e.Eventually(t, e2e.ShortTimeout, "the proxy uses "+n.Name+" again", func() error {
			if n.Metric(t, `cartwheel_request_seconds_count{op="put"}`) == 0 && !t.Failed() {
				return errors.New("it has had no write")
			}
			return nil
		})
	}
	t.Attr("restart_behind_proxy", w.StopAndVerify(t))
}
