// Package clustertest tests the data types on complete nodes, in simulated time.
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
	"cartwheel/internal/testkit/staged"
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
		"first at an owner":        {staged.CounterKey, "1", "%d", 0, 3},
		"first at a fallback node": {staged.CounterKey, "1", "%d", 3, 0},
		"in a map":                 {mapKey, `{"update":{"n_counter":1}}`, `{"n_counter":%d}`, 4, 1},
	} {
		staged.Run(t, name, func(_ *testing.T, c *staged.Cluster) {
			staged.NewCall("POST", test.path+"-first", test.increment).WantSuccess(c.Owners[0])
			c.AwaitMetadata(c.Nodes)
			c.CutApart(c.Nodes[:3], c.Nodes[3:])

			increment := func(m *nodetest.Node, id int) {
				m.Want(204, "POST", test.path, test.increment, staged.FirstAttempt(id)...)
			}
			first, second := c.Nodes[test.first], c.Nodes[test.second]
			sentAt := time.Now()
			first.Want(204, "POST", test.path, test.increment, staged.TimedAttempt(sentAt, 1)...)
			time.Sleep(5 * time.Second) // Without the owners, only a retry with w=1 is applied.
			second.Want(204, "POST", test.path+staged.Alone, test.increment, staged.TimedAttempt(sentAt, 2)...)

			for i := range laterIncrements {
				increment(first, i)
				increment(second, laterIncrements+i)
			}

			c.WantAfterRepair(test.path, fmt.Sprintf(test.value, 1+2*laterIncrements))
		})
	}
}

// fillHint lets a fallback node apply the first attempt of an increment, and then others. It returns the time of that attempt.
func fillHint(fallback *nodetest.Node, laterIncrements int) (sentAt time.Time) {
	sentAt = time.Now()
	fallback.Want(204, "POST", staged.CounterKey+staged.Alone, "1", staged.TimedAttempt(sentAt, 1)...)
	for i := range laterIncrements {
		fallback.Want(204, "POST", staged.CounterKey+staged.Alone, "1", staged.FirstAttempt(i)...)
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
		staged.Run(t, name, func(t *testing.T, c *staged.Cluster) {
			fallback, owner := c.Other, c.Owners[0]
			owner.Want(204, "PUT", "/types/counters/buckets/b/props", fmt.Sprintf(`{"props":{"w":%d}}`, test.w), "Content-Type", "application/json")
			c.AwaitMetadata(c.Nodes)

			rest := []*nodetest.Node{c.Owners[1], c.Owners[2], c.Forwarder}
			c.CutApart([]*nodetest.Node{fallback, owner}, rest)
			c.CutApart([]*nodetest.Node{fallback}, []*nodetest.Node{owner})

			sentAt := fillHint(fallback, laterIncrements)
			rest[0].Want(204, "POST", staged.CounterKey, "1", staged.TimedAttempt(sentAt, 2)...)
			time.Sleep(test.apart)

			c.Net.Heal(fallback.Host(), owner.Host())
			c.Net.Heal(owner.Host(), fallback.Host())
			time.Sleep(test.wait)

			c.WantValues(owner, staged.CounterKey+"?r=1&notfound_ok=false&sloppy_quorum=false", fmt.Sprint(laterIncrements+1))
			if hints := fallback.Store.Stats().HintCount; hints != test.hints {
				t.Errorf("the fallback node has %d hints, want %d", hints, test.hints)
			}
			if hasWarned := strings.Contains(c.Logs.String(), "may count twice"); hasWarned != (test.wait > crdt.RecentRetryAge) {
				t.Errorf("the log has a warning: %t", hasWarned)
			}

			c.WantAfterRepair(staged.CounterKey, fmt.Sprint(test.want))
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
				nodes := staged.StartInOrder(env, n+1, `{}`, func(cfg *node.Config) { cfg.N = n })
				c := &staged.Cluster{Env: env, Nodes: nodes}
				owner, fallback := nodes[0], nodes[n]

				staged.NewCall("POST", staged.CounterKey+"-first", "1").WantSuccess(owner)
				c.AwaitMetadata(nodes)
				c.CutApart(nodes[:n], nodes[n:])

				sentAt := fillHint(fallback, laterIncrements)
				owner.Want(204, "POST", staged.CounterKey+staged.Alone, "1", staged.TimedAttempt(sentAt, 2)...)

				for _, m := range nodes[1:n] {
					m.Stop()
				}
				time.Sleep(20 * time.Second) // Broken connections discard the data that the cut has held back.
				c.Net.HealAll()
				time.Sleep(time.Minute)

				c.WantValues(owner, staged.CounterKey+"?r=1&notfound_ok=false&sloppy_quorum=false", fmt.Sprint(laterIncrements+1))
			})
		})
	}
}

