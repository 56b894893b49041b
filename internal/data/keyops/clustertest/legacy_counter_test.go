package clustertest

import (
	"fmt"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

// legacyKey is the counter at plainKey.
const legacyKey = "/buckets/b/counters/k"

func wantLegacyTotal(m *nodetest.Node, want string) {
	m.Env.T.Helper()
	if got := m.Want(200, "GET", legacyKey+"?r=all&pr=all", "").Body; got != want {
		m.Env.T.Fatalf("the total is %s, want %s", got, want)
	}
}

func TestDeleteOfALegacyCounterKeepsOnlyLaterIncrements(t *testing.T) {
	longtest.LeaveToCheck(t, "it is among the slowest tests of its package")
	longtest.Heavy(t)
	runOnFiveNodes(t, "at each node", func(_ *testing.T, c *stagedCluster) {
		for _, m := range c.nodes {
			m.Want(204, "POST", legacyKey+"?w=all", "1000")
			read := contextOf(m, legacyKey)
			m.Want(204, "POST", legacyKey, "1")

			call{"DELETE", plainKey + "?w=all", ""}.wantWarning(m, "", "X-Cartwheel-Context", read)
			wantLegacyTotal(m, "1")
		}

		old := contextOf(c.other, legacyKey)
		for range 257 {
			c.owners[0].Want(204, "POST", legacyKey+"?w=all", "1")
		}
		c.forwarder.Want(409, "DELETE", "/v1"+plainKey, "", "X-Cartwheel-Context", old)

		call{"DELETE", plainKey + "?w=all", ""}.wantWarning(c.forwarder, "")
		c.other.Want(404, "GET", legacyKey, "")
		c.other.Want(404, "GET", plainKey, "")
	})

	runOnFiveNodes(t, "a later plain value stays", func(_ *testing.T, c *stagedCluster) {
		c.other.Want(204, "POST", legacyKey+"?w=all", "1000")
		read := contextOf(c.other, legacyKey)
		c.other.Want(204, "PUT", plainKey+"?w=all", "7", "Content-Type", "application/json")

		c.other.Want(204, "DELETE", plainKey, "", "X-Riak-Vclock", read)
		c.wantValues(c.other, plainKey, "7")
	})
}

// The first owner is cut off, and increments the counter while the other side deletes it.
func TestEveryKindOfDeleteRemovesALegacyTotal(t *testing.T) {
	longtest.Heavy(t)
	cases := map[string]func(m *nodetest.Node){
		"without a context": func(m *nodetest.Node) { m.Want(204, "DELETE", plainKey, "") },
		"with a retry": func(m *nodetest.Node) {
			m.Want(204, "DELETE", plainKey, "", numberedAttempt(1, 1)...)
			m.Want(204, "DELETE", plainKey, "", numberedAttempt(1, 2)...)
		},
		"in a batch": func(m *nodetest.Node) {
			m.Want(200, "POST", "/buckets/b/batch", `{"op":"delete","key":"k"}`, "Content-Type", "application/x-ndjson")
		},
		"in a drop": func(m *nodetest.Node) { m.Want(200, "DELETE", "/buckets/b/keys?prefix=k&confirm=b", "") },
		"beside a plain value": func(m *nodetest.Node) {
			m.Want(204, "PUT", plainKey+"?pw=2", "7", "Content-Type", "application/json")
			m.Want(409, "GET", legacyKey, "")
			m.Want(204, "DELETE", plainKey, "")
		},
	}
	for name, remove := range longtest.SampleByName(t, cases, "with a retry") {
		runOnFiveNodes(t, name, func(_ *testing.T, c *stagedCluster) {
			c.other.Want(204, "POST", legacyKey+"?w=all", "1000")
			c.CutApart(c.nodes[:1], c.nodes[1:])
			c.owners[0].Want(204, "POST", legacyKey+"?w=1&dw=1", "1")
			remove(c.forwarder)

			c.Net.HealAll()
			c.AwaitUp(c.nodes...)
			c.AwaitSettled(c.nodes...)
			wantLegacyTotal(c.owners[2], "1")
		})
	}
}

// The third owner has missed an increment that the context covers, and must fetch it from the second owner.
func TestStaleOwnerReadsALegacyCounterBeforeItsDelete(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startInOrder(env, 3, `{}`)
		first, stale := nodes[0], nodes[2]
		first.Want(204, "POST", legacyKey+"?w=all", "1000")

		nodetest.PauseRepair(nodes, true)
		env.Net.Cut(first.Host(), stale.Host())
		first.Want(204, "POST", legacyKey, "1000")
		read := contextOf(first, legacyKey)

		// The first owner gets more increments than its state remembers, before it hears of the delete.
		env.Net.Cut(first.Host(), nodes[1].Host())
		const later = 257
		for range later {
			first.Want(204, "POST", legacyKey+"?w=1&dw=1", "1")
		}
		stale.Want(204, "DELETE", plainKey, "", "X-Riak-Vclock", read)

		env.Net.HealAll()
		env.AwaitUp(nodes...)
		time.Sleep(10 * time.Second) // The circuit breakers close.
		wantLegacyTotal(stale, fmt.Sprint(later))
	})
}

