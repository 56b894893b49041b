package clustertest

import (
	"fmt"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
)

const busyKey = "/buckets/busy/keys/k"

// isolateFirstAttempt cuts off the first owner with the only copy of a put of the value 1, whose retry
// succeeds at the second owner. attempt numbers the retry, and is 0 for a retry without a number.
func isolateFirstAttempt(c *staged.Cluster, attempt int) {
	first := c.Owners[0]
	staged.NewCall("PUT", busyKey+"?w=all", "0").WantSuccess(first)
	_, context := c.Read(first, busyKey)
	sentAt := time.Now()
	headers := func(number int) []string {
		return append(staged.TimedAttempt(sentAt, number), "X-Cartwheel-Context", context)
	}

	c.Separate(c.Nodes[1:], first)
	first.Want(503, "PUT", "/v1"+busyKey+"?w=2&timeout=500", "1", headers(1)...)
	c.WantValues(first, busyKey+"?r=1", "1")

	time.Sleep(15 * time.Second) // With two replicas, the retry must know that it cannot have a majority.
	c.Owners[1].Want(204, "PUT", "/v1"+busyKey, "1", headers(attempt)...)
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
		staged.Run(t, name, func(_ *testing.T, c *staged.Cluster) {
			c.Other.SetProps(204, "busy", test.props)
			c.AwaitMetadata(c.Nodes)
			c.AwaitSettled(c.Nodes...)
			time.Sleep(15 * time.Second) // The new owners finish their repair.

			isolateFirstAttempt(c, test.attempt)
			c.Overwrite(c.Owners[1], busyKey, "", 70, test.attempt)
			want := "3"
			if test.isDeleted {
				staged.NewCall("DELETE", busyKey, "").WantSuccess(c.Owners[1])
				want = ""
			}

			time.Sleep(20 * time.Second) // Broken connections discard the data that the cuts have held back.
			c.Net.HealAll()
			wantFirstRead(c, c.Nodes[test.reader], want)

			c.WantAfterRepair(busyKey, want)
			c.WantValues(c.Owners[0], busyKey+"?r=1", want)
		})
	}
}

// wantFirstRead checks the first read that reaches the first owner and another one.
func wantFirstRead(c *staged.Cluster, m *nodetest.Node, want string) {
	c.Await("a read of another key to reach all owners", func() bool {
		resp, err := m.Request("GET", "/v1"+busyKey+"-other?pr=all", "")
		return err == nil && resp.Status != 503
	})
	c.WantValues(m, busyKey+"?pr=all", want)
}

// An isolated copy that no write has replaced looks like a late copy to the read, and must stay.
func TestIsolatedWriteStaysOnABusyKey(t *testing.T) {
	longtest.Heavy(t)
	staged.Run(t, "w=1", func(_ *testing.T, c *staged.Cluster) {
		staged.NewCall("PUT", staged.PlainKey+"?w=all", "0").WantSuccess(c.Other)
		c.Separate(c.Nodes[1:], c.Owners[0])
		c.Owners[0].Want(204, "PUT", staged.PlainKey+"?w=1&dw=1", "1", staged.FirstAttempt(1)...)

		time.Sleep(time.Second)
		c.Overwrite(c.Owners[1], staged.PlainKey, "", 70, 2)
		c.WantAfterRepair(staged.PlainKey, "1,3")
	})
}

func TestLastWriteWinsRetryAsksTheOtherOwners(t *testing.T) {
	longtest.Heavy(t)
	for _, at := range []int{0, 4} {
		staged.Run(t, fmt.Sprint("at node ", at), func(_ *testing.T, c *staged.Cluster) {
			c.Other.Want(204, "PUT", staged.LWWKey+"?w=all", "1", staged.NumberedAttempt(1, 1)...)
			c.Overwrite(c.Other, staged.LWWKey, "&w=all", 20, 1)

			c.RestartOwners(0, 1)
			c.AwaitUp(c.Nodes...)
			c.AwaitSettled(c.Nodes...)

			c.Nodes[at].Want(204, "PUT", staged.LWWKey, "1", staged.NumberedAttempt(1, 2)...)
			c.WantValues(c.Other, staged.LWWKey+"?r=all", "3")
		})
	}
}