// Only the last owner has the retry, and the other two answer the fallback node sooner. The hint is
// for the first owner, which returns last.
func TestBusyCounterWaitsForASlowOwner(t *testing.T) {
	longtest.Heavy(t)
	const laterIncrements = 300

	staged.Run(t, "a counter", func(_ *testing.T, c *staged.Cluster) {
		fallback, slow := c.Other, c.Owners[2]
		rest := []*nodetest.Node{c.Owners[1], c.Forwarder}
		c.CutApart(c.Nodes[:1], c.Nodes[1:])
		c.CutApart([]*nodetest.Node{fallback, slow}, rest)
		c.CutApart([]*nodetest.Node{fallback}, []*nodetest.Node{slow})

		sentAt := fillHint(fallback, laterIncrements)
		slow.Want(204, "POST", staged.CounterKey+staged.Alone, "1", staged.TimedAttempt(sentAt, 2)...)

		c.Net.SetLink(slow.Host(), fallback.Host(), memnet.Link{Delay: 100 * time.Millisecond})
		connect := func(m *nodetest.Node) {
			c.Net.Heal(fallback.Host(), m.Host())
			c.Net.Heal(m.Host(), fallback.Host())
		}
		connect(slow)
		connect(c.Owners[1])
		time.Sleep(time.Minute)

		connect(c.Owners[0])
		c.Await("the delivery of the hint", func() bool { return fallback.Store.Stats().HintCount == 0 })

		c.WantAfterRepair(staged.CounterKey, fmt.Sprint(laterIncrements+1))
	})
}

// Each fallback node applies one attempt to a hint of its own, and replicates that hint to the other.
// The owner of the retry's hint returns last, so the other owners lack the retry.
func TestBusyCounterFindsARetryInAnotherHint(t *testing.T) {
	longtest.Heavy(t)
	const laterIncrements = 300

	staged.Run(t, "a counter", func(t *testing.T, c *staged.Cluster) {
		first, second := c.Other, c.Forwarder
		c.CutApart(c.Nodes[:3], c.Nodes[3:])

		sentAt := time.Now()
		time.Sleep(5 * time.Second) // Without the owners, only a retry with w=1 is applied.
		second.Want(204, "POST", staged.CounterKey+staged.Alone, "1", staged.TimedAttempt(sentAt, 2)...)
		time.Sleep(time.Second)
		retryOwner := first.Store.Hints()[0].Owner
		c.CutApart(c.Nodes[3:4], c.Nodes[4:])

		first.Want(204, "POST", staged.CounterKey+staged.Alone, "1", staged.TimedAttempt(sentAt, 1)...)
		for i := range laterIncrements {
			first.Want(204, "POST", staged.CounterKey+staged.Alone, "1", staged.FirstAttempt(i)...)
		}

		for _, owner := range c.Owners {
			if view := owner.View(); view.UUID(view.Self) != retryOwner {
				c.Net.Heal(first.Host(), owner.Host())
				c.Net.Heal(owner.Host(), first.Host())
			}
		}
		c.Await("the delivery of one hint", func() bool { return first.Store.Stats().HintCount == 1 })
		time.Sleep(time.Minute)
		c.WantValues(c.Owners[0], staged.CounterKey+"?r=all&pr=all", fmt.Sprint(laterIncrements+1))

		c.WantAfterRepair(staged.CounterKey, fmt.Sprint(laterIncrements+1))
	})
}
