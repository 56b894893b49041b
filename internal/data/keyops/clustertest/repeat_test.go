package clustertest

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

// repeatBesideIsolatedOwner leaves the first attempt of a write with the first owner alone, and waits for the repeat.
func (c *stagedCluster) repeatBesideIsolatedOwner(write call) {
	status := c.forwardDuring(func() {
		c.separate(c.nodes[1:4], c.owners[0])
		c.Net.Cut(c.owners[0].Host(), c.forwarder.Host())
	}, write)
	c.separate(c.owners[:1], c.forwarder)

	if got := status(); got != 204 {
		c.T.Fatalf("the repeat got status %d", got)
	}
}

// No client retries anything.
func TestIsolatedCopyOfAnUpdateHasNoEffect(t *testing.T) {
	longtest.Heavy(t)
	addTea := call{"POST", setKey, `{"add":"tea"}`}
	cases := map[string]bool{"a quiet set": false, "a busy set": true}
	for name, isBusy := range longtest.SampleByName(t, cases, "a busy set") {
		runOnFiveNodes(t, name, func(_ *testing.T, c *stagedCluster) {
			addTea.wantSuccess(c.other)
			c.repeatBesideIsolatedOwner(call{"POST", setKey, `{"add":"milk"}`})

			call{"POST", setKey, `{"remove":"milk"}`}.wantSuccess(c.owners[1])
			if isBusy {
				sendBurst(c.owners[1], addTea)
			}
			c.wantAfterRepair(setKey, `["tea"]`)
		})
	}

	for name, want := range map[string]string{"a counter that is busy on one side": "1301", "a counter that is busy on both sides": "1601"} {
		runOnFiveNodes(t, name, func(_ *testing.T, c *stagedCluster) {
			addOne := call{"POST", counterKey, "1"}
			addOne.wantSuccess(c.other)
			c.repeatBesideIsolatedOwner(call{"POST", counterKey, "1000"})
			c.CutApart(c.nodes[:1], c.nodes[1:])
			time.Sleep(20 * time.Second) // Broken connections discard the data that the cuts have held back.

			sendBurst(c.owners[1], addOne)
			if want == "1601" {
				sendBurst(c.owners[0], call{"POST", counterKey + "?w=1&dw=1", "1"})
			}
			c.wantAfterRepair(counterKey, want)
		})
	}
}

func TestRemoveTakesBothCopiesOfAnAdd(t *testing.T) {
	longtest.Heavy(t)
	runOnFiveNodes(t, "a set", func(_ *testing.T, c *stagedCluster) {
		c.CutApart(c.nodes[:1], c.nodes[1:])
		call{"POST", setKey + alone, `{"add":"milk"}`}.wantSuccess(c.owners[0])
		sentAt := time.Now()
		c.owners[0].Want(204, "POST", setKey+alone, `{"add":"tea"}`, timedAttempt(sentAt, 1)...)

		c.other.Want(204, "POST", setKey+"?pw=2", `{"add":"tea"}`, timedAttempt(sentAt, 2)...)
		removeTea(c.other, "?pr=2").wantSuccess(c.other)
		c.wantAfterRepair(setKey, `["milk"]`)
	})
}

func TestUnnumberedAttemptsDisplaceNoRepeat(t *testing.T) {
	longtest.Heavy(t)
	runOnFiveNodes(t, "100 later writes", func(_ *testing.T, c *stagedCluster) {
		c.repeatBesideIsolatedOwner(call{"PUT", plainKey, "1"})
		for i := range 100 {
			c.owners[1].Want(204, "PUT", "/v1"+plainKey, "3", numberedAttempt(1000+i, 0)[:4]...)
		}
		c.wantAfterRepair(plainKey, "3")
	})
}

// A client uses a forgotten id for another value. The write may be refused, but must be stored if it is acknowledged.
func TestRepeatWithAReusedIDIsNotDropped(t *testing.T) {
	longtest.Heavy(t)
	for name, isRepeated := range map[string]bool{"no fault": false, "the first owner is cut off": true} {
		runOnFiveNodes(t, name, func(t *testing.T, c *stagedCluster) {
			sentAt := time.Now()
			c.other.Want(204, "PUT", plainKey, "1", timedAttempt(sentAt, 1)...)
			c.overwrite(c.other, plainKey, "", 20, 1)
			_, context := c.read(c.forwarder, plainKey)

			hearOwners(c.forwarder)
			if isRepeated {
				c.separate(c.nodes[1:], c.owners[0])
			}
			resp, err := c.forwarder.Request("PUT", "/v1"+plainKey, "4", append(timedAttempt(sentAt, 1), "X-Cartwheel-Context", context)...)
			nodetest.Must(t, err)

			want := "3"
			if resp.Status == 204 {
				want = "4"
			}
			c.wantAfterRepair(plainKey, want)
		})
	}
}
