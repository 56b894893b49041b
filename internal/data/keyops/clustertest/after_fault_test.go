package clustertest

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
)

// A mechanism that protects a node during a fault must not delay or refuse requests after that fault. All durations in this
// file are simulated.

// together runs f n times concurrently.
func together(n int, f func(i int)) {
	var clients sync.WaitGroup
	for i := range n {
		clients.Go(func() { f(i) })
	}
	clients.Wait()
}

func TestHealthyOwnerForwardsNothingAfterABurst(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		c := startSlowCluster(env)
		owner := c.nodes[1:2]
		puts := []string{"PUT /buckets/lww/keys/", "PUT /v1/buckets/b/keys/"}

		c.setCommitTime(300*time.Millisecond, c.nodes...)
		c.load(time.Second, owner, puts)
		c.setCommitTime(2*time.Millisecond, c.nodes...)

		for range 60 {
			hearOwners(owner[0])
			time.Sleep(100 * time.Millisecond)
		}

		before := owner[0].Node.Coordinator().Stats().Forwarded
		hearOwners(owner[0])
		env.Net.Pause(c.nodes[0].Host())
		defer env.Net.Resume(c.nodes[0].Host())

		c.wantWithin(100*time.Millisecond, "beside a frozen owner", c.load(3*time.Second, owner, puts))
		if n := owner[0].Node.Coordinator().Stats().Forwarded - before; n > 0 {
			t.Errorf("the owner has forwarded %d puts", n)
		}
	})
}

// The connection survives only the shortest pause, and gossip notices only the longest.
func TestAllReplicasServeSoonAfterAPause(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := staged.StartInOrder(env, 3, `{}`)

		countFailures := func(method, query string) int {
			failures := make(chan struct{}, 32)
			together(cap(failures), func(i int) {
				resp, err := nodes[0].Request(method, fmt.Sprint(staged.V1Key, i, query), "", nodetest.AsText...)
				if err != nil || resp.Status >= 500 {
					failures <- struct{}{}
				}
			})
			return len(failures)
		}

		for _, pause := range []time.Duration{1400 * time.Millisecond, 3 * time.Second, 20 * time.Second} {
			for method, query := range map[string]string{"GET": "?r=all", "PUT": "?w=all"} {
				env.Net.Pause(nodes[1].Host())
				end := time.Now().Add(pause)
				if n := countFailures(method, query+"&timeout=1350"); n != 32 {
					t.Fatalf("only %d of 32 %ss failed during the pause", n, method)
				}
				time.Sleep(time.Until(end))
				env.Net.Resume(nodes[1].Host())

				time.Sleep(2 * time.Second)
				if n := countFailures(method, query); n > 0 {
					t.Errorf("%d of 32 %ss failed 2 s after a pause of %v", n, method, pause)
				}
			}
		}
	})
}
