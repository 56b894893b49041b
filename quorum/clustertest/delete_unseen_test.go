package clustertest

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
)

// The repeat finds only the tombstone of the failed attempt. Its 404 must still mean that no read finds the value.
func TestRepeatOfAFailedDeleteNeedsWToo(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startInOrder(env, 3)
		nodes[0].SetProps(204, "b", `{"r":1,"w":3}`)
		nodes[0].Put("k", "v")
		nodetest.PauseRepair(nodes, true)

		env.CutApart(nodes[:2], nodes[2:])
		nodes[0].Want(503, "DELETE", keys+"k", "")
		nodes[0].Want(404, "GET", keys+"k", "")
		nodes[0].Want(503, "DELETE", keys+"k", "")
		nodes[0].Want(404, "DELETE", keys+"never-written", "")

		time.Sleep(20 * time.Second) // The network must drop the requests that it holds.
		env.Net.HealAll()
		env.AwaitUp(nodes...)
		nodes[0].Want(404, "DELETE", keys+"k", "")
		nodes[2].Want(404, "GET", keys+"k", "")
	})
}

// The stopped owner has the only copy of one key, or would keep serving the values that the drop deletes.
func TestDropNeedsTheLargerQuorumsOfItsBucket(t *testing.T) {
	for _, test := range []struct{ properties, code string }{
		{`{"r":3,"w":1}`, "may_miss_writes"},
		{`{"r":1,"w":"all"}`, "unavailable"},
		{`{"rw":"all"}`, "unavailable"},
	} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			nodes := startInOrder(env, 3)
			nodes[0].SetProps(204, "b", test.properties)
			nodes[0].Put("shared?w=3", "v")
			nodetest.PauseRepair(nodes, true)
			nodes[2].MergeLocally("k", "", nodetest.NewObject(1, 1, false))
			nodes[2].Stop()

			for _, prefix := range []string{"k", "shared"} {
				drop := "/v1/buckets/b/keys?confirm=b&prefix=" + prefix
				nodetest.WantContains(t, nodes[0].Want(200, "DELETE", drop, ""), `"code":"`+test.code+`"`)
			}

			partialDrop := nodes[0].Want(200, "DELETE", "/v1/buckets/b/keys?confirm=b&prefix=shared&partial=true", "")
			nodetest.WantContains(t, partialDrop, `"code":"unavailable"`)
			nodes[0].Get("shared?r=2", "v")
		})
	}
}
