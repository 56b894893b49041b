package clustertest

import (
	"fmt"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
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
	staged.Run(t, "at each node", func(_ *testing.T, c *staged.Cluster) {
		for _, m := range c.Nodes {
			m.Want(204, "POST", legacyKey+"?w=all", "1000")
			read := staged.ContextOf(m, legacyKey)
			m.Want(204, "POST", legacyKey, "1")

			wantWarning(staged.NewCall("DELETE", staged.PlainKey+"?w=all", ""), m, "", "X-Cartwheel-Context", read)
			wantLegacyTotal(m, "1")
		}

		old := staged.ContextOf(c.Other, legacyKey)
		for range 257 {
			c.Owners[0].Want(204, "POST", legacyKey+"?w=all", "1")
		}
		c.Forwarder.Want(409, "DELETE", "/v1"+staged.PlainKey, "", "X-Cartwheel-Context", old)

		wantWarning(staged.NewCall("DELETE", staged.PlainKey+"?w=all", ""), c.Forwarder, "")
		c.Other.Want(404, "GET", legacyKey, "")
		c.Other.Want(404, "GET", staged.PlainKey, "")
	})

	staged.Run(t, "a later plain value stays", func(_ *testing.T, c *staged.Cluster) {
		c.Other.Want(204, "POST", legacyKey+"?w=all", "1000")
		read := staged.ContextOf(c.Other, legacyKey)
		c.Other.Want(204, "PUT", staged.PlainKey+"?w=all", "7", "Content-Type", "application/json")

		c.Other.Want(204, "DELETE", staged.PlainKey, "", "X-Riak-Vclock", read)
		c.WantValues(c.Other, staged.PlainKey, "7")
	})
}

// The first owner is cut off, and increments the counter while the other side deletes it.
func TestEveryKindOfDeleteRemovesALegacyTotal(t *testing.T) {
	longtest.Heavy(t)
	cases := map[string]func(m *nodetest.Node){
		"without a context": func(m *nodetest.Node) { m.Want(204, "DELETE", staged.PlainKey, "") },
		"with a retry": func(m *nodetest.Node) {
			m.Want(204, "DELETE", staged.PlainKey, "", staged.NumberedAttempt(1, 1)...)
			m.Want(204, "DELETE", staged.PlainKey, "", staged.NumberedAttempt(1, 2)...)
		},
		"in a batch": func(m *nodetest.Node) {
			m.Want(200, "POST", "/buckets/b/batch", `{"op":"delete","key":"k"}`, "Content-Type", "application/x-ndjson")
		},
		"in a drop": func(m *nodetest.Node) { m.Want(200, "DELETE", "/buckets/b/keys?prefix=k&confirm=b", "") },
		"beside a plain value": func(m *nodetest.Node) {
			m.Want(204, "PUT", staged.PlainKey+"?pw=2", "7", "Content-Type", "application/json")
			m.Want(409, "GET", legacyKey, "")
			m.Want(204, "DELETE", staged.PlainKey, "")
		},
	}
	for name, remove := range longtest.SampleByName(t, cases, "with a retry") {
		staged.Run(t, name, func(_ *testing.T, c *staged.Cluster) {
			c.Other.Want(204, "POST", legacyKey+"?w=all", "1000")
			c.CutApart(c.Nodes[:1], c.Nodes[1:])
			c.Owners[0].Want(204, "POST", legacyKey+"?w=1&dw=1", "1")
			remove(c.Forwarder)

			c.Net.HealAll()
			c.AwaitUp(c.Nodes...)
			c.AwaitSettled(c.Nodes...)
			wantLegacyTotal(c.Owners[2], "1")
		})
	}
}

// The third owner has missed an increment that the context covers, and must fetch it from the second owner.
func TestStaleOwnerReadsALegacyCounterBeforeItsDelete(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := staged.StartInOrder(env, 3, `{}`)
		first, stale := nodes[0], nodes[2]
		first.Want(204, "POST", legacyKey+"?w=all", "1000")

		nodetest.PauseRepair(nodes, true)
		env.Net.Cut(first.Host(), stale.Host())
		first.Want(204, "POST", legacyKey, "1000")
		read := staged.ContextOf(first, legacyKey)

		// The first owner gets more increments than its state remembers, before it hears of the delete.
		env.Net.Cut(first.Host(), nodes[1].Host())
		const later = 257
		for range later {
			first.Want(204, "POST", legacyKey+"?w=1&dw=1", "1")
		}
		stale.Want(204, "DELETE", staged.PlainKey, "", "X-Riak-Vclock", read)

		env.Net.HealAll()
		env.AwaitUp(nodes...)
		time.Sleep(10 * time.Second) // The circuit breakers close.
		wantLegacyTotal(stale, fmt.Sprint(later))
	})
}

// A fallback node has no copy from which it could subtract the total.
func TestLegacyCounterIsNotDeletedWithoutACopy(t *testing.T) {
	longtest.Heavy(t)
	staged.Run(t, "no owner is reachable", func(_ *testing.T, c *staged.Cluster) {
		c.Other.Want(204, "POST", legacyKey+"?w=all", "1000")
		read := staged.ContextOf(c.Other, legacyKey)
		c.CutApart(c.Owners, c.Nodes[3:])
		c.Owners[0].Want(204, "POST", legacyKey+"?w=all", "1")

		c.Other.Want(503, "DELETE", "/v1"+staged.PlainKey, "", "X-Cartwheel-Context", read)

		c.Net.HealAll()
		c.AwaitUp(c.Nodes...)
		c.AwaitSettled(c.Nodes...)
		wantLegacyTotal(c.Other, "1001")

		c.Other.Want(204, "DELETE", "/v1"+staged.PlainKey, "", "X-Cartwheel-Context", read)
		wantLegacyTotal(c.Other, "1")
	})
}

// The third owner has missed the whole counter, and the first owner increments it during the delete.
func TestOwnerWithoutACopyFetchesALegacyCounterBeforeItsDelete(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := staged.StartInOrder(env, 3, `{}`)
		first, stale := nodes[0], nodes[2]

		nodetest.PauseRepair(nodes, true)
		env.Net.Cut(first.Host(), stale.Host())
		first.Want(204, "POST", legacyKey, "1000")
		read := staged.ContextOf(first, legacyKey)

		env.Net.Cut(first.Host(), nodes[1].Host())
		first.Want(204, "POST", legacyKey+"?w=1&dw=1", "1")
		stale.Want(204, "DELETE", staged.PlainKey, "", "X-Riak-Vclock", read)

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
		saved := m.Want(200, "GET", staged.PlainKey, "")
		m.Want(204, "DELETE", staged.PlainKey, "")

		m.Want(204, "PUT", staged.PlainKey, saved.Body,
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

		nodes[0].Want(204, "DELETE", staged.PlainKey, "")
		nodes[1].Want(404, "GET", legacyKey, "")
	})
}
