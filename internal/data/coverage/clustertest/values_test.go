package clustertest

import (
	"fmt"
	"testing"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

func TestValuesIncludeLocalWritesOfOtherZonesWithATotalN(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartDataCentres([]string{"east", "west"})
		m := nodes[5]
		nodetest.PauseRepair(nodes, true)
		const byIndex = "/buckets/b/index/$bucket/b?values=true"
		for i, path := range []string{keysPath + "&values=true", byIndex} {
			key := fmt.Sprint("k", i) // A new key, because read repair spreads the previous one.
			for _, owner := range nodes[:2] {
				owner.MergeLocally(key, "", nodetest.NewObject(1, 1, false))
			}
			wantScan(m, path, "", `"`+key+`"`)
		}
		for i, owner := range nodes {
			if owner.MergeLocally("updated", "", nodetest.NewObject(1, 1, false)); i < 2 {
				owner.MergeLocally("updated", "", nodetest.NewObject(2, 2, false))
			}
		}
		wantScan(m, byIndex+"&scope=cluster", "", `"status":300`)
	})
}
