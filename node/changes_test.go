package node

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"cartwheel/internal/cluster/plan"
)

// The plan estimates the bytes to transfer correctly, although the objects are not in a database
// table yet.
func TestPlanEstimatesTransferSize(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(1)
		for i := range 200 {
			resp, err := nodes[0].request("PUT", fmt.Sprint("/buckets/b/keys/", i), strings.Repeat("v", 10*i), "Content-Type", "text/plain")
			if err != nil || resp.status != 204 {
				t.Fatal(resp, err)
			}
		}
		nodes = append(nodes, env.startJoiner("n2", 2, func(c *Config) { c.Staged = true }))
		var plan plan.Forecast
		env.await("the change", func() bool {
			resp, err := nodes[0].request("POST", "/cluster/change", `{"join":["n2"]}`, "Content-Type", "application/json")
			return err == nil && resp.status == 202 && json.Unmarshal([]byte(resp.body), &plan) == nil
		})
		env.awaitSettled(nodes...)
		moved := 0.0
		for _, s := range (*apiNode)(nodes[0].Node).Samples() {
			if s.Name == "transfer_bytes_total" {
				moved = s.Value
			}
		}
		if ratio := moved / float64(plan.Bytes); !(ratio > 0.95 && ratio < 1.05) {
			t.Errorf("%.0f bytes have moved, and the plan said %d", moved, plan.Bytes)
		}
	})
}
