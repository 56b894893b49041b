package clustertest

import (
	"fmt"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
)

// Each of these tests stages one exception from docs/develop/retries.md, and most also stage a similar case that is
// safe. If an exception no longer occurs, remove its row from that page.

func TestRetryWithoutAnIDIsASecondWrite(t *testing.T) {
	longtest.Heavy(t)
	runOnFiveNodes(t, "a put and an increment", func(_ *testing.T, c *stagedCluster) {
		call{"PUT", plainKey, "1"}.wantSuccess(c.forwarder)
		call{"PUT", plainKey, "2"}.wantSuccess(c.other)
		call{"PUT", plainKey, "1"}.wantSuccess(c.forwarder)
		c.wantValues(c.other, plainKey, "1")

		call{"POST", counterKey, "5"}.wantSuccess(c.forwarder)
		call{"POST", counterKey, "5"}.wantSuccess(c.forwarder)
		c.wantValues(c.other, counterKey, "10")
	})
}

func TestForwardedWriteOutlivesItsClientByOneLease(t *testing.T) {
	longtest.Heavy(t)
	cases := map[string]struct {
		header string
		delay  time.Duration
		want   string
	}{
		"within the lease":  {"", 0, "1"},
		"after the lease":   {"", time.Second, "2"},
		"with a request id": {fmt.Sprintf("X-Cartwheel-Request-Id: %032x\r\n", 1), 0, "2"},
	}
	for name, test := range longtest.SampleByName(t, cases, "after the lease") {
		runOnFiveNodes(t, name, func(t *testing.T, c *stagedCluster) {
			conn := connect(c.forwarder)
			hearOwners(c.forwarder)
			c.Net.Cut(c.forwarder.Host(), c.owners[0].Host())

			_, err := fmt.Fprintf(conn, "PUT %s HTTP/1.1\r\nHost: localhost\r\n%sContent-Type: application/json\r\nContent-Length: 1\r\n\r\n1",
				lwwKey, test.header)
			nodetest.Must(t, err)
			time.Sleep(300 * time.Millisecond)
			nodetest.Must(t, conn.Close())

			c.other.Want(204, "PUT", lwwKey, "1", numberedAttempt(1, 2)...)
			call{"PUT", lwwKey, "2"}.wantSuccess(c.other)

			time.Sleep(test.delay)
			c.Net.HealAll()
			c.wantAfterRepair(lwwKey, test.want)
		})
	}
}

// The first owner is isolated with the only copy of the first attempt. The repeat is replaced on the other side. The key
// forgets the repeat after 64 retries, and an owner forgets it in a restart.
func TestIsolatedCopyReturnsOnceAllOwnersForget(t *testing.T) {
	longtest.Heavy(t)
	cases := map[string]struct {
		path            string
		writes, attempt int
		restarted       []int
		want            string
	}{
		"100 first attempts":             {plainKey, 100, 1, []int{1, 2}, "3"},
		"63 retries":                     {plainKey, 63, 2, []int{1, 2}, "3"},
		"64 retries":                     {plainKey, 64, 2, []int{1, 2}, "1,3"},
		"64 retries and last-write-wins": {lwwKey, 64, 2, []int{1, 2}, "3"},
		"64 retries and one restart":     {plainKey, 64, 2, []int{2}, "3"},
		"64 retries and no restart":      {plainKey, 64, 2, nil, "3"},
	}
	for name, test := range longtest.SampleByName(t, cases, "63 retries") {
		runOnFiveNodes(t, name, func(_ *testing.T, c *stagedCluster) {
			c.repeatBesideIsolatedOwner(call{"PUT", test.path, "1"})
			c.overwrite(c.owners[1], test.path, "", test.writes, test.attempt)
			c.restartOwners(test.restarted...)

			c.wantAfterRepair(test.path, test.want)
		})
	}
}

// The first attempt is read and replaced on the small side of a partition, before the large side repeats it.
func TestRepeatMissesAnAttemptOnTheSmallSide(t *testing.T) {
	longtest.Heavy(t)
	cases := map[string]struct {
		path   string
		writes int
		want   string
	}{
		"a quiet key":                    {lwwKey, 15, "3"},
		"a busy key":                     {plainKey, 16, "1,3"},
		"a busy key and last-write-wins": {lwwKey, 16, "1"},
	}
	for name, test := range longtest.SampleByName(t, cases, "a quiet key") {
		runOnFiveNodes(t, name, func(t *testing.T, c *stagedCluster) {
			smallSide := []*nodetest.Node{c.owners[0], c.other}
			status := c.forwardDuring(func() {
				c.separate(smallSide, c.owners[1:]...)
				c.holdReplies()
			}, call{"PUT", test.path, "1"})
			c.separate(smallSide, c.forwarder)

			c.overwrite(c.owners[0], test.path, "&w=1&dw=1", test.writes, 1)
			c.Net.Heal(c.owners[1].Host(), c.forwarder.Host())
			if got := status(); got != 204 {
				t.Fatalf("the repeat got status %d", got)
			}

			c.wantAfterRepair(test.path, test.want)
		})
	}
}

