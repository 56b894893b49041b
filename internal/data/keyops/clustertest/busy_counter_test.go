package clustertest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// The owners and the fallback nodes each apply one attempt of an increment. Both sides then apply
// more increments than a key remembers, and the increment must still count once.
func TestBusyCounterCountsARetryOnce(t *testing.T) {
	longtest.Heavy(t)
	const laterIncrements = 300
	const mapKey = "/types/maps/buckets/b/datatypes/k"

	for name, test := range map[string]struct {
		path, increment, value string
		first, second          int // the nodes that get the two attempts
	}{
		"first at an owner":        {counterKey, "1", "%d", 0, 3},
		"first at a fallback node": {counterKey, "1", "%d", 3, 0},
		"in a map":                 {mapKey, `{"update":{"n_counter":1}}`, `{"n_counter":%d}`, 4, 1},
	} {
		runOnFiveNodes(t, name, func(_ *testing.T, c *stagedCluster) {
			call{"POST", test.path + "-first", test.increment}.wantSuccess(c.owners[0])
			c.AwaitMetadata(c.nodes)
			c.CutApart(c.nodes[:3], c.nodes[3:])

			increment := func(m *nodetest.Node, id int) {
				m.Want(204, "POST", test.path, test.increment, firstAttempt(id)...)
			}
			first, second := c.nodes[test.first], c.nodes[test.second]
			sentAt := time.Now()
			first.Want(204, "POST", test.path, test.increment, timedAttempt(sentAt, 1)...)
			time.Sleep(5 * time.Second) // Without the owners, only a retry with w=1 is applied.
			second.Want(204, "POST", test.path+alone, test.increment, timedAttempt(sentAt, 2)...)

			for i := range laterIncrements {
				increment(first, i)
				increment(second, laterIncrements+i)
			}

			c.wantAfterRepair(test.path, fmt.Sprintf(test.value, 1+2*laterIncrements))
		})
	}
}

// fillHint lets a fallback node apply the first attempt of an increment, and then others. It returns the time of that attempt.
func fillHint(fallback *nodetest.Node, laterIncrements int) (sentAt time.Time) {
	sentAt = time.Now()
	fallback.Want(204, "POST", counterKey+alone, "1", timedAttempt(sentAt, 1)...)
	for i := range laterIncrements {
		fallback.Want(204, "POST", counterKey+alone, "1", firstAttempt(i)...)
	}
	return sentAt
}

// The first owner has missed the retry, and is the only node that the fallback node reaches at first.
func TestBusyCounterWaitsForAMajorityOfItsOwners(t *testing.T) {
	longtest.Heavy(t)
	const laterIncrements = 300

	for name, test := range map[string]struct {
		apart, wait time.Duration // the times before and after the first owner is reachable
		w           int
		hints       int64
		want        int
	}{
		"they return":             {0, time.Minute, 2, 1, laterIncrements + 1},
		"the hint is old":         {crdt.RecentRetryAge + time.Minute, time.Minute, 2, 1, laterIncrements + 1},
		"they stay away":          {0, crdt.RecentRetryAge + 3*time.Minute, 2, 1, laterIncrements + 1},
		"they stay away with w=1": {0, crdt.RecentRetryAge + 3*time.Minute, 1, 0, laterIncrements + 2},
	} {
		runOnFiveNodes(t, name, func(t *testing.T, c *stagedCluster) {
			fallback, owner := c.other, c.owners[0]
			owner.Want(204, "PUT", "/types/counters/buckets/b/props", fmt.Sprintf(`{"props":{"w":%d}}`, test.w), "Content-Type", "application/json")
			c.AwaitMetadata(c.nodes)

			rest := []*nodetest.Node{c.owners[1], c.owners[2], c.forwarder}
			c.CutApart([]*nodetest.Node{fallback, owner}, rest)
			c.CutApart([]*nodetest.Node{fallback}, []*nodetest.Node{owner})

			sentAt := fillHint(fallback, laterIncrements)
			rest[0].Want(204, "POST", counterKey, "1", timedAttempt(sentAt, 2)...)
			time.Sleep(test.apart)

			c.Net.Heal(fallback.Host(), owner.Host())
			c.Net.Heal(owner.Host(), fallback.Host())
			time.Sleep(test.wait)

			c.wantValues(owner, counterKey+"?r=1&notfound_ok=false&sloppy_quorum=false", fmt.Sprint(laterIncrements+1))
			if hints := fallback.Store.Stats().HintCount; hints != test.hints {
				t.Errorf("the fallback node has %d hints, want %d", hints, test.hints)
			}
			if hasWarned := strings.Contains(c.Logs.String(), "may count twice"); hasWarned != (test.wait > crdt.RecentRetryAge) {
				t.Errorf("the log has a warning: %t", hasWarned)
			}

			c.wantAfterRepair(counterKey, fmt.Sprint(test.want))
		})
	}
}

