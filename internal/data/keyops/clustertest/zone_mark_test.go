package clustertest

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// The law: a local retry succeeds only if a majority of the owners in its own zone have the write.

// forEachLocalWrite runs the test in two zones of three owners each. The cluster's owners are those of the first zone.
func forEachLocalWrite(t *testing.T, test func(c *stagedCluster, kind sentOnceCase, w timedWrite)) {
	longtest.Heavy(t)
	for name, kind := range longtest.SampleByName(t, sentOnceCases(), "put") {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(_ *testing.T, env *nodetest.Env) {
				nodes := env.StartDataCentres([]string{"a", "b"}, func(cfg *node.Config) { cfg.NPerZone = 3 })
				nodes[0].SetProps(204, "lww", `{"allow_mult":false}`)
				kind.before.wantSuccess(nodes[0])
				env.AwaitMetadata(nodes)
				env.AwaitInSync(nodes)
				nodetest.PauseRepair(nodes, true)

				c := &stagedCluster{Env: env, nodes: nodes, owners: nodes[:3]}
				test(c, kind, timedWrite{kind.write, untimedIDs["an Idempotency-Key"]})
			})
		})
	}
}

func (c *stagedCluster) separateZones() {
	near, far := c.nodes[:3], c.nodes[3:]
	c.CutApart(near, far)
	c.AwaitDown(near, far...)
	c.AwaitDown(far, near...)
}

func TestLocalRetryIsNotAcknowledgedForAZoneThatLacksTheWrite(t *testing.T) {
	forEachLocalWrite(t, func(c *stagedCluster, kind sentOnceCase, w timedWrite) {
		far := c.nodes[3:]
		c.separateZones()
		w.send(204, c.owners[0], 1)
		c.copyMarks(c.owners[0], far)

		w.send(503, far[0], 2)
		w.withQuery("?w=1").send(503, far[0], 2)

		c.Net.HealAll()
		c.AwaitUp(c.nodes...)
		w.send(204, far[1], 3)

		c.separateZones()
		far[1].Stop()
		c.wantValues(far[2], w.path, kind.shown)
	})
}

func TestForgottenLocalWriteIsRecognizedWithoutTheOtherZone(t *testing.T) {
	forEachLocalWrite(t, func(c *stagedCluster, kind sentOnceCase, w timedWrite) {
		w.send(204, c.owners[0], 0)
		c.buryWrite(kind)
		c.restartAllOwners()

		w.send(204, c.nodes[3], 0) // This replay must not erase the mark of the first zone.
		time.Sleep(time.Second)
		c.separateZones()
		c.owners[0].Stop()

		for _, at := range c.owners[1:] {
			w.send(204, at, 0)
			time.Sleep(time.Second) // The next replay finds the mark that this one stores in the background.
		}
		c.wantValues(c.owners[2], w.path, kind.want)
	})
}

// Only the owners' memory has the id, so the replay finds its write before it has read the mark.
func TestRememberedLocalWriteIsRecognizedWithoutTheOtherZone(t *testing.T) {
	forEachLocalWrite(t, func(c *stagedCluster, kind sentOnceCase, w timedWrite) {
		w.send(204, c.owners[0], 0)
		c.buryWrite(kind)
		c.separateZones()

		for _, attempt := range []int{0, 2} {
			w.send(204, c.owners[1], attempt)
		}
		c.wantValues(c.owners[2], w.path, kind.want)
	})
}

func TestLocalRetryOfAReplacedWriteWaitsForItsPW(t *testing.T) {
	forEachLocalWrite(t, func(c *stagedCluster, kind sentOnceCase, w timedWrite) {
		w = w.withQuery("?r=local_quorum&w=local_quorum&pw=3")
		if w.method == "PUT" { // Without a context, the retry would read all zones.
			_, context := c.read(c.owners[0], kind.write.path)
			w.headers = nodetest.WithHeaders(w.headers, "X-Cartwheel-Context", context)
		}
		w.send(204, c.owners[0], 1)
		c.buryWrite(kind)

		w.send(204, c.owners[1], 2)

		c.owners[0].Stop()
		w.send(503, c.owners[1], 3)
	})
}
