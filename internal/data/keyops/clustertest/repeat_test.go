package clustertest

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
)

// repeatBesideIsolatedOwner leaves the first attempt of a write with the first owner alone, and waits for the repeat.
func repeatBesideIsolatedOwner(c *staged.Cluster, write staged.Call) {
	status := forwardDuring(c, func() {
		c.Separate(c.Nodes[1:4], c.Owners[0])
		c.Net.Cut(c.Owners[0].Host(), c.Forwarder.Host())
	}, write)
	c.Separate(c.Owners[:1], c.Forwarder)

	if got := status(); got != 204 {
		c.T.Fatalf("the repeat got status %d", got)
	}
}

// No client retries anything.
func TestIsolatedCopyOfAnUpdateHasNoEffect(t *testing.T) {
	longtest.Heavy(t)
	addTea := staged.NewCall("POST", staged.SetKey, `{"add":"tea"}`)
	cases := map[string]bool{"a quiet set": false, "a busy set": true}
	for name, isBusy := range longtest.SampleByName(t, cases, "a busy set") {
		staged.Run(t, name, func(_ *testing.T, c *staged.Cluster) {
			addTea.WantSuccess(c.Other)
			repeatBesideIsolatedOwner(c, staged.NewCall("POST", staged.SetKey, `{"add":"milk"}`))

			staged.NewCall("POST", staged.SetKey, `{"remove":"milk"}`).WantSuccess(c.Owners[1])
			if isBusy {
				staged.SendBurst(c.Owners[1], addTea)
			}
			c.WantAfterRepair(staged.SetKey, `["tea"]`)
		})
	}

	for name, want := range map[string]string{"a counter that is busy on one side": "1301", "a counter that is busy on both sides": "1601"} {
		staged.Run(t, name, func(_ *testing.T, c *staged.Cluster) {
			addOne := staged.NewCall("POST", staged.CounterKey, "1")
			addOne.WantSuccess(c.Other)
			repeatBesideIsolatedOwner(c, staged.NewCall("POST", staged.CounterKey, "1000"))
			c.CutApart(c.Nodes[:1], c.Nodes[1:])
			time.Sleep(20 * time.Second) // Broken connections discard the data that the cuts have held back.

			staged.SendBurst(c.Owners[1], addOne)
			if want == "1601" {
				staged.SendBurst(c.Owners[0], staged.NewCall("POST", staged.CounterKey+"?w=1&dw=1", "1"))
			}
			c.WantAfterRepair(staged.CounterKey, want)
		})
	}
}

func TestRemoveTakesBothCopiesOfAnAdd(t *testing.T) {
	longtest.Heavy(t)
	staged.Run(t, "a set", func(_ *testing.T, c *staged.Cluster) {
		c.CutApart(c.Nodes[:1], c.Nodes[1:])
		staged.NewCall("POST", staged.SetKey+staged.Alone, `{"add":"milk"}`).WantSuccess(c.Owners[0])
		sentAt := time.Now()
		c.Owners[0].Want(204, "POST", staged.SetKey+staged.Alone, `{"add":"tea"}`, staged.TimedAttempt(sentAt, 1)...)

		c.Other.Want(204, "POST", staged.SetKey+"?pw=2", `{"add":"tea"}`, staged.TimedAttempt(sentAt, 2)...)
		staged.RemoveTea(c.Other, "?pr=2").WantSuccess(c.Other)
		c.WantAfterRepair(staged.SetKey, `["milk"]`)
	})
}

func TestUnnumberedAttemptsDisplaceNoRepeat(t *testing.T) {
	longtest.Heavy(t)
	staged.Run(t, "100 later writes", func(_ *testing.T, c *staged.Cluster) {
		repeatBesideIsolatedOwner(c, staged.NewCall("PUT", staged.PlainKey, "1"))
		for i := range 100 {
			c.Owners[1].Want(204, "PUT", "/v1"+staged.PlainKey, "3", staged.NumberedAttempt(1000+i, 0)[:4]...)
		}
		c.WantAfterRepair(staged.PlainKey, "3")
	})
}

// A client uses a forgotten id for another value. The write may be refused, but must be stored if it is acknowledged.
func TestRepeatWithAReusedIDIsNotDropped(t *testing.T) {
	longtest.Heavy(t)
	for name, isRepeated := range map[string]bool{"no fault": false, "the first owner is cut off": true} {
		staged.Run(t, name, func(t *testing.T, c *staged.Cluster) {
			sentAt := time.Now()
			c.Other.Want(204, "PUT", staged.PlainKey, "1", staged.TimedAttempt(sentAt, 1)...)
			c.Overwrite(c.Other, staged.PlainKey, "", 20, 1)
			_, context := c.Read(c.Forwarder, staged.PlainKey)

			hearOwners(c.Forwarder)
			if isRepeated {
				c.Separate(c.Nodes[1:], c.Owners[0])
			}
			resp, err := c.Forwarder.Request("PUT", "/v1"+staged.PlainKey, "4", append(staged.TimedAttempt(sentAt, 1), "X-Cartwheel-Context", context)...)
			nodetest.Must(t, err)

			want := "3"
			if resp.Status == 204 {
				want = "4"
			}
			c.WantAfterRepair(staged.PlainKey, want)
		})
	}
}
