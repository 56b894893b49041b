package node_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// A single node with N=3 warns that each key has only one replica.
func TestRingSmallerThanNIsLogged(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		for _, c := range []struct {
			n    int
			want string
		}{{3, "only 1 replica"}, {1, ""}} {
			var log nodetest.LogBuffer
			cfg := env.Config(fmt.Sprint("of-", c.n), c.n, 1)
			cfg.N = c.n
			cfg.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
			m := env.Start(cfg)
			env.Await("the node to serve", func() bool { return m.Ready() == nil })
			m.Stop()
			if got := log.String(); strings.Contains(got, "fewer members") != (c.want != "") || !strings.Contains(got, c.want) {
				t.Errorf("n=%d: %s", c.n, got)
			}
		}
	})
}

func TestNPerZoneOnExistingClusterNamesTheCommand(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		cfg := env.Config("n1", 1, 1)
		for _, cfg.NPerZone = range []int{0, 3} {
			var log nodetest.LogBuffer
			cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
			m := env.Start(cfg)
			env.Await("the node to serve", func() bool { return m.Ready() == nil })
			m.Stop()
			if got := log.String(); strings.Contains(got, "cartwheel cluster commit --n-per-zone 3") != (cfg.NPerZone > 0) {
				t.Errorf("--n-per-zone %d: %s", cfg.NPerZone, got)
			}
		}
	})
}

func TestOldNIsNotOfferedAfterAChangeOfN(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		var log nodetest.LogBuffer
		nodes := env.StartCluster(1, func(c *node.Config) { c.N, c.Logger = 1, slog.New(slog.NewTextHandler(&log, nil)) })
		nodes[0].PostChange(202, `{"n":2,"force":true}`)
		env.AwaitSettled(nodes...)
		nodes[0].Stop()
		env.Restart(nodes, 0)
		env.Await("the node to serve", func() bool { return nodes[0].Ready() == nil })
		if got := log.String(); !strings.Contains(got, "the cluster has N=2; remove the setting") || strings.Contains(got, "commit --n 1") {
			t.Errorf("the log is: %s", got)
		}
	})
}
