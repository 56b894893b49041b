package node

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"cartwheel/internal/cluster/plan"
)

// The objects are in no table yet, and the plan knows their size all the same.
func TestPlanSaysWhatMoves(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(1)
		for i := range 200 {
			a, err := nodes[0].ask("PUT", fmt.Sprint("/buckets/b/keys/", i), strings.Repeat("v", 10*i), "Content-Type", "text/plain")
			if err != nil || a.status != 204 {
				t.Fatal(a, err)
			}
		}
		nodes = append(nodes, p.join("n2", 2, func(c *Config) { c.Staged = true }))
		var plan plan.Forecast
		p.await("the change", func() bool {
			a, err := nodes[0].ask("POST", "/cluster/change", `{"join":["n2"]}`, "Content-Type", "application/json")
			return err == nil && a.status == 202 && json.Unmarshal([]byte(a.body), &plan) == nil
		})
		p.settled(nodes...)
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
