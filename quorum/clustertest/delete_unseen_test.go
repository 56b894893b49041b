package clustertest

import (
	"testing"

	"cartwheel/internal/data/keyops"
	"cartwheel/internal/testkit/nodetest"
)

// A client that repeats a delete until the warning stops must not conclude that the value is gone.
func TestRepeatedShortDeleteWarnsAgain(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startInOrder(env, 3)
		nodes[0].SetProps(204, "b", `{"r":1,"w":3}`)
		nodes[0].Put("k", "v")
		env.CutApart(nodes[:2], nodes[2:])

		nodetest.WantContains(t, nodes[0].Want(204, "DELETE", keys+"k", ""), keyops.ShortDeleteWarning)
		repeated := nodes[0].Want(404, "DELETE", keys+"k", "")

		nodes[2].Get("k", "v")
		nodetest.WantContains(t, repeated, keyops.ShortDeleteWarning)
	})
}

// The only copy of the key is on the stopped owner, so the drop's list is empty.
func TestDropWarnsIfItsListLacksWantedOwner(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startInOrder(env, 3)
		nodes[0].SetProps(204, "b", `{"r":3,"w":1}`)
		nodetest.PauseRepair(nodes, true)
		nodes[2].MergeLocally("k", "", nodetest.NewObject(1, 1, false))
		nodes[2].Stop()

		nodetest.WantContains(t, nodes[0].Want(200, "DELETE", "/v1/buckets/b/keys?prefix=k&confirm=b", ""), keyops.ShortDeleteWarning)
	})
}
