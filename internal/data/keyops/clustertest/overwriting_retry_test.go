package clustertest

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
)

// Only the third owner remembers the first attempt, and the precheck reads the other two.
func TestPrecheckedRetryAsksTheOtherOwners(t *testing.T) {
	longtest.Heavy(t)
	for name, write := range map[string]staged.Call{
		"a put without a context": staged.NewCall("PUT", "/v1"+staged.LWWKey, "1"),
		"a delete":                staged.NewCall("DELETE", "/v1"+staged.LWWKey, ""),
	} {
		staged.Run(t, name, func(_ *testing.T, c *staged.Cluster) {
			staged.NewCall("PUT", staged.LWWKey+"?w=all", "0").WantSuccess(c.Other)
			c.Other.Want(204, write.Method, write.Path+"?w=all", write.Body, staged.NumberedAttempt(1, 1)...)
			c.Overwrite(c.Other, staged.LWWKey, "&w=all", 20, 1)

			c.RestartOwners(0, 1)
			c.AwaitUp(c.Nodes...)
			c.AwaitSettled(c.Nodes...)
			c.Net.SetLink(c.Owners[2].Host(), c.Owners[0].Host(), memnet.Link{Delay: 5 * time.Millisecond})
			time.Sleep(15 * time.Second)

			c.Owners[0].Want(204, write.Method, write.Path, write.Body, staged.NumberedAttempt(1, 2)...)
			c.WantValues(c.Other, staged.LWWKey+"?r=all", "3")
		})
	}
}

func TestLastWriteWinsRetryAtAReadOnlyOwner(t *testing.T) {
	longtest.Heavy(t)
	nodetest.RunWithFakeDisks(t, func(t *testing.T, env *nodetest.Env, disks nodetest.FakeDisks) {
		nodes := staged.StartInOrder(env, 3, `{"allow_mult":false}`, disks.Attach(t, 1<<40))
		c := &staged.Cluster{Env: env, Nodes: nodes, Owners: nodes}
		disks[nodes[0].Config.Name].Store(0)
		env.Await("the first owner to be read-only", nodes[0].IsReadOnly)
		time.Sleep(15 * time.Second)

		nodes[0].Want(204, "PUT", staged.PlainKey, "1", staged.NumberedAttempt(1, 1)...)
		c.Overwrite(nodes[1], staged.PlainKey, "", 20, 1)

		nodes[0].Want(204, "PUT", staged.PlainKey, "1", staged.NumberedAttempt(1, 2)...)
		c.WantValues(nodes[1], staged.PlainKey, "3")
	})
}

// The replicas differ, and neither owner has room to merge the other's value.
func TestRetriedDeleteSucceedsOnFullDisks(t *testing.T) {
	longtest.Heavy(t)
	nodetest.RunWithFakeDisks(t, func(t *testing.T, env *nodetest.Env, disks nodetest.FakeDisks) {
		nodes := env.StartCluster(2, disks.Attach(t, 1<<40))
		nodes[0].SetProps(204, "lww", `{"allow_mult":false}`)
		env.AwaitMetadata(nodes)

		env.CutApart(nodes[:1], nodes[1:])
		for _, m := range nodes {
			m.Want(204, "PUT", staged.LWWKey+"?w=1&dw=1", "1", nodetest.AsText...)
			stats := m.Store.Stats()
			disks[m.Config.Name].Add(stats.FloorBytes - stats.FreeBytes - 1<<20)
			env.Await("read-only mode", m.IsReadOnly)
		}

		env.Net.HealAll()
		env.AwaitUp(nodes...)
		time.Sleep(15 * time.Second) // The circuit breakers close.
		context := nodes[0].Want(200, "GET", "/v1"+staged.LWWKey, "").Header.Get("X-Cartwheel-Context")

		nodes[0].Want(204, "DELETE", "/v1"+staged.LWWKey, "", append(staged.TimedAttempt(time.Now(), 2), "X-Cartwheel-Context", context)...)
		nodes[1].Want(404, "GET", staged.LWWKey, "")
	})
}
