package clustertest

import (
	"testing"

	"cartwheel/internal/testkit/nodetest"
)

// An owner that lacks the key has taken part in the delete, even if notfound_ok denies it a vote.
func TestOwnerWithoutValueTakesPartInADelete(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startInOrder(env, 3)
		nodes[0].SetProps(204, "b", `{"r":3,"w":1,"notfound_ok":false}`)
		nodetest.PauseRepair(nodes, true)
		for _, m := range nodes[:2] {
			m.MergeLocally("k", "", nodetest.NewObject(1, 1, false))
		}

		if warning := nodes[0].Want(204, "DELETE", keys+"k", "").Header.Get(warningHeader); warning != "" {
			t.Errorf("all owners have replied, but the delete warns: %s", warning)
		}
	})
}