// A fallback node has no copy from which it could subtract the total.
func TestLegacyCounterIsNotDeletedWithoutACopy(t *testing.T) {
	longtest.Heavy(t)
	runOnFiveNodes(t, "no owner is reachable", func(_ *testing.T, c *stagedCluster) {
		c.other.Want(204, "POST", legacyKey+"?w=all", "1000")
		read := contextOf(c.other, legacyKey)
		c.CutApart(c.owners, c.nodes[3:])
		c.owners[0].Want(204, "POST", legacyKey+"?w=all", "1")

		c.other.Want(503, "DELETE", "/v1"+plainKey, "", "X-Cartwheel-Context", read)

		c.Net.HealAll()
		c.AwaitUp(c.nodes...)
		c.AwaitSettled(c.nodes...)
		wantLegacyTotal(c.other, "1001")

		c.other.Want(204, "DELETE", "/v1"+plainKey, "", "X-Cartwheel-Context", read)
		wantLegacyTotal(c.other, "1")
	})
}

// The third owner has missed the whole counter, and the first owner increments it during the delete.
func TestOwnerWithoutACopyFetchesALegacyCounterBeforeItsDelete(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startInOrder(env, 3, `{}`)
		first, stale := nodes[0], nodes[2]

		nodetest.PauseRepair(nodes, true)
		env.Net.Cut(first.Host(), stale.Host())
		first.Want(204, "POST", legacyKey, "1000")
		read := contextOf(first, legacyKey)

		env.Net.Cut(first.Host(), nodes[1].Host())
		first.Want(204, "POST", legacyKey+"?w=1&dw=1", "1")
		stale.Want(204, "DELETE", plainKey, "", "X-Riak-Vclock", read)

		env.Net.HealAll()
		env.AwaitUp(nodes...)
		time.Sleep(10 * time.Second) // The circuit breakers close.
		wantLegacyTotal(stale, "1")
	})
}

// A program that saves and restores plain objects treats the state of a counter like any other value.
func TestDeletedLegacyCounterCanBePutBack(t *testing.T) {
	nodetest.Run(t, func(_ *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		m.Want(204, "POST", legacyKey, "1000")
		saved := m.Want(200, "GET", plainKey, "")
		m.Want(204, "DELETE", plainKey, "")

		m.Want(204, "PUT", plainKey, saved.Body,
			"Content-Type", saved.Header.Get("Content-Type"), "X-Riak-Vclock", saved.Header.Get("X-Riak-Vclock"))
		wantLegacyTotal(m, "1000")

		m.Want(204, "POST", legacyKey, "1")
		wantLegacyTotal(m, "1001")
	})
}

// Each owner lacks an increment, and has no room to merge it.
func TestLegacyCounterCanBeDeletedFromFullDisks(t *testing.T) {
	longtest.Heavy(t)
	nodetest.RunWithFakeDisks(t, func(t *testing.T, env *nodetest.Env, disks nodetest.FakeDisks) {
		nodes := env.StartCluster(2, disks.Attach(t, 1<<40))
		env.CutApart(nodes[:1], nodes[1:])
		for _, m := range nodes {
			m.Want(204, "POST", legacyKey+"?w=1&dw=1", "1")
			stats := m.Store.Stats()
			disks[m.Config.Name].Add(stats.FloorBytes - stats.FreeBytes - 1<<20)
			env.Await("read-only mode", m.IsReadOnly)
		}

		env.Net.HealAll()
		env.AwaitUp(nodes...)
		time.Sleep(10 * time.Second) // The circuit breakers close.
		wantLegacyTotal(nodes[0], "2")

		nodes[0].Want(204, "DELETE", plainKey, "")
		nodes[1].Want(404, "GET", legacyKey, "")
	})
}