// The first attempt is only slow, and is acknowledged. It is the repeat that stays on an isolated owner.
func TestIsolatedCopyOfARepeatReturns(t *testing.T) {
	longtest.Heavy(t)
	cases := map[string]string{"put": "3", "addition to a set": `["milk","tea"]`, "last-write-wins put": "3"}
	for name, want := range longtest.SampleByName(t, cases, "put") {
		test := sentOnceCases()[name]
		runOnFiveNodes(t, name, func(t *testing.T, c *stagedCluster) {
			first := c.owners[0]
			second := c.owners[1]
			others := []*nodetest.Node{first, c.owners[2], c.other, c.forwarder}
			test.before.wantSuccess(c.other)

			coordinated := second.Node.Coordinator().Stats().Coordinated
			status := c.forwardDuring(func() {
				for _, m := range c.nodes[1:] {
					c.Net.Cut(first.Host(), m.Host())
				}
				c.Net.SetLink(c.owners[2].Host(), second.Host(), memnet.Link{Delay: 100 * time.Millisecond})
			}, test.write)
			for start := time.Now(); second.Node.Coordinator().Stats().Coordinated == coordinated; time.Sleep(time.Millisecond) {
				if time.Since(start) > 2*time.Second {
					t.Fatal("the repeat has not reached the second owner")
				}
			}

			puts := second.Store.Stats().Puts
			time.Sleep(90 * time.Millisecond) // The reply to the repeat's read is now in flight.
			for _, m := range others {
				c.Net.Cut(second.Host(), m.Host())
			}
			time.Sleep(110 * time.Millisecond) // That reply arrives.
			c.separate(others, second)
			if second.Store.Stats().Puts == puts {
				t.Fatal("the second owner has not stored the repeat")
			}

			for _, m := range others[1:] {
				c.Net.Heal(first.Host(), m.Host())
			}
			if got := status(); got != 204 {
				t.Fatalf("the write got status %d", got)
			}
			test.later(c, first)
			c.wantAfterRepair(test.write.path, want)
		})
	}
}

// Broken connections lose the first attempt's copies, and all owners then acknowledge the later writes.
func TestRepeatIsRefusedIfTheCopiesOfItsWriteWereLost(t *testing.T) {
	longtest.Heavy(t)
	runOnFiveNodes(t, "last-write-wins", func(t *testing.T, c *stagedCluster) {
		first := c.owners[0]
		first.SetProps(204, "lww", `{"pw":2}`)
		c.AwaitMetadata(c.nodes)

		status := c.forwardDuring(func() {
			c.separate(c.owners[1:], first)
			c.holdReplies()
		}, call{"PUT", lwwKey, "1"})

		for _, m := range c.owners[1:] {
			c.Net.Reset(first.Host(), m.Host())
			c.Net.Heal(first.Host(), m.Host())
			c.Net.Heal(m.Host(), first.Host())
		}
		time.Sleep(10 * time.Millisecond) // The owners reconnect.
		for i := range 20 {
			first.Want(204, "PUT", lwwKey+"?pw=3", "3", numberedAttempt(1000+i, 1)...)
		}

		c.separate(c.nodes[1:], first)
		c.Net.Heal(c.owners[1].Host(), c.forwarder.Host())
		if got := status(); got != 503 {
			t.Fatalf("the repeat got status %d", got)
		}
		c.wantAfterRepair(lwwKey, "3")
	})
}

func TestRetryInAnotherZoneMissesItsFirstAttempt(t *testing.T) {
	longtest.Heavy(t)
	cases := map[string]struct {
		retryAt int
		want    string
	}{"the same zone": {1, "3"}, "another zone": {3, "1"}}
	for name, test := range longtest.SampleByName(t, cases, "the same zone") {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(_ *testing.T, env *nodetest.Env) {
				nodes := env.StartDataCentres([]string{"a", "b"})
				c := &stagedCluster{Env: env, nodes: nodes, owners: nodes}
				nodes[0].SetProps(204, "lww", `{"allow_mult":false,"n_val":6,"r":"local_quorum","w":"local_quorum"}`)
				env.AwaitInSync(nodes)
				env.CutApart(nodes[:3], nodes[3:])

				nodes[0].Want(204, "PUT", lwwKey, "1", numberedAttempt(1, 1)...)
				c.overwrite(nodes[0], lwwKey, "", 16, 1)
				nodes[test.retryAt].Want(204, "PUT", lwwKey, "1", numberedAttempt(1, 2)...)

				c.wantAfterRepair(lwwKey, test.want)
			})
		})
	}
}