// The hint's recipient has the retry, and is the only owner that is up for as long as the hint is kept.
func TestBusyCounterFindsARetryWithoutAMajority(t *testing.T) {
	longtest.Heavy(t)
	const laterIncrements = 300

	for _, n := range []int{2, 3} {
		t.Run(fmt.Sprint("N=", n), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := startInOrder(env, n+1, `{}`, func(cfg *node.Config) { cfg.N = n })
				c := &stagedCluster{Env: env, nodes: nodes}
				owner, fallback := nodes[0], nodes[n]

				call{"POST", counterKey + "-first", "1"}.wantSuccess(owner)
				c.AwaitMetadata(nodes)
				c.CutApart(nodes[:n], nodes[n:])

				sentAt := fillHint(fallback, laterIncrements)
				owner.Want(204, "POST", counterKey+alone, "1", timedAttempt(sentAt, 2)...)

				for _, m := range nodes[1:n] {
					m.Stop()
				}
				time.Sleep(20 * time.Second) // Broken connections discard the data that the cut has held back.
				c.Net.HealAll()
				time.Sleep(time.Minute)

				c.wantValues(owner, counterKey+"?r=1&notfound_ok=false&sloppy_quorum=false", fmt.Sprint(laterIncrements+1))
			})
		})
	}
}

// Only the last owner has the retry, and the other two answer the fallback node sooner. The hint is
// for the first owner, which returns last.
func TestBusyCounterWaitsForASlowOwner(t *testing.T) {
	longtest.Heavy(t)
	const laterIncrements = 300

	runOnFiveNodes(t, "a counter", func(_ *testing.T, c *stagedCluster) {
		fallback, slow := c.other, c.owners[2]
		rest := []*nodetest.Node{c.owners[1], c.forwarder}
		c.CutApart(c.nodes[:1], c.nodes[1:])
		c.CutApart([]*nodetest.Node{fallback, slow}, rest)
		c.CutApart([]*nodetest.Node{fallback}, []*nodetest.Node{slow})

		sentAt := fillHint(fallback, laterIncrements)
		slow.Want(204, "POST", counterKey+alone, "1", timedAttempt(sentAt, 2)...)

		c.Net.SetLink(slow.Host(), fallback.Host(), memnet.Link{Delay: 100 * time.Millisecond})
		connect := func(m *nodetest.Node) {
			c.Net.Heal(fallback.Host(), m.Host())
			c.Net.Heal(m.Host(), fallback.Host())
		}
		connect(slow)
		connect(c.owners[1])
		time.Sleep(time.Minute)

		connect(c.owners[0])
		c.Await("the delivery of the hint", func() bool { return fallback.Store.Stats().HintCount == 0 })

		c.wantAfterRepair(counterKey, fmt.Sprint(laterIncrements+1))
	})
}

// Each fallback node applies one attempt to a hint of its own, and replicates that hint to the other.
// The owner of the retry's hint returns last, so the other owners lack the retry.
func TestBusyCounterFindsARetryInAnotherHint(t *testing.T) {
	longtest.Heavy(t)
	const laterIncrements = 300

	runOnFiveNodes(t, "a counter", func(t *testing.T, c *stagedCluster) {
		first, second := c.other, c.forwarder
		c.CutApart(c.nodes[:3], c.nodes[3:])

		sentAt := time.Now()
		time.Sleep(5 * time.Second) // Without the owners, only a retry with w=1 is applied.
		second.Want(204, "POST", counterKey+alone, "1", timedAttempt(sentAt, 2)...)
		time.Sleep(time.Second)
		retryOwner := first.Store.Hints()[0].Owner
		c.CutApart(c.nodes[3:4], c.nodes[4:])

		first.Want(204, "POST", counterKey+alone, "1", timedAttempt(sentAt, 1)...)
		for i := range laterIncrements {
			first.Want(204, "POST", counterKey+alone, "1", firstAttempt(i)...)
		}

		for _, owner := range c.owners {
			if view := owner.View(); view.UUID(view.Self) != retryOwner {
				c.Net.Heal(first.Host(), owner.Host())
				c.Net.Heal(owner.Host(), first.Host())
			}
		}
		c.Await("the delivery of one hint", func() bool { return first.Store.Stats().HintCount == 1 })
		time.Sleep(time.Minute)
		c.wantValues(c.owners[0], counterKey+"?r=all&pr=all", fmt.Sprint(laterIncrements+1))

		c.wantAfterRepair(counterKey, fmt.Sprint(laterIncrements+1))
	})
}
