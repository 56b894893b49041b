package clustertest

import (
	"net/http"
	"testing"
	"time"

	"cartwheel/internal/monitor/health"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

func TestZoneLagDuringANetworkPartition(t *testing.T) {
	longtest.LeaveToCheck(t, "it is among the slowest tests of its package")
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startWithNPerZone(env)
		const metric = `cartwheel_zone_lag_seconds{zone="west"} `
		env.CutApart(nodes[:3], nodes[3:])
		nodes[0].Put("k", "v")
		time.Sleep(30 * time.Second) // The lag must grow.
		if lags := nodes[1].Monitor.Health(t.Context()).ZoneLag; lags["west"] < 20 || lags["west"] > 31 || lags["east"] != health.UnknownLag {
			t.Errorf("30 seconds after the write, the lags are %v", lags)
		}
		nodes[0].Stop()
		env.Restart(nodes, 0)
		nodes[0].AwaitText("/metrics", metric)
		nodetest.WantContains(t, nodes[0].Want(http.StatusOK, "GET", "/metrics", ""), metric+"-1\n")

		env.Net.HealAll()
		nodes[0].AwaitText("/cluster", `"zone_lag_seconds":{"east":0,"west":0}`)
		for _, m := range nodes {
			m.WantRecord("k", "its zone has no lag")
		}
		nodes[0].AwaitText("/metrics", metric+"0\n")
	})
}

func TestChangeOfNIsShown(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartDataCentres([]string{"east"})
		nodes[0].PostChange(http.StatusAccepted, `{"n_per_zone":3}`)
		nodes[2].Stop() // The change cannot finish without this member.
		nodes[0].AwaitText("/cluster", "replication is changing from N=3 to N=3 per zone")
		nodes[0].AwaitText("/metrics", `cartwheel_replication_factor{per_zone="true",state="next"} 3`)
	})
}
