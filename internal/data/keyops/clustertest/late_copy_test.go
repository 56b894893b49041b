package clustertest

import (
	"fmt"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

const busyKey = "/buckets/busy/keys/k"

// isolateFirstAttempt cuts off the first owner with the only copy of a put of the value 1, whose retry
// succeeds at the second owner. attempt numbers the retry, and is 0 for a retry without a number.
func (c *stagedCluster) isolateFirstAttempt(attempt int) {
	first := c.owners[0]
	call{"PUT", busyKey + "?w=all", "0"}.wantSuccess(first)
	_, context := c.read(first, busyKey)
	sentAt := time.Now()
	headers := func(number int) []string {
		return append(timedAttempt(sentAt, number), "X-Cartwheel-Context", context)
	}

	c.separate(c.nodes[1:], first)
	first.Want(503, "PUT", "/v1"+busyKey+"?w=2&timeout=500", "1", headers(1)...)
	c.wantValues(first, busyKey+"?r=1", "1")

	time.Sleep(15 * time.Second) // With two replicas, the retry must know that it cannot have a majority.
	c.owners[1].Want(204, "PUT", "/v1"+busyKey, "1", headers(attempt)...)
}

// The law: after a partition, not even the first read shows a retried write that has been replaced.
func TestReplacedRetryDoesNotReturn(t *testing.T) {
	longtest.Heavy(t)
	cases := map[string]struct {
		props     string
		attempt   int
		reader    int
		isDeleted bool
	}{
		"no number":                  {props: `{}`, reader: 0},
		"numbered attempts":          {props: `{}`, attempt: 2, reader: 1},
		"a delete":                   {props: `{}`, reader: 4, isDeleted: true},
		"two replicas":               {props: `{"n_val":2,"r":2,"w":1,"dw":1}`, reader: 0},
		"five replicas and a delete": {props: `{"n_val":5,"r":2,"w":4}`, attempt: 2, reader: 0, isDeleted: true},
	}
	for name, test := range longtest.SampleByName(t, cases, "no number", "five replicas and a delete") {
		runOnFiveNodes(t, name, func(_ *testing.T, c *stagedCluster) {
			c.other.SetProps(204, "busy", test.props)
			c.AwaitMetadata(c.nodes)
			c.AwaitSettled(c.nodes...)
			time.Sleep(15 * time.Second) // The new owners finish their repair.

			c.isolateFirstAttempt(test.attempt)
			c.overwrite(c.owners[1], busyKey, "", 70, test.attempt)
			want := "3"
			if test.isDeleted {
				call{"DELETE", busyKey, ""}.wantSuccess(c.owners[1])
				want = ""
			}

			time.Sleep(20 * time.Second) // Broken connections discard the data that the cuts have held back.
			c.Net.HealAll()
			c.wantFirstRead(c.nodes[test.reader], want)

			c.wantAfterRepair(busyKey, want)
			c.wantValues(c.owners[0], busyKey+"?r=1", want)
		})
	}
}

// wantFirstRead checks the first read that reaches the first owner and another one.
func (c *stagedCluster) wantFirstRead(m *nodetest.Node, want string) {
	c.Await("a read of another key to reach all owners", func() bool {
		resp, err := m.Request("GET", "/v1"+busyKey+"-other?pr=all", "")
		return err == nil && resp.Status != 503
	})
	c.wantValues(m, busyKey+"?pr=all", want)
}

// An isolated copy that no write has replaced looks like a late copy to the read, and must stay.
func TestIsolatedWriteStaysOnABusyKey(t *testing.T) {
	longtest.Heavy(t)
	runOnFiveNodes(t, "w=1", func(_ *testing.T, c *stagedCluster) {
		call{"PUT", plainKey + "?w=all", "0"}.wantSuccess(c.other)
		c.separate(c.nodes[1:], c.owners[0])
		c.owners[0].Want(204, "PUT", plainKey+"?w=1&dw=1", "1", firstAttempt(1)...)

		time.Sleep(time.Second)
		c.overwrite(c.owners[1], plainKey, "", 70, 2)
		c.wantAfterRepair(plainKey, "1,3")
	})
}

// restartOwners restarts the owners with these indices, which empties their memory of recent writes.
func (c *stagedCluster) restartOwners(indices ...int) {
	for _, i := range indices {
		c.nodes[i].Stop()
		c.Restart(c.nodes, i)
	}
}

func TestLastWriteWinsRetryAsksTheOtherOwners(t *testing.T) {
	longtest.Heavy(t)
	for _, at := range []int{0, 4} {
		runOnFiveNodes(t, fmt.Sprint("at node ", at), func(_ *testing.T, c *stagedCluster) {
			c.other.Want(204, "PUT", lwwKey+"?w=all", "1", numberedAttempt(1, 1)...)
			c.overwrite(c.other, lwwKey, "&w=all", 20, 1)

			c.restartOwners(0, 1)
			c.AwaitUp(c.nodes...)
			c.AwaitSettled(c.nodes...)

			c.nodes[at].Want(204, "PUT", lwwKey, "1", numberedAttempt(1, 2)...)
			c.wantValues(c.other, lwwKey+"?r=all", "3")
		})
	}
}
