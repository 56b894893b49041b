package clustertest

import (
	"strings"
	"testing"
	"time"

	"cartwheel/internal/data/claims"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/storage"
)

// The law: the receipt of a retry is true, even if an earlier attempt was acknowledged by fewer owners than the retry asks for.

func (w timedWrite) withQuery(query string) timedWrite {
	w.path += query
	return w
}

// leaveOnOneOwner has the first owner acknowledge the write while it is cut off. The other owners get only the write's mark.
func (c *stagedCluster) leaveOnOneOwner(w timedWrite) {
	c.AwaitInSync(c.nodes)
	c.CutApart(c.nodes[:1], c.nodes[1:])
	c.AwaitDown(c.nodes[:1], c.nodes[1:]...)
	c.AwaitDown(c.nodes[1:], c.nodes[0])

	w.withQuery("?r=1&w=1").send(204, c.owners[0], 1)
	c.copyMarks(c.owners[0], c.owners[1:])
}

// copyMarks lets the marks of one node overtake their writes.
func (c *stagedCluster) copyMarks(from *nodetest.Node, to []*nodetest.Node) {
	time.Sleep(time.Second) // The mark is stored in the background.

	for name, mark := range nodetest.MergedObjects(from) {
		if !claims.IsClaim(name) {
			continue
		}
		key := storage.Key{Partition: from.View().Ring.Partition(name), Name: name}
		for _, owner := range to {
			done := make(chan error, 1)
			owner.Store.Merge(storage.Merge{Key: key, Object: mark, Done: func(err error) { done <- err }})
			nodetest.Must(c.T, <-done)
		}
	}
}

func (c *stagedCluster) wantOneReplicaInReceipt(w timedWrite, at *nodetest.Node) {
	c.T.Helper()
	status, query := 204, ""
	if w.method == "PUT" {
		status, query = 200, "&returnbody=true" // The read of the body reaches two owners.
	}

	receipt := at.Want(status, w.method, "/v1"+w.path+"?w=1"+query, w.body, w.headers...).Header.Get("X-Cartwheel-Receipt")
	if !strings.Contains(receipt, "replicas=1") {
		c.T.Errorf("the retry with w=1 has the receipt %q", receipt)
	}
}

func TestRetryIsNotAcknowledgedForOwnersThatLackTheWrite(t *testing.T) {
	forEachUntimedWrite(t, func(c *stagedCluster, _ sentOnceCase, w timedWrite) {
		if w.method == "DELETE" { // Without a context, the delete would need a majority.
			_, context := c.read(c.owners[0], w.path)
			w.headers = nodetest.WithHeaders(w.headers, "X-Cartwheel-Context", context)
		}
		c.leaveOnOneOwner(w)
		written, _ := c.read(c.owners[0], w.path+"?r=1")

		w.send(503, c.owners[1], 2)
		c.wantOneReplicaInReceipt(w, c.owners[1])
		time.Sleep(time.Second) // The mark that this retry leaves must not promise more than the first one.
		w.send(503, c.other, 3)
		w.withQuery("?r=all").send(503, c.other, 3)

		c.Net.HealAll()
		c.AwaitUp(c.nodes...)
		w.send(204, c.owners[1], 4)

		c.owners[0].Stop()
		c.wantValues(c.owners[2], w.path, written)
	})
}

// After a retry has reached all owners, or a first attempt has reached a majority, a replay needs only a majority.
func TestForgottenWriteIsRecognizedWithoutOneOwner(t *testing.T) {
	for name, query := range map[string]string{"a majority": "", "one owner": "?w=1"} {
		t.Run(name, func(t *testing.T) {
			forEachUntimedWrite(t, func(c *stagedCluster, kind sentOnceCase, w timedWrite) {
				w.withQuery(query).send(204, c.owners[0], 0)
				c.buryWrite(kind)
				c.restartAllOwners()

				if query != "" {
					w.send(204, c.owners[1], 0)
					time.Sleep(time.Second) // The mark is stored in the background.
				}
				c.owners[0].Stop()

				c.replayWithEachQuorum(w)
				c.wantValues(c.owners[2], w.path, kind.want)
			})
		})
	}
}

// replayWithEachQuorum checks that a replay with w=1 does not weaken the mark for the next replay.
func (c *stagedCluster) replayWithEachQuorum(w timedWrite) {
	w.withQuery("?w=1").send(204, c.owners[1], 0)
	time.Sleep(time.Second)
	w.send(204, c.owners[2], 0)
}

// The owners cannot tell whether a hint has brought them a write that they no longer remember, so waiting would not help.
func TestForgottenWriteOfFallbackNodesHasAnUnknownOutcome(t *testing.T) {
	longtest.Heavy(t)
	for _, name := range []string{"put", "increment"} {
		runOnFiveNodes(t, name, func(_ *testing.T, c *stagedCluster) {
			kind := sentOnceCases()[name]
			w := timedWrite{kind.write, untimedIDs["an Idempotency-Key"]}

			fallbacks := c.nodes[3:]
			c.CutApart(c.owners, fallbacks)
			c.AwaitDown(fallbacks, c.owners...)
			w.withQuery("?r=1&w=1").send(204, c.other, 1)
			time.Sleep(time.Second) // The mark is stored in the background.

			c.wantAfterRepair(w.path, w.body)
			kind.before.wantSuccess(c.other)
			c.buryWrite(kind)
			c.restartAllOwners()

			w.send(409, c.owners[1], 2)
			w.withQuery("?w=1").send(204, c.owners[1], 3)
			c.wantValues(c.owners[2], w.path+"?r=all", kind.want)
		})
	}
}

func TestRetryOfAReplacedWriteNeedsTheOwnersOfItsPW(t *testing.T) {
	longtest.Heavy(t)
	runOnFiveNodes(t, "a put with a context", func(_ *testing.T, c *stagedCluster) {
		call{"PUT", plainKey, "0"}.wantSuccess(c.other)
		_, context := c.read(c.other, plainKey)
		headers := nodetest.WithHeaders(untimedIDs["an Idempotency-Key"], "X-Cartwheel-Context", context)
		w := timedWrite{call{"PUT", plainKey, "1"}, headers}

		c.owners[1].Stop()
		c.owners[2].Stop()
		c.AwaitDown([]*nodetest.Node{c.owners[0], c.other, c.forwarder}, c.owners[1:]...)
		w.withQuery("?w=1").send(204, c.owners[0], 1)
		c.overwrite(c.owners[0], plainKey, "", 2, 1)

		w.withQuery("?pw=2").send(503, c.owners[0], 2)
		w.withQuery("?pw=quorum").send(503, c.owners[0], 3)
		w.withQuery("?pw=1").send(204, c.owners[0], 4)
	})
}
