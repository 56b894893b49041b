package clustertest

import (
	"fmt"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
)

// Each of these tests stages one exception from docs/develop/retries.md, and most also stage a similar case that is
// safe. If an exception no longer occurs, remove its row from that page.

func TestRetryWithoutAnIDIsASecondWrite(t *testing.T) {
	longtest.Heavy(t)
	staged.Run(t, "a put and an increment", func(_ *testing.T, c *staged.Cluster) {
		staged.NewCall("PUT", staged.PlainKey, "1").WantSuccess(c.Forwarder)
		staged.NewCall("PUT", staged.PlainKey, "2").WantSuccess(c.Other)
		staged.NewCall("PUT", staged.PlainKey, "1").WantSuccess(c.Forwarder)
		c.WantValues(c.Other, staged.PlainKey, "1")

		staged.NewCall("POST", staged.CounterKey, "5").WantSuccess(c.Forwarder)
		staged.NewCall("POST", staged.CounterKey, "5").WantSuccess(c.Forwarder)
		c.WantValues(c.Other, staged.CounterKey, "10")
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
		staged.Run(t, name, func(t *testing.T, c *staged.Cluster) {
			conn := connect(c.Forwarder)
			hearOwners(c.Forwarder)
			c.Net.Cut(c.Forwarder.Host(), c.Owners[0].Host())

			_, err := fmt.Fprintf(conn, "PUT %s HTTP/1.1\r\nHost: localhost\r\n%sContent-Type: application/json\r\nContent-Length: 1\r\n\r\n1",
				staged.LWWKey, test.header)
			nodetest.Must(t, err)
			time.Sleep(300 * time.Millisecond)
			nodetest.Must(t, conn.Close())

			c.Other.Want(204, "PUT", staged.LWWKey, "1", staged.NumberedAttempt(1, 2)...)
			staged.NewCall("PUT", staged.LWWKey, "2").WantSuccess(c.Other)

			time.Sleep(test.delay)
			c.Net.HealAll()
			c.WantAfterRepair(staged.LWWKey, test.want)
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
		"100 first attempts":             {staged.PlainKey, 100, 1, []int{1, 2}, "3"},
		"63 retries":                     {staged.PlainKey, 63, 2, []int{1, 2}, "3"},
		"64 retries":                     {staged.PlainKey, 64, 2, []int{1, 2}, "1,3"},
		"64 retries and last-write-wins": {staged.LWWKey, 64, 2, []int{1, 2}, "3"},
		"64 retries and one restart":     {staged.PlainKey, 64, 2, []int{2}, "3"},
		"64 retries and no restart":      {staged.PlainKey, 64, 2, nil, "3"},
	}
	for name, test := range longtest.SampleByName(t, cases, "63 retries") {
		staged.Run(t, name, func(_ *testing.T, c *staged.Cluster) {
			repeatBesideIsolatedOwner(c, staged.NewCall("PUT", test.path, "1"))
			c.Overwrite(c.Owners[1], test.path, "", test.writes, test.attempt)
			c.RestartOwners(test.restarted...)

			c.WantAfterRepair(test.path, test.want)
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
		"a quiet key":                    {staged.LWWKey, 15, "3"},
		"a busy key":                     {staged.PlainKey, 16, "1,3"},
		"a busy key and last-write-wins": {staged.LWWKey, 16, "1"},
	}
	for name, test := range longtest.SampleByName(t, cases, "a quiet key") {
		staged.Run(t, name, func(t *testing.T, c *staged.Cluster) {
			smallSide := []*nodetest.Node{c.Owners[0], c.Other}
			status := forwardDuring(c, func() {
				c.Separate(smallSide, c.Owners[1:]...)
				c.HoldReplies()
			}, staged.NewCall("PUT", test.path, "1"))
			c.Separate(smallSide, c.Forwarder)

			c.Overwrite(c.Owners[0], test.path, "&w=1&dw=1", test.writes, 1)
			c.Net.Heal(c.Owners[1].Host(), c.Forwarder.Host())
			if got := status(); got != 204 {
				t.Fatalf("the repeat got status %d", got)
			}

			c.WantAfterRepair(test.path, test.want)
		})
	}
}

// The first attempt is only slow, and is acknowledged. It is the repeat that stays on an isolated owner.
func TestIsolatedCopyOfARepeatReturns(t *testing.T) {
	longtest.Heavy(t)
	cases := map[string]string{"put": "3", "addition to a set": `["milk","tea"]`, "last-write-wins put": "3"}
	for name, want := range longtest.SampleByName(t, cases, "put") {
		test := staged.Cases()[name]
		staged.Run(t, name, func(t *testing.T, c *staged.Cluster) {
			first := c.Owners[0]
			second := c.Owners[1]
			others := []*nodetest.Node{first, c.Owners[2], c.Other, c.Forwarder}
			test.Before.WantSuccess(c.Other)

			coordinated := second.Node.Coordinator().Stats().Coordinated
			status := forwardDuring(c, func() {
				for _, m := range c.Nodes[1:] {
					c.Net.Cut(first.Host(), m.Host())
				}
				c.Net.SetLink(c.Owners[2].Host(), second.Host(), memnet.Link{Delay: 100 * time.Millisecond})
			}, test.Write)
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
			c.Separate(others, second)
			if second.Store.Stats().Puts == puts {
				t.Fatal("the second owner has not stored the repeat")
			}

			for _, m := range others[1:] {
				c.Net.Heal(first.Host(), m.Host())
			}
			if got := status(); got != 204 {
				t.Fatalf("the write got status %d", got)
			}
			test.Later(c, first)
			c.WantAfterRepair(test.Write.Path, want)
		})
	}
}

// Broken connections lose the first attempt's copies, and all owners then acknowledge the later writes.
func TestRepeatIsRefusedIfTheCopiesOfItsWriteWereLost(t *testing.T) {
	longtest.Heavy(t)
	staged.Run(t, "last-write-wins", func(t *testing.T, c *staged.Cluster) {
		first := c.Owners[0]
		first.SetProps(204, "lww", `{"pw":2}`)
		c.AwaitMetadata(c.Nodes)

		status := forwardDuring(c, func() {
			c.Separate(c.Owners[1:], first)
			c.HoldReplies()
		}, staged.NewCall("PUT", staged.LWWKey, "1"))

		for _, m := range c.Owners[1:] {
			c.Net.Reset(first.Host(), m.Host())
			c.Net.Heal(first.Host(), m.Host())
			c.Net.Heal(m.Host(), first.Host())
		}
		time.Sleep(10 * time.Millisecond) // The owners reconnect.
		for i := range 20 {
			first.Want(204, "PUT", staged.LWWKey+"?pw=3", "3", staged.NumberedAttempt(1000+i, 1)...)
		}

		c.Separate(c.Nodes[1:], first)
		c.Net.Heal(c.Owners[1].Host(), c.Forwarder.Host())
		if got := status(); got != 503 {
			t.Fatalf("the repeat got status %d", got)
		}
		c.WantAfterRepair(staged.LWWKey, "3")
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
				c := &staged.Cluster{Env: env, Nodes: nodes, Owners: nodes}
				nodes[0].SetProps(204, "lww", `{"allow_mult":false,"n_val":6,"r":"local_quorum","w":"local_quorum"}`)
				env.AwaitInSync(nodes)
				env.CutApart(nodes[:3], nodes[3:])

				nodes[0].Want(204, "PUT", staged.LWWKey, "1", staged.NumberedAttempt(1, 1)...)
				c.Overwrite(nodes[0], staged.LWWKey, "", 16, 1)
				nodes[test.retryAt].Want(204, "PUT", staged.LWWKey, "1", staged.NumberedAttempt(1, 2)...)

				c.WantAfterRepair(staged.LWWKey, test.want)
			})
		})
	}
}
