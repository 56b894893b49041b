package node_test

import (
	"strings"
	"testing"
	"time"

	"cartwheel/internal/base/memlimit"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

func TestFeedWaitsForTheMemoryOfALargeValue(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const path = "/buckets/b/changes?since=all&values=true"
		a := env.StartCluster(1, func(c *node.Config) { c.Memory = memlimit.SafeTotal })[0]
		a.Want(204, "PUT", "/buckets/b/props", `{"props":{"max_value_bytes":8000000,"changes":"1h"}}`, nodetest.AsJSON...)
		value := strings.Repeat("v", 8_000_000)
		a.Put("k", value)

		// Three unread downloads fill their share of the response budget for 5 s.
		fillBudget := func() {
			for range 3 {
				download := openStalledFeed(a, "/buckets/b/keys/k", "HTTP/1.1")
				time.AfterFunc(5*time.Second, func() { _ = download.Close() })
			}
			time.Sleep(time.Second)
			if !hasMetric(a, `cartwheel_budget_waiting{budget="responses"} 0`) {
				t.Error("the budget was not empty")
			}
		}

		fillBudget()
		if body := a.Want(200, "GET", path+"&follow=false", "").Body; !strings.Contains(body, value) {
			t.Fatalf("the feed lacks the value: %.1000s", body)
		}

		fillBudget()
		waiting := a.OpenFeed("GET", path)
		time.Sleep(time.Second)
		a.Stop()
		waiting.WantEnd(time.Second, 503, "memory budget")
	})
}
