package clustertest

import (
	"strings"
	"testing"
	"time"

	"cartwheel/internal/data/claims"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
	"cartwheel/storage"
)

// The law: the receipt of a retry is true, even if an earlier attempt was acknowledged by fewer owners than the retry asks for.

// leaveOnOneOwner has the first owner acknowledge the write while it is cut off. The other owners get only the write's mark.
func leaveOnOneOwner(c *staged.Cluster, w staged.TimedWrite) {
	c.AwaitInSync(c.Nodes)
	c.CutApart(c.Nodes[:1], c.Nodes[1:])
	c.AwaitDown(c.Nodes[:1], c.Nodes[1:]...)
	c.AwaitDown(c.Nodes[1:], c.Nodes[0])

	w.WithQuery("r=1&w=1").Send(204, c.Owners[0], 1)
	copyMarks(c, c.Owners[0], c.Owners[1:])
}

// copyMarks lets the marks of one node overtake their writes.
func copyMarks(c *staged.Cluster, from *nodetest.Node, to []*nodetest.Node) {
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

func wantOneReplicaInReceipt(c *staged.Cluster, w staged.TimedWrite, at *nodetest.Node) {
	c.T.Helper()
	status, query := 204, ""
	if w.Method == "PUT" {
		status, query = 200, "&returnbody=true" // The read of the body reaches two owners.
	}

	receipt := at.Want(status, w.Method, "/v1"+w.Path+"?w=1"+query, w.Body, w.Headers...).Header.Get("X-Cartwheel-Receipt")
	if !strings.Contains(receipt, "replicas=1") {
		c.T.Errorf("the retry with w=1 has the receipt %q", receipt)
	}
}

func TestRetryIsNotAcknowledgedForOwnersThatLackTheWrite(t *testing.T) {
	forEachUntimedWrite(t, func(c *staged.Cluster, _ staged.Case, w staged.TimedWrite) {
		if w.Method == "DELETE" { // Without a context, the delete would need a majority.
			_, context := c.Read(c.Owners[0], w.Path)
			w.Headers = nodetest.WithHeaders(w.Headers, "X-Cartwheel-Context", context)
		}
		leaveOnOneOwner(c, w)
		written, _ := c.Read(c.Owners[0], w.Path+"?r=1")

		w.Send(503, c.Owners[1], 2)
		wantOneReplicaInReceipt(c, w, c.Owners[1])
		time.Sleep(time.Second) // The mark that this retry leaves must not promise more than the first one.
		w.Send(503, c.Other, 3)
		w.WithQuery("r=all").Send(503, c.Other, 3)

		c.Net.HealAll()
		c.AwaitUp(c.Nodes...)
		w.Send(204, c.Owners[1], 4)

		c.Owners[0].Stop()
		c.WantValues(c.Owners[2], w.Path, written)
	})
}

// After a retry has reached all owners, or a first attempt has reached a majority, a replay needs only a majority.
func TestForgottenWriteIsRecognizedWithoutOneOwner(t *testing.T) {
	for name, query := range map[string]string{"a majority": "", "one owner": "w=1"} {
		t.Run(name, func(t *testing.T) {
			forEachUntimedWrite(t, func(c *staged.Cluster, kind staged.Case, w staged.TimedWrite) {
				w.WithQuery(query).Send(204, c.Owners[0], 0)
				buryWrite(c, kind)
				c.RestartAllOwners()

				if query != "" {
					w.Send(204, c.Owners[1], 0)
					time.Sleep(time.Second) // The mark is stored in the background.
				}
				c.Owners[0].Stop()

				replayWithEachQuorum(c, w)
				c.WantValues(c.Owners[2], w.Path, kind.Want)
			})
		})
	}
}

// replayWithEachQuorum checks that a replay with w=1 does not weaken the mark for the next replay.
func replayWithEachQuorum(c *staged.Cluster, w staged.TimedWrite) {
	w.WithQuery("w=1").Send(204, c.Owners[1], 0)
	time.Sleep(time.Second)
	w.Send(204, c.Owners[2], 0)
}

// The owners cannot tell whether a hint has brought them a write that they no longer remember, so waiting would not help.
func TestForgottenWriteOfFallbackNodesHasAnUnknownOutcome(t *testing.T) {
	longtest.Heavy(t)
	for _, name := range []string{"put", "increment"} {
		staged.Run(t, name, func(_ *testing.T, c *staged.Cluster) {
			kind := staged.Cases()[name]
			w := staged.TimedWrite{Call: kind.Write, Headers: untimedIDs["an Idempotency-Key"]}

			fallbacks := c.Nodes[3:]
			c.CutApart(c.Owners, fallbacks)
			c.AwaitDown(fallbacks, c.Owners...)
			w.WithQuery("r=1&w=1").Send(204, c.Other, 1)
			time.Sleep(time.Second) // The mark is stored in the background.

			c.WantAfterRepair(w.Path, w.Body)
			kind.Before.WantSuccess(c.Other)
			buryWrite(c, kind)
			c.RestartAllOwners()

			w.Send(409, c.Owners[1], 2)
			w.WithQuery("w=1").Send(204, c.Owners[1], 3)
			c.WantValues(c.Owners[2], w.Path+"?r=all", kind.Want)
		})
	}
}

func TestRetryOfAReplacedWriteNeedsTheOwnersOfItsPW(t *testing.T) {
	longtest.Heavy(t)
	staged.Run(t, "a put with a context", func(_ *testing.T, c *staged.Cluster) {
		staged.NewCall("PUT", staged.PlainKey, "0").WantSuccess(c.Other)
		_, context := c.Read(c.Other, staged.PlainKey)
		headers := nodetest.WithHeaders(untimedIDs["an Idempotency-Key"], "X-Cartwheel-Context", context)
		w := staged.TimedWrite{Call: staged.NewCall("PUT", staged.PlainKey, "1"), Headers: headers}

		c.Owners[1].Stop()
		c.Owners[2].Stop()
		c.AwaitDown([]*nodetest.Node{c.Owners[0], c.Other, c.Forwarder}, c.Owners[1:]...)
		w.WithQuery("w=1").Send(204, c.Owners[0], 1)
		c.Overwrite(c.Owners[0], staged.PlainKey, "", 2, 1)

		w.WithQuery("pw=2").Send(503, c.Owners[0], 2)
		w.WithQuery("pw=quorum").Send(503, c.Owners[0], 3)
		w.WithQuery("pw=1").Send(503, c.Owners[0], 4)
		w.WithQuery("w=1&pw=1").Send(204, c.Owners[0], 5)
	})
}
