package antientropy

import (
	"strings"
	"testing"
	"testing/synctest"

	"cartwheel/internal/cluster"
)

// A decoded value keeps its whole response in memory. Here each response has a few small objects that
// are gathered, among large ones that are equal or are merged at once.
func TestGatheredObjectsCountTheirResponses(t *testing.T) {
	const keys, largeBytes, memory = 400, 50_000, 512 << 10

	for what, largeEvery := range map[string]int{"pulled": 5, "fetched": 2} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 2, 1)
			full, lacking := c.nodes[0], c.nodes[1]
			for i := range keys {
				name := nameOf("b", i)
				if i%largeEvery != 0 {
					full.store.put(name, "small")
					continue
				}

				full.store.put(name, strings.Repeat("v", largeBytes))
				full.copyKeyTo(lacking, name)
				if what == "fetched" {
					full.store.put(name, strings.Repeat("w", largeBytes))
				}
			}

			full.restartWithoutHistory()
			lacking.restartWithoutHistory()
			c.buildTrees()

			store, cfg := &ingestingStore{fakeStore: lacking.store, t: t}, &lacking.manager().cfg
			cfg.Store, cfg.IngestBytes = store, memory
			lacking.mustExchange(full)

			received := c.bytes[cluster.KindKeys] + c.bytes[cluster.KindFetch]
			if retained := received / len(store.sizes); retained > memory+maxPageBytes {
				t.Errorf("%s objects: groups of %v retain %d bytes on average", what, store.sizes, retained)
			}
		})
	}
}
