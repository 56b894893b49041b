package clustertest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
)

// The law: a retry with a timed id is recognized, or is applied because it is certainly new, or is refused.

// forEachTimedWrite runs the test for each kind of write, with and without a context, once its key has a value.
func forEachTimedWrite(t *testing.T, test func(c *staged.Cluster, kind staged.Case, w staged.TimedWrite)) {
	longtest.Heavy(t)
	for name, kind := range longtest.SampleByName(t, staged.Cases(), "put", "increment") {
		for _, withContext := range []bool{false, true} {
			if withContext && kind.Write.Method == "POST" {
				continue
			}

			staged.Run(t, fmt.Sprintf("%s, context %v", name, withContext), func(_ *testing.T, c *staged.Cluster) {
				kind.Before.WantSuccess(c.Other)
				time.Sleep(5 * time.Second)
				test(c, kind, c.NewTimedWrite(kind.Write, withContext, 0))
			})
		}
	}
}

func TestTimedRetryOnABusyKeyIsRecognizedOrRefused(t *testing.T) {
	forEachTimedWrite(t, func(c *staged.Cluster, kind staged.Case, w staged.TimedWrite) {
		w.Send(204, c.Other, 1)
		kind.Later(c, c.Owners[0])
		for attempt, at := range []*nodetest.Node{c.Owners[1], c.Forwarder} {
			w.Send(204, at, 2*attempt)
		}

		c.RestartAllOwners()
		for attempt, at := range []*nodetest.Node{c.Owners[1], c.Forwarder} {
			w.Send(409, at, 2*attempt)
		}
		c.WantValues(c.Owners[2], w.Path+"?r=all", kind.Want)
	})
}

func TestTimedRetryOfALostAttemptIsAppliedAfterARestart(t *testing.T) {
	forEachTimedWrite(t, func(c *staged.Cluster, kind staged.Case, w staged.TimedWrite) {
		c.RestartAllOwners()

		w.Send(204, c.Forwarder, 2)
		c.WantValues(c.Owners[2], w.Path+"?r=all", kind.Shown)
	})
}

func TestTimedRetryOfALostAttemptIsAppliedToABusyKey(t *testing.T) {
	longtest.Heavy(t)
	staged.Run(t, "while one owner is down", func(_ *testing.T, c *staged.Cluster) {
		increment := c.NewTimedWrite(staged.NewCall("POST", staged.CounterKey, "1000"), false, 0)
		put := c.NewTimedWrite(staged.NewCall("PUT", staged.PlainKey, "1"), false, 0)
		c.Owners[0].StopAbruptly()
		staged.SendBurst(c.Owners[1], staged.NewCall("POST", staged.CounterKey, "1"))
		c.Overwrite(c.Owners[1], staged.PlainKey, "", 20, 1)

		increment.Send(204, c.Forwarder, 2)
		put.Send(204, c.Forwarder, 2)
		c.WantValues(c.Other, staged.CounterKey, "1300")
		c.WantValues(c.Other, staged.PlainKey, "1")
	})
}

func TestTimedRetryNeedsAMajorityOfTheOwners(t *testing.T) {
	longtest.Heavy(t)
	staged.Run(t, "on the small side", func(_ *testing.T, c *staged.Cluster) {
		w := c.NewTimedWrite(staged.NewCall("POST", staged.CounterKey, "1"), false, 0)
		c.CutApart([]*nodetest.Node{c.Owners[0], c.Other}, []*nodetest.Node{c.Owners[1], c.Owners[2], c.Forwarder})

		w.Send(503, c.Owners[0], 2)
		w.Send(503, c.Other, 2)
		c.WantAfterRepair(staged.CounterKey, "")
	})
}

func TestFirstAttemptIsNotRefusedForItsClock(t *testing.T) {
	longtest.Heavy(t)
	staged.Run(t, "after a restart", func(_ *testing.T, c *staged.Cluster) {
		staged.SendBurst(c.Owners[0], staged.NewCall("POST", staged.CounterKey, "1"))
		c.RestartAllOwners()

		for _, clockError := range []time.Duration{-48 * time.Hour, -time.Minute, time.Hour} {
			c.NewTimedWrite(staged.NewCall("POST", staged.CounterKey, "1000"), false, clockError).Send(204, c.Forwarder, 1)
		}
		c.WantValues(c.Other, staged.CounterKey, "3300")
	})
}

func TestTimedRetryDoesNotBringBackAReapedKey(t *testing.T) {
	longtest.Heavy(t)
	staged.Run(t, "an increment", func(_ *testing.T, c *staged.Cluster) {
		w := c.NewTimedWrite(staged.NewCall("POST", staged.CounterKey, "1"), false, 0)
		w.Send(204, c.Other, 1)
		staged.NewCall("DELETE", strings.Replace(staged.CounterKey, "datatypes", "keys", 1), "").WantSuccess(c.Other)

		records := c.Owners[0].Store.Stats().Drops
		time.Sleep(5 * time.Minute)
		c.Await("the reaping", func() bool { return c.Owners[0].Store.Stats().Drops > records })

		w.Send(409, c.Forwarder, 0)
		c.WantValues(c.Other, staged.CounterKey, "")

		// The partition is the same, but this bucket has lost no record.
		w.Call = staged.NewCall("PUT", busyKey, "1")
		w.Send(204, c.Forwarder, 2)
	})
}

func TestRetryIsNotBlamedForTheConditionThatItsFirstAttemptHasBroken(t *testing.T) {
	longtest.Heavy(t)
	staged.Run(t, "If-None-Match", func(_ *testing.T, c *staged.Cluster) {
		sentAt := time.Now()
		create := func(status, attempt int) {
			c.Other.Want(status, "PUT", staged.PlainKey, "1", append(staged.TimedAttempt(sentAt, attempt), "If-None-Match", "*")...)
		}

		create(204, 1)
		c.Overwrite(c.Owners[0], staged.PlainKey, "", 20, 1)
		create(204, 2)

		c.RestartAllOwners()
		create(409, 3)
		c.WantValues(c.Other, staged.PlainKey, "3")
	})
}

func TestTimedRetryWithOneReplicaIsNotAppliedAgain(t *testing.T) {
	longtest.Heavy(t)
	staged.Run(t, "an increment", func(_ *testing.T, c *staged.Cluster) {
		w := c.NewTimedWrite(staged.NewCall("POST", staged.CounterKey+staged.Alone, "1000"), false, 0)
		w.Send(204, c.Other, 1)
		staged.SendBurst(c.Owners[0], staged.NewCall("POST", staged.CounterKey, "1"))
		c.RestartAllOwners()
		w.Send(409, c.Forwarder, 2)

		c.CutApart(c.Nodes[:1], c.Nodes[1:])
		time.Sleep(10 * time.Second) // The first owner finds the others down.
		w.Send(409, c.Owners[0], 3)
		c.WantAfterRepair(staged.CounterKey, "1300")
	})
}
