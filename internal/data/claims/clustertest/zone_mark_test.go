package clustertest

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
	"cartwheel/node"
)

// The law: a local retry succeeds only if a majority of the owners in its own zone have the write.

// forEachLocalWrite runs the test in two zones of three owners each. The cluster's owners are those of the first zone.
func forEachLocalWrite(t *testing.T, test func(c *staged.Cluster, kind staged.Case, w staged.TimedWrite)) {
	longtest.Heavy(t)
	for name, kind := range longtest.SampleByName(t, staged.Cases(), "put") {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(_ *testing.T, env *nodetest.Env) {
				nodes := env.StartDataCentres([]string{"a", "b"}, func(cfg *node.Config) { cfg.NPerZone = 3 })
				nodes[0].SetProps(204, "lww", `{"allow_mult":false}`)
				kind.Before.WantSuccess(nodes[0])
				env.AwaitMetadata(nodes)
				env.AwaitInSync(nodes)
				nodetest.PauseRepair(nodes, true)

				c := &staged.Cluster{Env: env, Nodes: nodes, Owners: nodes[:3]}
				test(c, kind, staged.TimedWrite{Call: kind.Write, Headers: untimedIDs["an Idempotency-Key"]})
			})
		})
	}
}

func separateZones(c *staged.Cluster) {
	near, far := c.Nodes[:3], c.Nodes[3:]
	c.CutApart(near, far)
	c.AwaitDown(near, far...)
	c.AwaitDown(far, near...)
}

func TestLocalRetryIsNotAcknowledgedForAZoneThatLacksTheWrite(t *testing.T) {
	forEachLocalWrite(t, func(c *staged.Cluster, kind staged.Case, w staged.TimedWrite) {
		far := c.Nodes[3:]
		separateZones(c)
		w.Send(204, c.Owners[0], 1)
		copyMarks(c, c.Owners[0], far)

		w.Send(503, far[0], 2)
		w.WithQuery("w=1").Send(503, far[0], 2)

		c.Net.HealAll()
		c.AwaitUp(c.Nodes...)
		w.Send(204, far[1], 3)

		separateZones(c)
		far[1].Stop()
		c.WantValues(far[2], w.Path, kind.Shown)
	})
}

func TestForgottenLocalWriteIsRecognizedWithoutTheOtherZone(t *testing.T) {
	forEachLocalWrite(t, func(c *staged.Cluster, kind staged.Case, w staged.TimedWrite) {
		w.Send(204, c.Owners[0], 0)
		buryWrite(c, kind)
		c.RestartAllOwners()

		w.Send(204, c.Nodes[3], 0) // This replay must not erase the mark of the first zone.
		time.Sleep(time.Second)
		separateZones(c)
		c.Owners[0].Stop()

		for _, at := range c.Owners[1:] {
			w.Send(204, at, 0)
			time.Sleep(time.Second) // The next replay finds the mark that this one stores in the background.
		}
		c.WantValues(c.Owners[2], w.Path, kind.Want)
	})
}

// Only the owners' memory has the id, so the replay finds its write before it has read the mark.
func TestRememberedLocalWriteIsRecognizedWithoutTheOtherZone(t *testing.T) {
	forEachLocalWrite(t, func(c *staged.Cluster, kind staged.Case, w staged.TimedWrite) {
		w.Send(204, c.Owners[0], 0)
		buryWrite(c, kind)
		separateZones(c)

		for _, attempt := range []int{0, 2} {
			w.Send(204, c.Owners[1], attempt)
		}
		c.WantValues(c.Owners[2], w.Path, kind.Want)
	})
}

func TestLocalRetryOfAReplacedWriteWaitsForItsPW(t *testing.T) {
	forEachLocalWrite(t, func(c *staged.Cluster, kind staged.Case, w staged.TimedWrite) {
		w = w.WithQuery("r=local_quorum&w=local_quorum&pw=3")
		if w.Method == "PUT" { // Without a context, the retry would read all zones.
			_, context := c.Read(c.Owners[0], kind.Write.Path)
			w.Headers = nodetest.WithHeaders(w.Headers, "X-Cartwheel-Context", context)
		}
		w.Send(204, c.Owners[0], 1)
		buryWrite(c, kind)

		w.Send(204, c.Owners[1], 2)

		c.Owners[0].Stop()
		w.Send(503, c.Owners[1], 3)
	})
}
