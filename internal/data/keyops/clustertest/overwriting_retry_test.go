package clustertest

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
)

// Only the third owner remembers the first attempt, and the precheck reads the other two.
func TestPrecheckedRetryAsksTheOtherOwners(t *testing.T) {
	longtest.Heavy(t)
	for name, write := range map[string]call{
		"a put without a context": {"PUT", "/v1" + lwwKey, "1"},
		"a delete":                {"DELETE", "/v1" + lwwKey, ""},
	} {
		runOnFiveNodes(t, name, func(_ *testing.T, c *stagedCluster) {
			call{"PUT", lwwKey + "?w=all", "0"}.wantSuccess(c.other)
			c.other.Want(204, write.method, write.path+"?w=all", write.body, numberedAttempt(1, 1)...)
			c.overwrite(c.other, lwwKey, "&w=all", 20, 1)

			c.restartOwners(0, 1)
			c.AwaitUp(c.nodes...)
			c.AwaitSettled(c.nodes...)
			c.Net.SetLink(c.owners[2].Host(), c.owners[0].Host(), memnet.Link{Delay: 5 * time.Millisecond})
			time.Sleep(15 * time.Second)

			c.owners[0].Want(204, write.method, write.path, write.body, numberedAttempt(1, 2)...)
			c.wantValues(c.other, lwwKey+"?r=all", "3")
		})
	}
}

func TestLastWriteWinsRetryAtAReadOnlyOwner(t *testing.T) {
	longtest.Heavy(t)
	nodetest.RunWithFakeDisks(t, func(t *testing.T, env *nodetest.Env, disks nodetest.FakeDisks) {
		nodes := startInOrder(env, 3, `{"allow_mult":false}`, disks.Attach(t, 1<<40))
		c := &stagedCluster{Env: env, nodes: nodes, owners: nodes}
		disks[nodes[0].Config.Name].Store(0)
		env.Await("the first owner to be read-only", nodes[0].IsReadOnly)
		time.Sleep(15 * time.Second)

		nodes[0].Want(204, "PUT", plainKey, "1", numberedAttempt(1, 1)...)
		c.overwrite(nodes[1], plainKey, "", 20, 1)

		nodes[0].Want(204, "PUT", plainKey, "1", numberedAttempt(1, 2)...)
		c.wantValues(nodes[1], plainKey, "3")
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
			m.Want(204, "PUT", lwwKey+"?w=1&dw=1", "1", nodetest.AsText...)
			stats := m.Store.Stats()
			disks[m.Config.Name].Add(stats.FloorBytes - stats.FreeBytes - 1<<20)
			env.Await("read-only mode", m.IsReadOnly)
		}

		env.Net.HealAll()
		env.AwaitUp(nodes...)
		time.Sleep(15 * time.Second) // The circuit breakers close.
		context := nodes[0].Want(200, "GET", "/v1"+lwwKey, "").Header.Get("X-Cartwheel-Context")

		nodes[0].Want(204, "DELETE", "/v1"+lwwKey, "", append(timedAttempt(time.Now(), 2), "X-Cartwheel-Context", context)...)
		nodes[1].Want(404, "GET", lwwKey, "")
	})
}
