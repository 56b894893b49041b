package antientropy

import (
	"errors"
	"testing"
	"testing/synctest"
)

func TestRefusalPostponesAllTreesOfAPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, 3, 4)
		c.n = func(name string) int {
			if name == nameOf("b", 0) {
				return 4
			}
			return 3
		}
		for _, n := range c.nodes {
			n.resetManager()
		}

		full, lacking := c.nodes[0], c.nodes[1]
		full.store.put(nameOf("b", 0), "v")
		full.store.put(nameOf("b", 1), "v")
		c.buildTrees()
		full.manager().trees.localPartition(0).claimRepair("a third member")

		if err := lacking.manager().Exchange(t.Context(), full.uuid); !errors.Is(err, errPostponed) {
			t.Errorf("the session returns %v", err)
		}
	})
}
