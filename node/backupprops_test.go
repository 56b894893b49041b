package node

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/props"
	"cartwheel/internal/data/props/propsync"
)

// Each write of the properties takes time in proportion to the number of buckets, so one write per
// bucket would take quadratic time.
func TestRestoreAppliesPropertiesInBatches(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		const buckets = 50
		var writes atomic.Int64
		newTable := func() *props.Table {
			table, err := props.NewTable(props.Config{
				Node: "node", Defaults: props.Defaults{N: 3}, Save: func([]byte) error { writes.Add(1); return nil },
			}, nil)
			must(t, err)
			return table
		}
		saved := newTable()
		change, err := props.ParseTypeChange("T", []byte(`{"props":{"r":1}}`))
		must(t, err)
		changes := []props.Change{change}
		for i := range buckets {
			change, err := props.ParseChange("", fmt.Sprint(i), []byte(`{"props":{"ttl":60}}`))
			must(t, err)
			changes = append(changes, change)
		}
		for _, batch := range [][]props.Change{changes[:1], changes[1:]} {
			_, err = saved.Apply(batch...)
			must(t, err)
		}
		_, err = saved.Merge(props.TTLEver(saved.Set(), changes))
		must(t, err)

		nodes := env.startCluster(2, twoPartitions)
		env.awaitSettled(nodes...)
		nodes[0].want(204, "PUT", "/buckets/7/keys/k", "value", asText...)
		nodes[0].props.SetTable(newTable())
		writes.Store(0)
		restored, err := propsync.BackupProperties{Service: nodes[0].propSync}.Restore(t.Context(), saved.Set().Encode(), backup.Options{})
		if err != nil || len(restored) != len(changes) || writes.Load() > 3 {
			t.Errorf("restored %d of %d entries in %d writes: %v", len(restored), len(changes), writes.Load(), err)
		}
		for i := range buckets {
			b, empty := nodes[1].props.Set().Bucket("", fmt.Sprint(i)), i != 7
			if (b.TTL == time.Minute) != empty || b.TTLEver != empty {
				t.Errorf("the other member has %+v for bucket %d", b, i)
			}
		}
	})
}
