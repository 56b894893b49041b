package clustertest

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
)

// These tests cover the three lines of the contract in docs/concepts/guarantees.md.

// forwardDuring sends a write once through the forwarder, just as a fault begins. It returns when the first owner
// has stored the write. The result waits for the response, and returns its status.
func forwardDuring(c *staged.Cluster, fault func(), write staged.Call) (status func() int) {
	// With a context, the write needs no read, which would show the fault to the forwarder.
	headers := []string{"Content-Type", "application/json"}
	if _, context := c.Read(c.Forwarder, write.Path); write.Method != "POST" {
		headers = append(headers, "X-Cartwheel-Context", context)
	}
	if strings.Contains(write.Body, `"remove"`) {
		write.Path += "?r=1" // With this quorum, only the storing node reads before a removal.
	}
	hearOwners(c.Forwarder)
	putsBefore := c.Owners[0].Store.Stats().Puts
	fault()

	var resp nodetest.Response
	var client sync.WaitGroup
	client.Go(func() {
		var err error
		if resp, err = c.Forwarder.Request(write.Method, "/v1"+write.Path, write.Body, headers...); err != nil {
			c.T.Error(err)
		}
	})
	c.T.Cleanup(client.Wait)

	for start := time.Now(); c.Owners[0].Store.Stats().Puts == putsBefore; time.Sleep(time.Millisecond) {
		if time.Since(start) > time.Second {
			c.T.Fatal("the write has not reached the first owner")
		}
	}

	return func() int {
		client.Wait()
		return resp.Status
	}
}

func TestAcknowledgedWriteIsOnWDisks(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		env.Net.Pause(nodes[2].Host())
		receipt := nodes[0].Want(204, "PUT", staged.V1Key, "milk", nodetest.AsText...).Header.Get("X-Cartwheel-Receipt")
		if !strings.Contains(receipt, "durable=2") {
			t.Errorf("the receipt is %q", receipt)
		}

		// All nodes crash at once, and the coordinator never comes back.
		for _, m := range nodes {
			m.StopAbruptly()
		}
		env.Net.Resume(nodes[2].Host())
		env.Restart(nodes, 1)
		env.Restart(nodes, 2)

		nodes[2].AwaitText(staged.V1Key, "milk")
	})
}

// The forwarding node is cut off before the reply arrives, so it cannot learn what has become of the write.
func TestIsolatedNodeDoesNotRepeatAWrite(t *testing.T) {
	longtest.Heavy(t)
	for name, test := range longtest.SampleByName(t, staged.Cases(), "put", "increment") {
		staged.Run(t, name, func(t *testing.T, c *staged.Cluster) {
			test.Before.WantSuccess(c.Other)
			status := forwardDuring(c, c.HoldReplies, test.Write)
			c.Separate(c.Nodes[:4], c.Forwarder)

			c.WantValues(c.Other, test.Write.Path+"?r=all", test.Shown)
			test.Later(c, c.Other)

			if got := status(); got != 503 {
				t.Errorf("the write got status %d, want 503", got)
			}
			if stored := c.Forwarder.Node.Coordinator().Stats().FallbackMints; stored > 0 {
				t.Errorf("the isolated node has stored %d copies", stored)
			}
			c.WantAfterRepair(test.Write.Path, test.Want)
		})
	}
}

// The second owner misses the first attempt, and gets the repeat when only the third owner's memory knows the write.
func TestRepeatFindsAWriteThatItsKeyHasForgotten(t *testing.T) {
	longtest.Heavy(t)
	for name, test := range longtest.SampleByName(t, staged.Cases(), "last-write-wins delete", "addition to a set") {
		staged.Run(t, name, func(t *testing.T, c *staged.Cluster) {
			test.Before.WantSuccess(c.Other)
			status := forwardDuring(c, func() {
				c.HoldReplies()
				c.Separate(c.Owners[:1], c.Owners[1])
			}, test.Write)

			c.WantValues(c.Owners[0], test.Write.Path+"?r=1", test.Shown)
			test.Later(c, c.Owners[0])
			c.Net.Heal(c.Owners[1].Host(), c.Forwarder.Host())

			if got := status(); got != 204 {
				t.Errorf("the write got status %d, want 204", got)
			}
			if recognized := c.Owners[1].Store.Stats().Replays; recognized != 1 {
				t.Errorf("the second owner has recognized %d repeats, want 1", recognized)
			}
			c.WantAfterRepair(test.Write.Path, test.Want)
		})
	}
}

func TestAttemptsWithOneIDAreOneWrite(t *testing.T) {
	longtest.Heavy(t)
	for name, test := range longtest.SampleByName(t, staged.Cases(), "put before a delete", "removal from a set") {
		staged.Run(t, name, func(t *testing.T, c *staged.Cluster) {
			id := staged.NumberedAttempt(1, 0)[:4] // curl does not number its attempts.
			test.Before.WantSuccess(c.Other)
			c.Forwarder.Want(204, test.Write.Method, "/v1"+test.Write.Path, test.Write.Body, id...)
			test.Later(c, c.Other)

			for _, m := range c.Nodes {
				m.Want(204, test.Write.Method, "/v1"+test.Write.Path, test.Write.Body, id...)
			}
			c.WantValues(c.Other, test.Write.Path+"?r=all", test.Want)
		})
	}
}

// A write that starts after the failure has reached no owner, so it needs no majority. Gossip has not noticed the failure yet.
func TestNewWritesSucceedWithoutAMajority(t *testing.T) {
	longtest.Heavy(t)
	for _, lost := range longtest.SampleOf([]int{2}, 3) {
		staged.Run(t, fmt.Sprint(lost, " owners are cut off"), func(t *testing.T, c *staged.Cluster) {
			hearOwners(c.Forwarder)
			c.Separate(c.Nodes[:lost], c.Nodes[lost:]...)

			var clients sync.WaitGroup
			for i := range 40 {
				time.Sleep(100 * time.Millisecond)
				for _, write := range []staged.Call{staged.NewCall("PUT", fmt.Sprint(staged.PlainKey, i), "1"), staged.NewCall("POST", staged.CounterKey, "1")} {
					clients.Go(func() {
						c.Forwarder.Want(204, write.Method, "/v1"+write.Path, write.Body, "Content-Type", "application/json")
					})
				}
			}
			clients.Wait()

			c.WantAfterRepair(staged.CounterKey, "40")
		})
	}
}

// The first owner is far away, so the read does not wait for it. The write must then go to an owner that has replied.
func TestPlainPutNeedsNoPing(t *testing.T) {
	longtest.Heavy(t)
	staged.Run(t, "at a node that is no owner", func(t *testing.T, c *staged.Cluster) {
		const roundTrip = 8 * time.Millisecond
		delayAllLinks(c.Env, c.Nodes, roundTrip/2)
		c.Net.SetLink(c.Owners[0].Host(), c.Forwarder.Host(), memnet.Link{Delay: 2 * roundTrip})

		var times []time.Duration
		for range 21 {
			time.Sleep(50 * time.Millisecond)
			start := time.Now()
			staged.NewCall("PUT", staged.PlainKey, "1").WantSuccess(c.Forwarder)
			times = append(times, time.Since(start))
		}

		slices.Sort(times)
		if median := times[len(times)/2]; median >= 4*roundTrip {
			t.Errorf("a put takes %v, want three round trips of %v", median, roundTrip)
		}
	})
}
