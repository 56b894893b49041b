package clustertest

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
	"cartwheel/node"
)

// The hint of a busy counter needs a correction before its delivery. A long partition is also what
// fills the hint space or the disk, and only the delivery frees them.
func TestFullFallbackNodeCountsARetryOnce(t *testing.T) {
	longtest.Heavy(t)
	const (
		laterIncrements = 300
		oneBusyHint     = 6 << 10
		reserve         = 1 << 40
	)

	for name, test := range map[string]struct {
		hintSpace    int64
		freeAtTheEnd int64
	}{
		"the hint space is full": {oneBusyHint, 2 * reserve},
		"the disk is full":       {1 << 30, reserve - 1},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				free := map[string]*atomic.Int64{}
				nodes := staged.StartInOrder(env, 4, `{}`, func(cfg *node.Config) {
					space := new(atomic.Int64)
					space.Store(2 * reserve)
					free[cfg.Name] = space

					cfg.Storage.FreeBytes = space.Load
					cfg.Storage.MinFreeBytes = reserve
					cfg.Storage.MaxHintBytes = test.hintSpace
				})
				c := &staged.Cluster{Env: env, Nodes: nodes, Owners: nodes[:3]}
				owner, fallback := nodes[0], nodes[3]

				staged.NewCall("POST", staged.CounterKey+"-first", "1").WantSuccess(owner)
				c.AwaitMetadata(nodes)
				c.CutApart(c.Owners, nodes[3:])

				sentAt := time.Now()
				fallback.Want(204, "POST", staged.CounterKey+staged.Alone, "1", staged.TimedAttempt(sentAt, 1)...)
				owner.Want(204, "POST", staged.CounterKey, "1", staged.TimedAttempt(sentAt, 2)...)
				for i := range laterIncrements {
					fallback.Want(204, "POST", staged.CounterKey+staged.Alone, "1", staged.FirstAttempt(i)...)
					owner.Want(204, "POST", staged.CounterKey, "1", staged.FirstAttempt(laterIncrements+i)...)
				}

				free[fallback.Config.Name].Store(test.freeAtTheEnd)
				time.Sleep(2 * time.Second) // A node checks its free space once a second.

				c.WantAfterRepair(staged.CounterKey, fmt.Sprint(1+2*laterIncrements))
				if strings.Contains(c.Logs.String(), "may count twice") {
					t.Error("the fallback node has given up the comparison")
				}
			})
		})
	}
}
