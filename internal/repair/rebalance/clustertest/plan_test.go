package clustertest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"cartwheel/internal/cluster/plan"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// A second zone copies a bucket with n_val 6 three times, and takes owners of a bucket with n_val 3 from the first zone.
func TestPlanForASecondZone(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const keys, size = 32, 10_000
		nodes := env.StartCluster(3, func(c *node.Config) { c.Zone = "east" })
		nodes[0].SetProps(http.StatusNoContent, "b", `{"n_val":6,"w":"local_quorum"}`)
		nodes[0].SetProps(http.StatusNoContent, "narrow", `{"w":"local_quorum"}`)
		for _, key := range nodetest.NumberedKeys("k", keys) {
			nodes[0].Want(http.StatusNoContent, "PUT", "/buckets/b/keys/"+key+"?w=all", strings.Repeat("v", size), nodetest.AsText...)
		}
		env.AwaitInSync(nodes)
		for i := 4; i <= 6; i++ {
			env.StartJoiner(fmt.Sprint("n", i), i, func(c *node.Config) { c.Zone, c.Staged = "west", true })
		}
		var got plan.Plan
		env.Await("the plan", func() bool {
			resp, err := nodes[0].Request("POST", "/cluster/change", `{"join":["n4","n5","n6"],"plan":true}`, "Content-Type", "application/json")
			return err == nil && resp.Status == http.StatusOK && json.Unmarshal([]byte(resp.Body), &got) == nil
		})
		if ratio := float64(got.Bytes) / (3 * keys * size); ratio < 0.95 || ratio > 1.05 || got.Members[0].BytesOut != 0 {
			t.Errorf("the plan copies %d bytes and n1 drops %d, want about %d and 0", got.Bytes, got.Members[0].BytesOut, 3*keys*size)
		}
		risks := strings.Join(append(got.Blockers, got.Risks...), "\n")
		if !strings.Contains(risks, `n_val 3, zone "east" will have fewer owners`) || strings.Contains(risks, "n_val 6") {
			t.Errorf("the risks are %q", risks)
		}
	})
}
